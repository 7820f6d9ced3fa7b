---
- name: Read the versions that run
  ansible.builtin.command:
    argv: [cx-node, status, "--config={{ cx_config }}", --all, --json]
  register: cx_upgrade_nodes
  changed_when: false
  check_mode: false
  when: cx_upgrade_to | length > 0 and not cx_common_is_planned

# The caxton of 0.3.0 upgrades only to a release in /opt/caxton.
- name: Install the package that can upgrade the others
  ansible.builtin.shell: |
    set -e
    to={{ cx_upgrade_to | quote }} own=$(dpkg-query -W -f '${Version}' cx) || exit 0
    [ ! -d "/opt/caxton/$to" ] && dpkg --compare-versions "$own" lt 0.4.0~ && dpkg --compare-versions "$to" ge 0.4.0~ || exit 0
    echo "$own is too old"
    [ {{ ansible_check_mode | lower }} = false ] || exit 0
    apt-get update -qq || true
    DEBIAN_FRONTEND=noninteractive apt-get install -qq -y -o DPkg::Lock::Timeout=300 -o Dpkg::Options::=--force-confold "cx=$to*"
  register: cx_upgrade_first
  changed_when: cx_upgrade_first.stdout | length > 0
  check_mode: false
  when: cx_upgrade_nodes is not skipped and cx_upgrade_command | length == 0

# A check has not installed the package that a dry run would need.
# Node by node, the cluster healthy after each; it stops at the first failure and brings that node back.
- name: Upgrade the cluster
  ansible.builtin.command:
    argv: "{{ ['caxton', 'cluster', 'upgrade', 'start', '--config', cx_config, '--to', cx_upgrade_to, '--yes']
      + (['--upgrade-command', cx_upgrade_command] if cx_upgrade_command | length > 0 else [])
      + cx_upgrade_options + (['--dry-run'] if ansible_check_mode else []) }}"
  changed_when: not ansible_check_mode
  check_mode: false
  when: >-
    cx_upgrade_nodes is not skipped and
    not (ansible_check_mode and cx_upgrade_first is changed) and
    (cx_upgrade_nodes.stdout | from_json).nodes | rejectattr('version', 'equalto', cx_upgrade_to.split('+deb')[0]) | list | length > 0
