#!/usr/bin/env bats
# What is installed: the Debian package, unpacked and looked at, and what is made from `--describe`. That it
# installs in a fresh Debian is a stage of its own: scripts/test package.
# bats file_tags=long

load common

# make_package: under the lock of test/journeys/package, which builds in the same place. That one is not compressed, which lintian refuses.
make_package() {
    mkdir -p "$CX_ROOT/build/journeys"
    {
        flock 9
        DPKG_DEB_COMPRESSOR_LEVEL=0 make -s -C "$CX_ROOT" deb 9>&- && cp "$CX_ROOT"/build/cx_*.deb "$PACKAGE"
    } 9>"$CX_ROOT/build/journeys/cx.deb.lock"
}

setup_file() {
    need lintian dh mandoc systemd-analyze yamllint ansible-lint ansible-playbook
    flock "$CX_BUILD" make -s -C "$CX_ROOT" manual >&2 # own-runbooks.bats needs it, too
    export PACKAGE=$BATS_FILE_TMPDIR/cx.deb
    make_package >"$BATS_FILE_TMPDIR/deb.log" 2>&1 || fail "$(<"$BATS_FILE_TMPDIR/deb.log")"
    export TREE=$BATS_FILE_TMPDIR/root
    dpkg-deb -x "$PACKAGE" "$TREE"
    [[ -e $TREE/lib ]] || ln -s usr/lib "$TREE/lib" # Debian 13
}

# installed CMD…: with nothing of the sources in the environment.
installed() {
    env -i HOME="$BATS_TEST_TMPDIR" PATH=/usr/bin:/bin "$@"
}

@test "deb: lintian finds nothing wrong" {
    run lintian --allow-root --fail-on error,warning --tag-display-limit 0 "$PACKAGE"
    assert_success
    refute_output --regexp '^[EW]:'
}

@test "deb: NEWS.Debian has what everybody must do and the steps of this version, and the changelog has every release" {
    local docs=$TREE/usr/share/doc/cx version word
    for version in $(dpkg-deb -f "$PACKAGE" Version) $(grep -o '^[0-9.]*' "$CX_ROOT/test/releases.txt"); do
        run -0 --separate-stderr dpkg-parsechangelog -l "$docs/changelog.gz" --from "$version" --to "$version" -S Changes
        assert_equal "$stderr" ""
        assert_output --regexp "cx \\($version\\).*(Added:|Changed:|Fixed:|Security:|first version)"
    done

    run -0 --separate-stderr dpkg-parsechangelog -l "$docs/NEWS.Debian.gz"
    assert_equal "$stderr" ""
    assert_line "Version: $(dpkg-deb -f "$PACKAGE" Version)"
    {
        sed -n '/^## What everybody must do/,/^##/{/^##/!p}' "$CX_ROOT/doc/upgrading.md"
        awk '/^## / {releases++} /^###? / {is_step = $0 == "### Upgrade steps"} releases == 1 && is_step' "$CX_ROOT/CHANGELOG.md"
    } | sed '/```/d; s/\]([^)]*)//g' | grep -oE '[a-z]+' | sort -u >"$BATS_TEST_TMPDIR/words"
    while read -r word; do [[ $output == *"$word"* ]] || fail "NEWS.Debian lacks '$word'"; done <"$BATS_TEST_TMPDIR/words"
    cmp "$CX_ROOT/CHANGELOG.md" "$docs/CHANGELOG.md"
}

@test "deb: systemd finds nothing wrong with the units, and little that they could break" {
    local unit exposure units=$BATS_TEST_TMPDIR/units
    # systemd looks for each program that a unit names.
    cp -r "$TREE/lib/systemd/system" "$units"
    sed -Ei "s,/usr/(bin/cx-|bin/caxton|share/cx),$TREE&," "$units"/*
    export MANPATH=$TREE/usr/share/man SYSTEMD_UNIT_PATH=$units:
    run systemd-analyze verify "$units"/*.service
    assert_success
    assert_output ""
    # What starts the agents has no key, and has to make namespaces and mounts for them; ProtectHostname and
    # RestrictSUIDSGID would keep the bubblewrap of Debian 13 from it. What runs the checks of services is root, to become the
    # user of each, and must not keep it from what that user may do.
    for unit in "$TREE"/lib/systemd/system/{cx-*,caxton-agents}.service; do
        [[ $unit != */cx-settings.service ]] || continue # it runs an owner's steps, which may do all that root may
        [[ $unit != */cx-jobs.service ]] || continue     # it asks systemd to run any job, so a sandbox would protect nothing
        exposure=$(systemd-analyze security --offline=yes --no-pager "$unit" | sed -n 's/.*Overall.*: \([0-9.]*\) .*/\1/p')
        [[ ${exposure/./} -lt 20 || $unit == */@(caxton-agents|cx-service-checks).service && ${exposure/./} -lt 32 ]] || fail "$unit: exposure $exposure"
    done
    # It writes wherever the descriptions say, and runs their reloads.
    systemd-analyze security --offline=yes --no-pager --threshold=70 "$TREE"/lib/systemd/system/caxton-certificates.service
}

