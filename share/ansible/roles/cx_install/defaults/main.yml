---
# A .deb on the controller. Empty: a host that has cx keeps it, and another one gets the cx_*.deb that lies beside the inventory or the
# playbook, or that `make deb` has built in this checkout.
cx_install_package: ""
# The signature is checked if the package has one (PACKAGE.minisig, or SHA256SUMS.minisig beside it), or if you have a key. The key is
# /etc/caxton/release.pub on the controller, or the file that cx_install_key names.
# cx_install_unsigned: false refuses a package without a signature, and true accepts it although you have a key.

# The URL of an apt repository that `make release` has written. Every host gets it as a source. Without cx_install_package, a host that
# lacks cx installs it from there.
cx_install_repository: ""
# Its public key, on the controller.
cx_install_repository_key: cx.asc
# The release that such a host installs, such as 1.2.3. Empty: the newest.
cx_install_version: ""
