#!/usr/bin/env bats
# doc/deploy.md, typed by the sudo user: an application on node-1 to node-3, behind HAProxy on node-4. Its repository, tarballs
# and images are served from outside, and its migration reports to the hook.
# shellcheck disable=SC2016,SC2154 # scripts for the machines; bats sets stderr
# bats file_tags=long

load journey
load balancer

setup_file() {
    export SOURCE=$BATS_FILE_TMPDIR/source SERVED=$BATS_FILE_TMPDIR/served
    export ADDRESSES='s,https://[a-z]*.example.com,http://10.0.0.254:8080,; s,registry.example.com,10.0.0.254:8080,'
    need git
    begin_journey 3
    start_hook
    make_cluster 3
    start_balancer shop:3000
    git init -q -b main "$SOURCE"
    git init -q -b main --bare "$SERVED/shop.git"
    start_outside files /usr/bin/python3 "$CX_ROOT/test/hosts/downloads.py" 10.0.0.254 8080 "$SERVED"
    push one
    follow node-1 doc/deploy.md "Describe the service" >&2
    follow node-1 doc/deploy.md "From git" 1 "$ADDRESSES" >&2
    follow node-1 doc/deploy.md "From git" 2 >&2
    wait_until 30 is_balanced shop
}

setup() {
    : >"$HOOKED/received"
    quick='s/rolling-upgrade .*/& --canary-duration 2s --batch-delay 0s/'
}

# push NAME [SECONDS]: a commit on main, whose server answers with its host and NAME, and crashes after SECONDS.
push() {
    install -m 755 /dev/stdin "$SOURCE/serve" <<END
#!/usr/bin/python3
import os, socket, socketserver, sys, threading
class Page(socketserver.StreamRequestHandler):
    def handle(self):
        while self.rfile.readline().strip():
            pass
        self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{socket.gethostname()} $1\n".encode())
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address, request_queue_size = True, 128
    def handle_error(self, *_):
        pass
def crash():
    print("the pool of $1 is exhausted", file=sys.stderr, flush=True)
    os._exit(1)
print("$1 starts", flush=True)
threading.Timer(${2:-86400}, crash).start()
Server(("", 3000), Page).serve_forever()
END
    printf '#!/bin/sh\nexec curl -fsS -d "migrated to %s" %s\n' "$1" "$HOOK" | install -m 755 /dev/stdin "$SOURCE/migrate"
    git -C "$SOURCE" add .
    git -C "$SOURCE" -c user.name=Ada -c user.email=ada@example.com commit -qm "$1"
    git -C "$SOURCE" push -q "$SERVED/shop.git" main
    git -C "$SERVED/shop.git" update-server-info
}

assert_serving() { # NAME
    assert_equal "$(outside curl -fsS http://10.0.0.{1,2,3}:3000/ | xargs)" "node-1 $1 node-2 $1 node-3 $1"
    wait_until 20 is_balanced shop
}

assert_migrations() { # NAME…
    assert_equal "$(grep -o 'migrated to [a-z]*' "$HOOKED/received" | cut -d' ' -f3 | xargs)" "$*"
}

@test "deploy: a branch from git reaches all hosts, its migration runs once, and no request fails; a second time nothing happens" {
    push two
    start_load 3000 30

    follow node-1 doc/deploy.md "From git" 3 "$quick"
    follow node-1 doc/deploy.md "Check it" >&2

    assert_serving two
    assert_no_request_failed 3000
    run follow node-1 doc/deploy.md "From git" 3
    assert_success
    assert_output --partial "run $(git -C "$SOURCE" rev-parse HEAD) already"
    assert_migrations two
}

@test "deploy: a rollback returns to the old commit without a migration, also while the repository is away" {
    mv "$SERVED"/shop.git{,.away}
    start_load 3000
    run as_user node-1 "caxton rolling-upgrade --yes --service shop --rollback"
    mv "$SERVED"/shop.git{.away,}
    assert_success
    assert_serving one
    assert_no_request_failed 3000
    assert_migrations
}

