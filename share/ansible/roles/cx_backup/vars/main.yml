---
cx_backup_passphrase_file: "{{ cx_kit_passphrase_file | cx_find(cx_common_places) | first | default('') if cx_kit_passphrase_file else '' }}"
cx_backup_kit: "{{ cx_kit | expanduser | realpath }}"
# A host that is its own controller writes the kit in its place, and so keeps it out of the backups.
cx_backup_is_controller: "{{ ansible_connection | default('') in ['local', 'ansible.builtin.local'] }}"
# Any other has it here until the controller has it, also after a run that was interrupted.
cx_backup_kit_on_host: "{{ cx_backup_kit if cx_backup_is_controller else '~/cx-ansible-kit.age' }}"
