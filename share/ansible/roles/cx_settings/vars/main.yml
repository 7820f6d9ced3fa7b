---
cx_settings_found: "{{ cx_settings | cx_find(cx_common_places) | select('directory') | list if cx_settings else [] }}"
cx_settings_argv:
  - bash
  - -c
  - "{{ lookup('file', 'apply-settings') }}"
  - apply-settings
  - "{{ cx_settings }}"
  - "{{ [cx_backup_destinations] | flatten | select | list | to_json }}"
  - "{{ '' if cx_backup_rest_of_host == '' else cx_backup_rest_of_host | bool | lower }}"
  - "{{ cx_backup_every }}"
  - "--overwrite={{ [cx_overwrite] | flatten | join(',') }}"
  - "--own-policy={{ lookup('file', cx_settings_own_policy) if cx_backup_policy | default('') else '' }}"
cx_settings_own_policy: "{{ cx_backup_policy | cx_find(cx_common_places) | first | default(cx_backup_policy) }}"
