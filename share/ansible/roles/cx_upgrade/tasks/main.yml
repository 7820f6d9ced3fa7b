---
- name: Read the versions that run
  ansible.builtin.command:
    argv: [cx-node, status, "--config={{ cx_config }}", --all, --json]
  register: cx_upgrade_nodes
  changed_when: false
  check_mode: false
  when: cx_upgrade_to | length > 0 and not cx_common_is_planned

# Node by node, the cluster healthy after each; it stops at the first failure and brings that node back.
# setsid and stdin take the terminal away, so that nothing waits at a question.
- name: Upgrade the cluster
  ansible.builtin.command:
    argv: "{{ ['setsid', '--wait', 'caxton', 'rolling-upgrade', '--config', cx_config, '--to', cx_upgrade_to, '--yes']
      + (['--upgrade-command', cx_upgrade_command] if cx_upgrade_command | length > 0 else [])
      + cx_upgrade_options + (['--dry-run'] if ansible_check_mode else []) }}"
    stdin: "\n"
  changed_when: not ansible_check_mode
  check_mode: false
  when: >-
    cx_upgrade_nodes is not skipped and
    (cx_upgrade_nodes.stdout | from_json).nodes | rejectattr('version', 'equalto', cx_upgrade_to.split('+deb')[0]) | list | length > 0
