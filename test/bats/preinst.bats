#!/usr/bin/env bats
# The package's preinst in empty packages, with the real apt and dpkg in a root directory of their own.

load common
load apt

setup() {
    local version
    make_apt_root
    text=old publish cx 0.7.0
    for version in 0.8.0 0.8.1; do
        text=$version preinst=$(<"$CX_ROOT/share/debian/cx.preinst") publish cx "$version"
    done
    mkdir -p "$apt/opt/caxton/0.7.0/bin"
    ln -s 0.7.0 "$apt/opt/caxton/current"
}

@test "preinst: an upgrade is refused with its step while a release in /opt/caxton is active, and the old package stays whole" {
    install_packages cx=0.7.0

    run -100 apt-get install -qq cx=0.8.0

    assert_line --regexp '^E: .*sudo caxton release activate package --restart'
    assert_equal "$(package_state cx) $(<"$apt/cx")" "0.7.0 installed old"
    mv "$apt"/opt/caxton/{current,previous} # as that step does
    install_packages cx=0.8.0
    assert_equal "$(package_state cx)" "0.8.0 installed"
}

@test "preinst: a release that a backup has brought back stops neither the first installation nor a later upgrade" {
    install_packages cx=0.8.0
    install_packages cx=0.8.1
    assert_equal "$(package_state cx)" "0.8.1 installed"
}
