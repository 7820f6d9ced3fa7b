#!/usr/bin/env bats
# Files that a reader of tar easily changes come back from what earlier releases have stored.
#
# odd-files.tar.gz was made in /tmp/odd. The cx-backup of 0.2.0 has saved `files` and `special` in `repo`, which has format 1.
# `files` has holes, ACLs, extended attributes, far times, and names that are long, decomposed or not UTF-8. `special` has devices
# and another owner. The cx-backup of 0.7.0 has made `kit` with such files among its policies, where only directories and links
# can have names that are not UTF-8. files.txt and policies.txt are what `describe` and `digests` printed for the originals.
# bats file_tags=default

load compat

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    tar --no-same-owner -xpzf "$CX_ROOT/test/compat/odd-files.tar.gz"
    export CX_CONFIG=$PWD/etc/config.yaml XDG_CACHE_HOME=$PWD/cache LC_ALL=C
}

# digests DIRECTORY
digests() {
    (cd "$1" && find . -type f -exec sha256sum {} + | sort)
}

# describe DIRECTORY: ACLs are extended attributes, too.
describe() {
    digests "$1"
    (cd "$1" && find . -mindepth 1 -print0 | sort -z | xargs -0 python3 -c 'import os, sys
for path in map(os.fsencode, sys.argv[1:]):
    info = os.lstat(path)
    names = [] if os.path.islink(path) else sorted(os.listxattr(path))
    print(path, oct(info.st_mode), info.st_mtime_ns, os.path.islink(path) and os.readlink(path),
          os.path.isfile(path) and info.st_nlink,
          [(os.fsencode(name), os.getxattr(path, name).hex()) for name in names if not name.startswith("security.")])')
}

@test "odd files: a backup of format 1 restores their names, times, holes, ACLs and attributes" {
    setfacl -m u:nobody:r files.txt || skip "this file system has no ACLs"
    cx-restore run --quiet --latest --name odd --repo repo --target out --path /tmp/odd/files
    diff -a files.txt <(describe out/tmp/odd/files)
    (($(stat -c %b out/tmp/odd/files/holes) < 512))
}

@test "odd files: without its index, a backup of format 1 lists the same entries" {
    list() { cx-backup ls --latest --name odd --repo repo | jq -c 'del(.sparse, .segments)'; }
    list >indexed
    rm repo/prod/web-1/backups/*/index.ndjson.zst.age
    list | diff indexed -
    grep -q block_device indexed
}

@test "odd files: a kit gives them back, and so does a kit that is made of them today" {
    cx-backup kit open kit --passphrase-file passphrase --output opened
    diff -a policies.txt <(digests opened/policies)

    mv opened/policies etc
    ln -s $'\xff' etc/policies/$'link\xfe'
    cx-backup kit --output new-kit --passphrase-file passphrase
    cx-backup kit open new-kit --passphrase-file passphrase --output new
    diff -a policies.txt <(digests new/policies)
}