@test "deb: every program says its version, every script its usage, from where it was unpacked" {
    local program script count=0
    for program in "$TREE"/usr/bin/cx-*; do
        run installed "$program" --version
        assert_success
        assert_output --regexp "^${program##*/} [0-9]+\.[0-9]+\.[0-9]+$"
        count=$((count + 1))
    done
    [[ $count == $(find "$CX_ROOT/tools" -name main.c | wc -l) ]]
    for script in "$TREE"/usr/share/cx/{scripts,runbooks}/*; do
        [[ -f $script && -x $script ]] || continue
        run installed "$script" --help
        assert_success
        refute_output ""
    done
}

@test "deb: programs and scripts find their files where they are, and not in the sources" {
    run installed "$TREE/usr/bin/cx-config" policy backup --config /dev/null
    assert_json .source "$TREE/usr/share/cx/policies/backup.yaml"
    run installed "$TREE/usr/bin/caxton" agents list --help
    assert_success
    assert_output --partial "caxton agents list"
    run grep -rlF "$CX_ROOT" "$TREE" --include='*' --exclude='cx-*'
    assert_output ""
}

@test "deb: what holds keys and data is the service's alone, and nothing starts by itself" {
    local control=$BATS_TEST_TMPDIR/control
    dpkg-deb -e "$PACKAGE" "$control"
    run grep -E '^d .* 07[057]0 ' "$TREE/usr/lib/tmpfiles.d/cx.conf"
    assert_output --partial "/etc/caxton/certs        0750 caxton caxton"
    assert_output --partial "/var/lib/caxton          0750 caxton caxton"
    assert_output --partial "/etc/caxton/backup       0750 root   caxton"
    grep -qx 'User=caxton-ca' "$TREE/lib/systemd/system/cx-ca-serve.service"
    run grep -L '^InaccessiblePaths=-/etc/caxton/ca ' "$TREE"/lib/systemd/system/cx-{gossip,node,health-watch}.service
    assert_output ""
    run cat "$control/conffiles"
    assert_output "$(printf '%s\n' /etc/apparmor.d/cx-starter /etc/default/cx /etc/logrotate.d/cx)"
    run grep -E 'deb-systemd-invoke +.*start|systemctl +(re)?start' "$control/postinst"
    assert_output --regexp '^ *echo [^;&]*$'
}

# test/journeys/install.bats has the AppArmor of Debian 13.
@test "deb: this host's AppArmor accepts the profile, as the package sets it up" {
    need apparmor_parser
    need_right mount
    cp -a /etc/apparmor.d "$BATS_TEST_TMPDIR"
    cp "$TREE/etc/apparmor.d/cx-starter" "$BATS_TEST_TMPDIR/apparmor.d"
    # shellcheck disable=SC2016 # expanded there. With this aa-enabled, nothing is loaded into this host's kernel.
    run -0 --separate-stderr unshare --mount --propagation private bash -ec 'mount --bind "$1/apparmor.d" /etc/apparmor.d
        mount --bind /bin/false /usr/bin/aa-enabled
        "$TREE/usr/share/cx/apparmor/enable"
        apparmor_parser --skip-kernel-load --skip-cache /etc/apparmor.d/cx-starter
        apparmor_parser --names --skip-cache /etc/apparmor.d/cx-starter' - "$BATS_TEST_TMPDIR"
    assert_output cx-starter
}

@test "manual: every page is clean for man and for mandoc" {
    local page
    for page in "$CX_ROOT"/build/man/*.[157]; do
        run mandoc -Tlint -W warning "$page"
        assert_output ""
        LC_ALL=C.UTF-8 man --warnings -E UTF-8 -l -Tutf8 -Z "$page" 2>"$BATS_TEST_TMPDIR/warnings" >/dev/null
        run cat "$BATS_TEST_TMPDIR/warnings"
        assert_output ""
    done
}

@test "manual: every variable that a tool reads is on its page" {
    local name
    while read -r name; do
        grep -qE "^([A-Z0-9_, ]+, )?${name}[ ,]" "$CX_ROOT/share/man/environment" || fail "$name is on no page"
    done < <(cat "$CX_ROOT"/{lib,tools}/*/*.c | grep -oE '(getenv|environment)\("[A-Z_0-9]+"\)' | cut -d'"' -f2 |
        grep -vxE 'PATH|HOME|LISTEN_FDS|JOURNAL_STREAM' | sort -u)
}

