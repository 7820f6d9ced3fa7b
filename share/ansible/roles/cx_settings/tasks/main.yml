---
- name: Apply the settings
  when: inventory_hostname == cx_plan.ca_host
  any_errors_fatal: true
  block:
    - name: Stop without the directory
      ansible.builtin.fail:
        msg: "cx_settings: {{ cx_settings }} is no directory on the controller"
      when: cx_settings | length > 0 and cx_settings_found | length != 1

    - name: Apply the settings
      cx_command:
        argv: "{{ cx_settings_argv }}"
        config: "{{ cx_config }}"
        stdin: "{{ lookup('cx_archive', cx_settings_found | first) if cx_settings else omit }}"
      register: cx_settings_applied
      when: cx_follow_settings | bool and not cx_common_is_planned and (cx_host.follows_settings or not ansible_check_mode)

    - name: Say which files of the settings change
      ansible.builtin.debug:
        msg: "{{ cx_settings_changes | map(attribute='change') | zip(cx_settings_changes | map(attribute='path')) | map('join', ' ') | join(', ') }}"
      vars:
        cx_settings_changes: "{{ cx_settings_applied.answer.changes | default([]) }}"
      when: cx_settings_changes | length > 0

    - name: Say which files stay as others have left them
      ansible.builtin.debug:
        msg: "{{ cx_settings_applied.answer.remark }}"
      when: cx_settings_applied.answer.remark | default('') | length > 0
