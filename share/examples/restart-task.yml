---
# Restarts a service without a page, and goes on only when its checks pass again. In a play with `become: true` and `serial: 1`:
#
#   - ansible.builtin.import_tasks: restart-task.yml
#     vars: {service: shop}
- name: Restart a service that cx watches
  block:
    - name: Silence its alert
      ansible.builtin.command: cx-health silence service_down {{ service | quote }} --for 10m --reason Ansible --planned
      register: silence
      changed_when: silence.rc == 0 and (silence.stdout | from_json).changed

    - name: Restart its unit
      ansible.builtin.systemd:
        name: "{{ service }}"
        state: restarted

    - name: Wait until it is healthy
      ansible.builtin.command: cx-health services {{ service | quote }} --wait 2m
      changed_when: false
  always:
    - name: End the silence
      ansible.builtin.command: cx-health unsilence service_down {{ service | quote }} --reason Ansible
      register: unsilence
      changed_when: unsilence.rc == 0 and (unsilence.stdout | from_json).changed
