---
# The version that all nodes shall run; empty: no upgrade. cx_upgrade_command brings one node ($CX_NODE) to
# $CX_TO_VERSION and restarts it; empty: the package, from cx_install_package or from apt.
cx_upgrade_to: ""
cx_upgrade_command: ""
cx_upgrade_options: []
