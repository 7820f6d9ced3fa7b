---
cx_common_address: "{{ cx_address | default('0.0.0.0') | regex_replace('^([^[].*:.*|:.*)$', '[\\1]') }}"
cx_common_ca_address: "{{ cx_ca_address | default(cx_plan.ca_address) | regex_replace('^([^[].*:.*|:.*)$', '[\\1]') }}"
cx_common_ca_url: >-
  {{ cx_plan.ca_url or ('https://%s:%s' % (cx_common_ca_address, cx_ca_port) if cx_common_ca_address else '') }}
cx_common_start: "{{ [cx_start_command, cx_ca_start_command if inventory_hostname == cx_plan.ca_host else ''] | join('\n') | trim }}"
# The options of `caxton bootstrap` for this host. One that is null is left out.
cx_common_bootstrap:
  reconfigure: true
  hosts: 0
  node-id: "{{ cx_plan.node_ids[inventory_hostname] }}"
  bind-addr: "{{ '%s:%s' % (cx_common_address, cx_gossip_port) if cx_address is defined or cx_gossip_port | int != 7946 else none }}"
  advertise-addr: "{{ '%s:%s' % (cx_common_address, cx_gossip_port) if cx_address is defined else none }}"
  api-addr: "{{ '%s:%s' % (cx_common_address, cx_api_port) if cx_address is defined or cx_api_port | int != 8080 else none }}"
  # A host that comes back after its removal may know no living node, and the CA may have moved.
  seeds: "{{ cx_plan.ca_gossip_addr if inventory_hostname in cx_plan.join and cx_host.node_id else none }}"
  ca-url: "{{ none if cx_host.ca_url and inventory_hostname not in cx_plan.join else cx_common_ca_url }}"
  expect: "{{ cx_plan.size if cx_plan.remove and cx_host.bootstrap_expect > cx_plan.size else none }}"
  gossip-profile: "{{ cx_node_gossip_profile | default(none) }}"
  tag: "{{ (cx_tags or ['']) if cx_tags is defined else none }}"
  no-settings: "{{ not cx_follow_settings | bool }}"
  data-dir: "{{ none if cx_host.node_id else cx_data_dir }}"
  cert-dir: "{{ none if cx_host.node_id else cx_cert_dir }}"
  log-dir: "{{ none if cx_host.node_id else cx_log_dir }}"
  run-dir: "{{ none if cx_host.node_id else cx_run_dir }}"
  start-command: "{{ cx_common_start if cx_services == 'none' else none }}"
# Where a relative path on the controller is looked for.
cx_common_places: [".", "{{ inventory_dir | default('.', true) }}", "{{ playbook_dir }}", "{{ playbook_dir }}/files"]
# --check can ask cx only on a host that is a node already, and has the package of this run.
cx_common_is_planned: >-
  {{ ansible_check_mode and (not cx_host.is_node or inventory_hostname in cx_plan.join or cx_install_brought | default({}) is changed) }}
cx_common_ignored: "{{ query('varnames', '^cx_') | cx_warn_of_ignored(cx_common_overruled) }}"
cx_common_overruled:
  cx_ca_dir: "{{ 'caxton bootstrap chooses the directory of the CA' if cx_ca_dir != cx_cert_dir | dirname ~ '/ca' else '' }}"
  cx_start_command: "{{ 'cx_services is not none' if cx_start_command and cx_services != 'none' else '' }}"
  cx_ca_start_command: "{{ 'cx_services is not none' if cx_ca_start_command and cx_services != 'none' else '' }}"
  cx_cert_dir: "{{ cx_common_kept if cx_cert_dir not in [cx_host.cert_dir, cx_root ~ '/etc/caxton/certs'] else '' }}"
  cx_data_dir: "{{ cx_common_kept if cx_data_dir not in [cx_host.data_dir, cx_root ~ '/var/lib/caxton'] else '' }}"
  cx_log_dir: "{{ cx_common_kept if cx_log_dir not in [cx_host.log_dir, cx_root ~ '/var/log/caxton'] else '' }}"
  cx_run_dir: "{{ cx_common_kept if cx_run_dir not in [cx_host.run_dir, cx_root ~ '/run/caxton'] else '' }}"
cx_common_kept: "{{ 'a node keeps its directories' if cx_host.node_id else '' }}"
