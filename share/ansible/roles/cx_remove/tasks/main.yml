---
# A host that has failed in this run may be the one that was to take the removed node's place.
- name: Remove the nodes that the inventory has lost
  cx_command:
    argv: [caxton, remove-node, "{{ item }}", --yes]
    config: "{{ cx_config }}"
  loop: "{{ cx_remove_now if inventory_hostname == cx_plan.ca_host and not cx_common_is_planned else [] }}"
  any_errors_fatal: true

- name: Say which nodes stay
  ansible.builtin.debug:
    msg: "{{ cx_plan.remarks + cx_remove_waiting | map('regex_replace', '$', ' stays until a run has set up all hosts') | list }}"
  when: inventory_hostname == cx_plan.ca_host and (cx_plan.remarks + cx_remove_waiting) | length > 0

# Every host has the list, because the CA may move.
- name: Note which nodes the inventory has
  ansible.builtin.copy:
    content: "# format 1\n{{ cx_remove_listed | join('\n') }}\n"
    dest: "{{ (cx_config if item == inventory_hostname else cx_plan.ca_config) | dirname }}/ansible-nodes"
    mode: "0644"
  delegate_to: "{{ item }}"
  loop: "{{ [inventory_hostname] + ([] if cx_plan.ca_host in ansible_play_hosts_all else [cx_plan.ca_host]) }}"
  when: cx_host.listed != cx_remove_listed and not cx_common_is_planned
