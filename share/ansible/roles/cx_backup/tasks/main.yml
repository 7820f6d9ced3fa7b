---
- name: Give the host its own policy
  ansible.builtin.copy:
    src: "{{ cx_backup_policy | cx_find(cx_common_places) | first | default(cx_backup_policy) }}"
    dest: "{{ cx_config | dirname }}/policies/backup.yaml"
    mode: "0644"
    validate: cx-config check %s
  when: cx_backup_policy | length > 0 and not cx_common_is_planned

- name: Set up the services, the sites and the recovery kit
  ansible.builtin.include_tasks: set-up.yml
  when:
    - inventory_hostname == cx_plan.ca_host and cx_follow_settings | bool and not cx_common_is_planned
    - not ansible_check_mode or (cx_host.follows_settings and cx_settings_applied is not changed)

- name: Make a backup and a drill where they are due, and see that the host is recoverable
  cx_command:
    argv: [bash, -c, "{{ lookup('file', 'back-up') }}", back-up, "{{ cx_backup_keys_made }}"]
    config: "{{ cx_config }}"
  register: cx_backup_made
  when: not cx_common_is_planned

- name: Say what the backups lack
  ansible.builtin.debug:
    msg: "{{ cx_backup_made.answer.remarks | join(' ') }}"
  when: cx_backup_made.answer.remarks | default([]) | length > 0
