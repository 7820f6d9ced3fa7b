---
# Runs before all roles, so that a play which must stop has changed nothing. Other errors may be gone once those roles have run.
- name: Stop if the settings would undo somebody's change, or have no storage off the host
  cx_command:
    argv: "{{ cx_settings_argv }}"
    config: "{{ cx_config }}"
    stdin: "{{ lookup('cx_archive', cx_settings_found | first) if cx_settings else omit }}"
  check_mode: true
  register: cx_settings_tried
  changed_when: false
  failed_when: cx_settings_tried.rc | default(0) == 73
  any_errors_fatal: true
  when:
    - inventory_hostname == cx_plan.ca_host and cx_follow_settings | bool and cx_host.is_node and cx_host.follows_settings
    - cx_settings | length == 0 or cx_settings_found | length == 1
