---
# Sets cx_host, which says what this host is, and cx_plan, which says what to do. It changes nothing.
- name: Look at the host
  cx_look:
    config: "{{ cx_config }}"
    package: "{{ cx_install_package | default('') | default('cx_*.deb', true) | cx_find(cx_common_places) | first | default('') | basename }}"
  register: cx_common_look

- name: Note what it is
  ansible.builtin.set_fact:
    cx_host: "{{ cx_common_look.host }}"

- name: Look for the CA on the hosts that this run leaves out
  cx_look:
    config: "{{ hostvars[item].cx_config | default(hostvars[item].cx_root | default('') ~ '/etc/caxton/config.yaml') }}"
  loop: "{{ hostvars | cx_hosts_to_ask(groups['cx'], ansible_play_batch) }}"
  delegate_to: "{{ item }}"
  run_once: true
  ignore_unreachable: true
  register: cx_common_others

- name: Compare the inventory with the cluster
  ansible.builtin.set_fact:
    cx_plan: >-
      {{ hostvars | cx_plan(groups['cx'], cx_common_others.results | default([]), first_host=cx_ca_host,
         cluster=cx_cluster | default(''), named=cx_remove, is_limited=ansible_limit is defined) }}
  run_once: true

- name: Stop if they do not fit
  ansible.builtin.fail:
    msg: "{{ cx_plan.error }}"
  when: cx_plan.error | length > 0