# deploy_crash NAME [OPTION…]: of a version that crashes after 30 s.
deploy_crash() {
    local before name count=0
    before=$(outside curl -fsS http://10.0.0.1:3000/)
    push "$1" 30

    run --separate-stderr as_user node-1 "caxton rolling-upgrade --yes --service shop --to main ${*:2}"

    assert_failure 1
    assert_json 'select(.phase == "run" and .status == "rolled_back").step' rolling-upgrade
    [[ $stderr == *"the pool of $1 is exhausted"* ]] || fail "$stderr"
    on node-1 bash -c 'grep -r --include journal.ndjson "$0" /home/ops /var/log/caxton' "the pool of $1 is exhausted"
    assert_serving "${before#* }"
    for name in node-{1,2,3}; do
        ! on "$name" journalctl --quiet --unit shop --grep "$1 starts" || count=$((count + 1))
    done
    assert_equal "$count" 1
}

@test "deploy: a version that crashes after 30 s never reaches a second host, is rolled back, and its last words are shown" {
    deploy_crash three
}

@test "deploy: without a canary, the pause after the first host stops such a version, too" {
    deploy_crash four --canary none --batch-delay 1m
}

@test "deploy: a tarball; one that does not exist takes no copy out" {
    push five
    tar -czf "$SERVED/shop-1.4.tar.gz" -C "$SOURCE" serve migrate
    start_load 3000

    follow node-1 doc/deploy.md "From a tarball" 1 "$ADDRESSES; $quick"
    run as_user node-1 "caxton rolling-upgrade --yes --service shop --to 1.5"

    assert_failure 1
    assert_output --partial 404
    refute_output --partial drain
    assert_serving five
    assert_no_request_failed 3000
    assert_migrations five
}

# push_image NAME: as shop:latest. It has only the application; the machines lend /usr to their containers.
push_image() {
    local store=$SERVED/v2/shop layer config manifest
    push "$1"
    mkdir -p "$store"/{blobs,manifests}
    ln -sfn usr/bin "$SOURCE/bin" && ln -sfn usr/lib "$SOURCE/lib" && ln -sfn usr/lib64 "$SOURCE/lib64"
    layer=$(tar -c -C "$SOURCE" serve migrate bin lib lib64 | add_blob "$store/blobs" layer.v1.tar)
    config=$(jq -n --argjson layer "$layer" --arg machine "$(dpkg --print-architecture)" '{architecture: $machine, os: "linux",
        config: {StopSignal: "SIGKILL"}, rootfs: {type: "layers", diff_ids: [$layer.digest]}}' | add_blob "$store/blobs" config.v1+json)
    manifest=$(jq -n --argjson layer "$layer" --argjson config "$config" '{schemaVersion: 2, config: $config, layers: [$layer]}')
    tee "$store/manifests/latest" <<<"$manifest" | add_blob "$store/manifests" manifest.v1+json
}

# add_blob DIRECTORY TYPE: stores stdin under its digest, and prints its descriptor.
add_blob() {
    local digest
    digest=sha256:$(tee "$1/new" | sha256sum | cut -c-64)
    mv "$1/new" "$1/$digest"
    jq -n --arg type "$2" --arg digest "$digest" --argjson size "$(stat -c %s "$1/$digest")" \
        '{mediaType: "application/vnd.oci.image.\($type)", digest: $digest, size: $size}'
}

@test "deploy: a container that a unit runs follows its tag, and is rolled back to the old digest" {
    local name
    for name in node-{1,2,3}; do
        printf '[[registry]]\nlocation = "10.0.0.254:8080"\ninsecure = true\n' >"$MACHINES/$name/etc/containers/registries.conf.d/test.conf"
        printf '[containers]\npids_limit = 0\nvolumes = ["/usr:/usr:ro"]\n' >"$MACHINES/$name/etc/containers/containers.conf"
        # The machines may lack the controller for pids, and their disks are overlays themselves.
        printf '[storage]\ndriver = "vfs"\nrunroot = "/run/containers"\ngraphroot = "/var/lib/containers"\n' >"$MACHINES/$name/etc/containers/storage.conf"
    done
    push_image six
    follow node-1 doc/deploy.md "From a container" 1 "$ADDRESSES"
    wait_until 30 is_balanced shop
    push_image seven
    start_load 3000

    follow node-1 doc/deploy.md "From a container" 2 "$quick"
    assert_serving seven
    as_user node-1 "caxton rolling-upgrade --yes --service shop --rollback"

    assert_serving six
    assert_no_request_failed 3000
    assert_migrations six seven
}
