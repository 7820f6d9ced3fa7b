---
cx_install_found: >-
  {{ cx_install_package | cx_find(cx_common_places) if cx_install_package
     else 'cx_*.deb' | cx_find(cx_common_places[1:] + [playbook_dir ~ '/../../build']) }}
cx_install_file: "{{ cx_install_found | first }}"
cx_install_target: "/var/cache/{{ cx_install_file | basename }}"
cx_install_key_file: "{{ cx_install_key | default('/etc/caxton/release.pub') | cx_find(cx_common_places) | first | default('') }}"
cx_install_wants_signature: "{{ not cx_install_unsigned | default(cx_install_key is not defined and not cx_install_key_file) | bool }}"
cx_install_repository_keys: "{{ cx_install_repository_key | cx_find(cx_common_places) }}"
