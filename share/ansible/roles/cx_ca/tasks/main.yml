---
- name: Stop if the first host is left out
  ansible.builtin.fail:
    msg: "there is no cluster yet, and {{ cx_plan.ca_host }}, which is to create it, is not in this run"
  when: not cx_plan.has_cluster and cx_plan.ca_host not in ansible_play_hosts

- name: Create the cluster
  cx_command:
    argv: [caxton, bootstrap]
    options: "{{ cx_common_bootstrap | combine({'cluster': cx_cluster | default('prod'), 'ca-validity': cx_ca_validity | default(none)}) }}"
    config: "{{ cx_config }}"
  register: cx_ca_created
  any_errors_fatal: true
  when: not cx_plan.has_cluster and inventory_hostname == cx_plan.ca_host and (cx_host.is_installed or not ansible_check_mode)

# As the first caxton setup does. The role cx_node opens them when a host joins.
- name: Close the ports of a host that is alone
  cx_command:
    argv: [caxton, setup, --close-ports]
    config: "{{ cx_config }}"
  when: cx_ca_created is not skipped and cx_plan.size == 1 and cx_address is not defined and cx_services == 'systemd' and not ansible_check_mode
