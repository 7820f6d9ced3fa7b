---
- name: Make the keys, once for the cluster
  ansible.builtin.command:
    argv: "{{ ['cx-backup', 'keygen', '--config', hostvars[cx_ca_host].cx_config, '--output', cx_backup_keys_made, '--quiet', '--json'] + cx_dry }}"
  delegate_to: "{{ cx_ca_host }}"
  run_once: true
  register: cx_backup_keys
  changed_when: (cx_backup_keys.stdout | from_json).changed
  check_mode: false

- name: Read what the nodes need of them
  ansible.builtin.slurp:
    src: "{{ cx_backup_keys_made }}/{{ item }}"
  delegate_to: "{{ cx_ca_host }}"
  run_once: true
  loop: [recipients.txt, sign.key, naming.key]
  register: cx_backup_read
  no_log: true
  when: not ansible_check_mode

# What is in it decides which backups are trusted: the service may read it and change nothing.
- name: Make the directory of the keys
  ansible.builtin.file:
    path: "{{ cx_backup_keys_dir }}"
    state: directory
    mode: "0750"
    owner: "{{ 'root' if cx_owner else omit }}"
    group: "{{ cx_owner | default(omit, true) }}"

# With these a node writes backups that it can't read.
- name: Give each node its keys
  ansible.builtin.copy:
    content: "{{ item.content | b64decode }}"
    dest: "{{ cx_backup_keys_dir }}/{{ item.item }}"
    mode: "{{ '0644' if item.item == 'recipients.txt' else '0600' }}"
    owner: "{{ omit if not cx_owner else 'root' if item.item == 'recipients.txt' else cx_owner }}"
    group: "{{ omit if not cx_owner else 'root' if item.item == 'recipients.txt' else cx_owner }}"
  loop: "{{ cx_backup_read.results | default([]) }}"
  loop_control:
    label: "{{ item.item | default('') }}"
  no_log: true
  when: not ansible_check_mode

- name: Put the policy in force
  ansible.builtin.copy:
    src: "{{ cx_backup_policy }}"
    dest: "{{ cx_config | dirname }}/policies/backup.yaml"
    mode: "0644"
    validate: cx-config check %s
  when: cx_backup_policy | length > 0
