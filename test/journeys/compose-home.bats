#!/usr/bin/env bats
# doc/compose.md: a member of the group docker keeps a project in her home directory, and writes a mount with ~.
# bats file_tags=long

load journey
load compose

setup_file() {
    [[ ${CX_DEBIAN-} != bookworm ]] || skip "Debian 12 has no docker compose"
    begin_journey 1
    make_cluster 1
    keep_backups_elsewhere
    import_web node-1
    on node-1 useradd --create-home --uid 1500 --groups docker dana
    on node-1 runuser --login dana -c 'mkdir notes media && echo kept >media/photo && cd notes && cat >compose.yaml &&
        timeout 120 docker compose up --detach' >&2 <<'END'
services:
  web: {image: shop/front, command: [httpd, -f, -p, "8000", -h, /www], ports: ["8081:8000"], volumes: ["~/media:/www"]}
END
}

@test "compose: the commands of --dry-run prepare a host for a user's project, and its ~ stays her home" {
    add_projects notes
    as_user node-1 'sudo cx-backup create --service notes --wait 5m && sudo cx-backup create --wait 5m'
    new_machines node-3
    on node-3 systemctl start docker
    on node-1 docker tag shop/front another/name
    on node-1 docker save another/name | on node-3 docker load
    power_off node-1
    as_user node-3 'tar -x' <"$BATS_FILE_TMPDIR/kept.tar"

    output=$(follow node-3 doc/disaster-recovery.md "The one command" 1 "$passphrase_from_file; s/node-2/node-1 --dry-run/" | tail -n 1 | jq '(.detail // .).lacks')
    assert_json 'map(.name) | sort' '["dana","shop/front"]'
    as_user node-3 "$(jq -r '.[].command' <<<"$output")"
    follow node-3 doc/disaster-recovery.md "The one command" 1 "$passphrase_from_file; s/node-2/node-1/"
    assert_equal "$(fetch 3 photo)" kept
    assert_equal "$(on node-3 stat -c %U /home/dana/media/photo)" dana
}
