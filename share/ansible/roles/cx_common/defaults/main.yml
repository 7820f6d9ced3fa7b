---
# What all roles share. These have no default, so that a node keeps what it has:
#   cx_cluster               name of the cluster (a new one: prod)
#   cx_node_id               name of the node (a new one: its name in the inventory)
#   cx_address               the address by which the other hosts reach this one (a new node: as caxton bootstrap chooses)
#   cx_tags                  a list, such as [role=web]
#   cx_node_gossip_profile   lan, wan or local
#   cx_ca_validity           how long the CA of a new cluster is valid
# false: the host stays out of the cluster's settings, and takes no signed steps.
cx_follow_settings: true
cx_node_token_ttl: 15m
# Nodes to remove, whose lines the inventory no longer has: a list, or names with commas.
cx_remove: []
# The host that creates a new cluster. Later the roles find the CA wherever it is.
cx_ca_host: "{{ groups['cx_ca'] | default([]) | first | default(groups['cx'] | first) }}"
# The name or address in the URL of the CA, for a cluster that has none yet.
cx_ca_address: "{{ cx_plan.ca_address }}"
cx_gossip_port: 7946
cx_api_port: 8080
cx_ca_port: 8443
# The paths are those of the package.
cx_root: ""
cx_config: "{{ cx_root }}/etc/caxton/config.yaml"
cx_cert_dir: "{{ cx_root }}/etc/caxton/certs"
cx_data_dir: "{{ cx_root }}/var/lib/caxton"
cx_log_dir: "{{ cx_root }}/var/log/caxton"
cx_run_dir: "{{ cx_root }}/run/caxton"
# systemd, or none: then cx_start_command and cx_ca_start_command start the daemons where they don't run.
cx_services: systemd
cx_start_command: ""
cx_ca_start_command: ""
# Only for those commands to read: another value does not move the CA, and gets a warning.
cx_ca_dir: "{{ cx_cert_dir | dirname }}/ca"
cx_become: true
# One ssh command for a task, and no token or secret in a temporary file.
ansible_pipelining: true
