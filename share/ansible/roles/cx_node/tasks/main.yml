---
- name: Let a node that was made without the settings follow them
  cx_command:
    argv: [cx-config, opt-in, "--fingerprint={{ cx_plan.ca_fingerprint }}"]
    config: "{{ cx_config }}"
  when:
    - cx_host.is_node and inventory_hostname not in cx_plan.join and not cx_host.follows_settings
    - cx_follow_settings | bool and not cx_common_is_planned

# A change restarts the node, so one host goes at a time. Nodes that are stopped start together: they wait for each other.
- name: Keep the node as the inventory says
  cx_command:
    argv: [caxton, bootstrap]
    options: "{{ cx_common_bootstrap }}"
    config: "{{ cx_config }}"
  throttle: "{{ 1 if cx_plan.all_run else 0 }}"
  when: cx_host.is_node and inventory_hostname not in cx_plan.join and not cx_common_is_planned

- name: Add the host
  when: inventory_hostname in cx_plan.join and not ansible_check_mode
  block:
    - name: Open the ports of the first host, which was alone
      cx_command:
        argv: [caxton, setup, --open-ports]
        config: "{{ cx_plan.ca_config }}"
      delegate_to: "{{ cx_plan.ca_host }}"
      throttle: 1
      when: cx_plan.ca_has_closed_ports

    - name: Make a token for this host alone
      cx_command:
        argv: [cx-ca, token, create]
        options:
          node-id: "{{ cx_plan.node_ids[inventory_hostname] }}"
          ttl: "{{ cx_node_token_ttl }}"
          url: "{{ cx_common_ca_url }}"
        config: "{{ cx_plan.ca_config }}"
      delegate_to: "{{ cx_plan.ca_host }}"
      register: cx_node_token
      failed_when: false
      no_log: true

    # no_log hides the error, too.
    - name: Say why there is no token
      ansible.builtin.fail:
        msg: "{{ cx_node_token.msg }}"
      when: cx_node_token.rc | default(1) != 0

    - name: Delete the revoked certificate of a host that was removed
      ansible.builtin.file:
        path: "{{ cx_host.cert_dir }}/{{ item }}"
        state: absent
      loop: [node.crt, node.key]
      when: cx_host.is_node

    - name: Join the cluster
      cx_command:
        argv: [caxton, bootstrap, --token-file=-]
        options: "{{ cx_common_bootstrap }}"
        config: "{{ cx_config }}"
        stdin: "{{ cx_node_token.answer.token }}"

- name: Say what --check can't try
  ansible.builtin.debug:
    msg: "caxton bootstrap would set this host up as the node {{ cx_plan.node_ids[inventory_hostname] }}"
  changed_when: true
  when: cx_common_is_planned
