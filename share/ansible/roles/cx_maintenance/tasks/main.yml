---
# caxton bootstrap has made the timers, and the settings keep them up to date. This role is for another kind or place.
- name: Make other timers than the usual ones
  when: (cx_maintenance_kind != 'systemd' or cx_maintenance_output != '/etc/systemd/system') and not cx_common_is_planned
  block:
    - name: Make the timers
      cx_command:
        argv: [caxton, maintenance, schedule, --yes, "--{{ cx_maintenance_kind }}", "--output={{ cx_maintenance_output }}"]
        config: "{{ cx_config }}"

    - name: Remove the timers of systemd, which would do the same
      cx_command:
        argv: [caxton, maintenance, schedule, --yes, --systemd, --remove]
        config: "{{ cx_config }}"
      when: cx_maintenance_output == '/etc/cron.d' and cx_services == 'systemd'
