---
- name: Find the cluster
  ansible.builtin.include_tasks: look.yml
  when: cx_plan is not defined or cx_host is not defined
