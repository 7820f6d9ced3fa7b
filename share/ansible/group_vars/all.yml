---
# Your choices for all hosts. doc/ansible.md and roles/*/defaults/main.yml have all variables.
#
# cx_install_package: cx_VERSION_amd64.deb
# cx_install_repository: URL
# cx_settings: settings
# cx_kit_passphrase_file: ~/passphrase
# cx_backup_destinations:
#   - {type: local, path: /mnt/nfs/backups, off_host: true}
