---
- name: Use the apt repository
  ansible.builtin.include_tasks: repository.yml
  when: cx_install_repository | length > 0

- name: Install cx from a file
  when: cx_install_package | length > 0 or not (cx_host.is_installed or cx_install_repository | length > 0)
  block:
    - name: Stop without one package
      ansible.builtin.fail:
        msg: "{{ cx_install_package or 'cx_*.deb' }} matches {{ cx_install_found | length }} files: set cx_install_package to the package of `make deb`"
      when: cx_install_found | length != 1

    # Its scripts run as root on every host.
    - name: Check who made the package
      ansible.builtin.command:
        argv:
          - bash
          - "{{ role_path }}/files/check-package"
          - "{{ cx_install_file }}"
          - "{{ cx_install_key_file }}"
          - "{{ cx_install_wants_signature | lower }}"
          - "{{ cx_install_unsigned | default(false) | bool | lower }}"
      delegate_to: localhost
      become: false
      vars:
        ansible_become: false
      register: cx_install_checked
      changed_when: false
      check_mode: false

    - name: Bring the package to the host
      ansible.builtin.copy:
        src: "{{ cx_install_file }}"
        dest: "{{ cx_install_target }}.new.deb"
        mode: "0644"
      diff: false
      register: cx_install_brought
      changed_when: true
      when: not cx_host.is_installed or cx_host.package_sha256 != cx_install_checked.stdout

    # The module apt needs python3-apt, and takes two builds of one version for the same. The file gets its name when it is installed.
    # A node that runs keeps its version until cx_upgrade or an operator restarts it.
    - name: Install the package  # noqa: no-handler
      ansible.builtin.shell: |
        set -e
        export DEBIAN_FRONTEND=noninteractive
        file={{ cx_install_target | quote }}
        install() { apt-get install -qq -y --reinstall -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confold "$file.new.deb"; }
        install || { apt-get update -qq && install; }
        mv "$file.new.deb" "$file"
      changed_when: true
      when: cx_install_brought is changed

- name: Look again at nodes that had lost the package
  ansible.builtin.include_tasks: "{{ role_path }}/../cx_common/tasks/look.yml"
  when: not ansible_check_mode and cx_host.is_node and not cx_host.is_installed
