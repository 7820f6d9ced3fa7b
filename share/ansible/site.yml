---
# Makes the hosts of the inventory one cluster, with its settings and backups; see doc/ansible.md.
#   ansible-playbook -i inventory.yml site.yml -e cx_install_package=cx_VERSION_amd64.deb
- name: The cluster
  hosts: cx
  become: "{{ cx_become }}"
  gather_facts: false
  pre_tasks:
    - name: Look at the settings
      ansible.builtin.import_role:
        name: cx_settings
        tasks_from: guard
  roles:
    - cx_install
    - cx_ca
    - cx_node
    - cx_remove
    - cx_settings
    - cx_maintenance
    - role: cx_upgrade
      when: cx_upgrade_to | length > 0 and inventory_hostname == cx_plan.ca_host
    - cx_backup
