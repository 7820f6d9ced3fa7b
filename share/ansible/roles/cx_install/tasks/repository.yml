---
# The same two files as in doc/install.md.
- name: Stop without the address and the key of the repository
  ansible.builtin.assert:
    that:
      - cx_install_repository | trim is match('(https?|file):/[!-~]+$')
      - cx_install_repository_keys | length == 1
      - lookup('file', cx_install_repository_keys[0]) is match('-----BEGIN PGP PUBLIC KEY')
    fail_msg: cx_install_repository must be a URL, and cx_install_repository_key must name the repository's cx.asc on the controller
    quiet: true

- name: Ask for the version of Debian
  ansible.builtin.shell: . /etc/os-release && echo "$VERSION_CODENAME"
  register: cx_install_suite
  changed_when: false
  check_mode: false

- name: Stop on a system for which the repository has no package
  ansible.builtin.fail:
    msg: "cx_install_repository is for Debian 12 and 13, not for {{ cx_install_suite.stdout }}: use cx_install_package"
  when: cx_install_suite.stdout not in ['bookworm', 'trixie']

- name: Give apt the key
  ansible.builtin.copy:
    src: "{{ cx_install_repository_keys[0] }}"
    dest: /etc/apt/keyrings/cx.asc
    mode: "0644"
  register: cx_install_trusted

- name: Add the repository
  ansible.builtin.copy:
    content: |
      Types: deb
      URIs: {{ cx_install_repository | trim }}
      Suites: {{ cx_install_suite.stdout }}
      Components: main
      Signed-By: /etc/apt/keyrings/cx.asc
    dest: /etc/apt/sources.list.d/cx.sources
    mode: "0644"
  register: cx_install_added

# The module apt needs python3-apt. Another apt may hold the lock of the lists.
- name: Read the repository  # noqa: command-instead-of-module no-handler
  ansible.builtin.command: >-
    apt-get update -qq --error-on=any --no-list-cleanup -o Dir::Etc::SourceList=sources.list.d/cx.sources -o Dir::Etc::SourceParts=/dev/null
  environment: {LC_ALL: C}
  register: cx_install_read
  until: "'Could not get lock' not in cx_install_read.stderr | default('')"
  retries: 60
  changed_when: true
  when: cx_install_trusted is changed or cx_install_added is changed or not cx_host.is_installed

- name: Install cx from the repository
  ansible.builtin.shell: |
    set -e
    export DEBIAN_FRONTEND=noninteractive
    package={{ ('cx=' ~ cx_install_version ~ '+deb*' if cx_install_version else 'cx') | quote }}
    install() { apt-get install -qq -y -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confold "$package"; }
    install || { apt-get update -qq && install; }
  changed_when: true
  when: not cx_host.is_installed and cx_install_package | length == 0
