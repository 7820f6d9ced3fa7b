---
cx_remove_now: "{{ [] if cx_plan.join | difference(ansible_play_hosts) else cx_plan.remove }}"
cx_remove_waiting: "{{ cx_plan.remove | difference(cx_remove_now) | list }}"
