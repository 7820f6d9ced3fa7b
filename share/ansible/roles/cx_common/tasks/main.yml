---
- name: Find the cluster
  ansible.builtin.include_tasks: look.yml
  when: cx_plan is not defined or cx_host is not defined

- name: Warn of variables that the roles ignore
  ansible.builtin.debug:
    msg: "{{ cx_common_ignored }}"
  when: cx_common_ignored | length > 0
