---
# A host that has failed in this run may be the one that was to take the removed node's place.
- name: Remove the nodes that cx_remove names
  cx_command:
    argv: [caxton, remove-node, "{{ item }}", --yes]
    config: "{{ cx_config }}"
  loop: "{{ cx_remove_now if inventory_hostname == cx_plan.ca_host and not cx_common_is_planned else [] }}"
  any_errors_fatal: true

- name: Say which nodes stay
  ansible.builtin.debug:
    msg: "{{ cx_plan.remarks + cx_remove_waiting | map('regex_replace', '$', ' stays until a run has set up all hosts') | list }}"
  when: inventory_hostname == cx_plan.ca_host and (cx_plan.remarks + cx_remove_waiting) | length > 0
