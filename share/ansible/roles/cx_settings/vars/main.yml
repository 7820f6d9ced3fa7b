---
cx_settings_found: "{{ cx_settings | cx_find(cx_common_places) | select('directory') | list if cx_settings else [] }}"
cx_settings_argv:
  - bash
  - -c
  - "{{ lookup('file', 'apply-settings') }}"
  - apply-settings
  - "{{ cx_settings }}"
  - "{{ [cx_backup_destinations] | flatten | select | list | to_json }}"
  - "{{ 'with-rest' if cx_backup_rest_of_host | bool else 'as-it-is' }}"
  - "{{ cx_backup_every }}"
  - "--end-backups={{ [cx_end_backups] | flatten | join(',') }}"
