#!/usr/bin/env bats
# The machines of the benchmark commands. Writes lines of JSON to $FIGURES.
# shellcheck disable=SC2016 # scripts for the machines

load ../journeys/move
export PARTS=shop

setup_file() {
    begin_servers
    start_hook
    start_distant_storage
}

# grow_server FROM TO: from so many times the small host to so many.
grow_server() {
    on node-1 bash -ec 'for ((part = $0; part < $1; part++)); do
            mkdir "/var/www/blog/$part"
            head -c 10000000 /dev/urandom | split --bytes 2000 --suffix-length 3 - "/var/www/blog/$part/"
            for name in {blog,shop}.example.org; do
                ((part == 0)) || sed "s/server_name /&$part./" "/etc/nginx/sites-available/$name" >"/etc/nginx/sites-enabled/$part.$name"
            done
        done
        systemctl reload nginx' "$@"
}

# add_backups COUNT: each has a change.
add_backups() {
    on node-1 bash -ec 'for ((run = 0; run < $0; run++)); do
            date >>/var/www/blog/0/changed
            for option in --no-services --service={nginx,postgresql,redis,rest-of-host}; do
                cx-backup create "$option" --quiet --wait 10m >/dev/null &
            done
            wait
        done' "$1"
}

# measure TIMES MACHINE WORDS [MORE]: the row names only the first words. The statuses above 1 mean that the command has not done its work.
measure() {
    local status=0 line="stty cols 80 rows 24; TIMEFORMAT=%R; { time sudo caxton $3 ${4-} 2>&3; } 3>&2 2>/var/tmp/seconds"
    as_user "$2" "script -qec ${line@Q} /dev/null" <<<n >"$BATS_TEST_TMPDIR/screen" || status=$?
    jq -c --argjson times "$1" --arg command "$3" '{$times, $command, seconds: .}' "$MACHINES/$2/var/tmp/seconds" >>"$FIGURES"
    ((status <= 1)) || grep -qF '[y/N]' "$BATS_TEST_TMPDIR/screen" || fail "$3: exit status $status: $(tail -n 5 "$BATS_TEST_TMPDIR/screen")"
}

measure_all() { # TIMES
    local words
    for words in status 'setup --yes' 'rolling-restart --service nginx --yes' 'runbook '{backup-failure,high-error-rate,network-partition,performance-degradation} \
        'runbook '{certificate-expiry,data-corruption,disk-full,memory-exhaustion,node-failure}' node-1' 'runbook service-down nginx'; do
        measure "$1" node-1 "$words"
    done
    measure "$1" node-2 move '--kit /root/kit --passphrase-file /root/passphrase'
    # A lost server refuses nothing: it is silent.
    on node-1 nft 'add table inet lost { chain input { type filter hook input priority -10; ip saddr 10.0.0.2 drop; }; }'
    measure "$1" node-2 recover '--kit /root/kit --passphrase-file /root/passphrase'
    on node-1 nft delete table inet lost
}

@test "the commands on a small host and on a large one" {
    build_parts
    grow_server 0 1
    set_up_watched_server
    new_bare_machine node-2 ops
    install_cx node-2
    on node-2 bash -c 'umask 077; cat >/root/kit; echo "correct horse" >/root/passphrase' <"$BATS_FILE_TMPDIR/kit"
    add_backups 4
    measure_all 1
    grow_server 1 10
    as_user node-1 'sudo caxton setup --yes' >&2 </dev/null || (($? == 1))
    add_backups 45
    measure_all 10
}