@test "manual: the examples name programs, commands and options that there are" {
    local line words program describe key word
    while IFS= read -r line; do
        while [[ $line =~ (^|'| ')(cx-[a-z]+)' '([^|#]*)(.*) ]]; do
            program=${BASH_REMATCH[2]}
            read -ra words <<<"${BASH_REMATCH[3]}"
            line=${BASH_REMATCH[4]}
            describe=$("$program" --describe)
            key=$(jq -r --arg words "${words[*]}" '[.commands[].name] as $names | ($words | split(" ")) as $words
                | [$names[] | select(. == $words[0] or . == ($words[:2] | join(" ")))] | max_by(length) // ""' <<<"$describe")
            [[ -n $key ]] || fail "$program ${words[*]}: no such command"
            for word in "${words[@]}"; do
                [[ $word != -- ]] || break
                [[ $word == --[a-z]* ]] || continue
                jq -e --arg key "$key" --arg option "${word#--}" 'any(.common_options[], (.commands[] | select(.name == $key).options[]);
                    .name == $option)' <<<"$describe" >/dev/null || fail "$program $key: no option $word"
            done
        done
    done <"$CX_ROOT/share/man/examples"
}

@test "ansible: the roles and the example are well formed" {
    cd "$CX_ROOT/share/ansible"
    export PYTHONDONTWRITEBYTECODE=1 # nothing appears beside the sources
    run yamllint -s -d '{extends: default, rules: {line-length: {max: 160}}}' .
    assert_success
    assert_output ""
    run ansible-lint --offline -q
    assert_success
    run ansible-playbook -i inventory.yml --syntax-check site.yml
    assert_success
}

# completed WORD…: what the shell offers for the last of them, in $output.
completed() {
    run env PATH="$CX_BUILD:$PATH" bash --norc -c '
        source "$1"
        shift
        COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
        read -ra entry < <(complete -p "${1##*/}")
        "${entry[-2]}" "$1" "${@: -1}" "${@: -2:1}"
        echo "${COMPREPLY[*]}"' bash "$TREE/usr/share/bash-completion/completions/caxton" "$@"
    assert_success
}

@test "completion: commands, options and values of the programs" {
    completed cx-gossip mem
    assert_output members
    completed cx-gossip members --st
    assert_output --status
    completed cx-gossip members --status fa
    assert_output failed
    completed cx-backup create --type = inc
    assert_output incremental
    completed cx-queue messages re
    assert_output retry
    completed cx-config policy up
    assert_output upgrade
    completed cx-drain enter --dry
    assert_output --dry-run
    [[ -L $TREE/usr/share/bash-completion/completions/cx-gossip ]]
}

@test "completion: the operators' words, with the options of what they run" {
    completed caxton clus
    assert_output cluster
    completed caxton cluster upgrade ""
    assert_output "rollback status"
    completed caxton cluster members --sta
    assert_output --status
    completed caxton rolling-upgrade --canary-
    assert_output --canary-duration
    completed caxton server start --boot
    assert_output --bootstrap
}

@test "completion: the scripts by their own names" {
    completed scripts/rolling-upgrade --resu
    assert_output --resume
    completed scripts/local-cluster par
    assert_output partition
}

@test "install: at any prefix, and uninstall leaves nothing" {
    local root=$BATS_TEST_TMPDIR/root
    make -s -C "$CX_ROOT" install DESTDIR="$root" PREFIX=/opt/cx
    run installed "$root/opt/cx/bin/cx-config" policy health --config /dev/null
    assert_json .source "$root/opt/cx/share/cx/policies/health.yaml"
    grep -q '^ExecStart=/opt/cx/bin/cx-node ' "$root/opt/cx/lib/systemd/system/cx-node.service"
    run -1 grep -rE '@[A-Z]+@|/usr/(bin/cx-|bin/caxton|share/cx)' "$root/opt/cx/lib/systemd/system"
    make -s -C "$CX_ROOT" uninstall DESTDIR="$root" PREFIX=/opt/cx
    run find "$root" -type f -o -type l
    assert_output ""
}
