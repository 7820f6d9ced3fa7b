# rehearsal/bare-root.bash: the files with which the copy of a rehearsal begins: a bare system of this host's release, in a room of a
# fixed size; sourced by host-copy, whose first process in the copy's namespaces calls it.
#
# $scratch/room.json has {bytes, inodes, lent: [{name, path, source}…], lent_bytes, storages: [DIRECTORY…]}. Nothing else
# of the host's disks shows in the copy.
# shellcheck shell=bash
# shellcheck disable=SC2016 # apt has its own variables

declare scratch changes root

# What every provider's image has, and what the page in a kit installs.
image_packages=systemd-sysv,dbus,libpam-systemd,openssh-server,sudo,iproute2,procps,ca-certificates,curl,openssl

# make_room: its file loses its name before it takes the space, so the kernel frees that after a kill or a power cut, and no backup sees it.
make_room() {
    local file=$changes/room bytes held
    bytes=$(jq .bytes "$scratch/room.json")
    exec {held}>"$file"
    chattr +C "$file" 2>/dev/null || true # btrfs would need further space for each block that is written again
    truncate --size "$bytes" "$file"
    mkfs.ext4 -q -m 0 -N "$(jq .inodes "$scratch/room.json")" -O ^has_journal,^resize_inode,sparse_super2 -E nodiscard,lazy_itable_init,num_backup_sb=0 "$file"
    mkdir "$changes/disk"
    mount -t devtmpfs dev /dev # a container's own /dev has no loop devices
    mount -o loop,nobarrier,noinit_itable,noatime "$file" "$changes/disk"
    rm "$file"
    # The host's cache would hold each block a second time. Not every file system can do without.
    losetup --direct-io=on "$(findmnt --noheadings --output SOURCE "$changes/disk")" 2>/dev/null || true
    umount /dev
    fallocate --length "$bytes" "/proc/self/fd/$held"
    exec {held}>&-
    chmod 0755 "$changes" "${changes%/*}" # apt downloads as a user of its own. Outside this namespace, these are empty
    mkdir "$changes/disk/root" "$root"
    mount --bind "$changes/disk/root" "$root"
}

# list_own_sources: prints the distribution's own, as lines of sources.list. The recovery adds the team's, and may fail at them.
# The host may also have a newer release, for one pinned package. A derived system has no sources under its own name.
list_own_sources() {
    local sources codename
    sources=$(apt-get indextargets --format '$(ORIGIN) deb $(REPO_URI) $(RELEASE) $(COMPONENT) # $(CODENAME)' 'Created-By: Packages' |
        sed -nE '/-(backports|proposed)/d; s/^(Debian|Ubuntu|Raspbian) deb /deb /p' | sort -u)
    codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    { grep -E " # $codename(-|\$)" <<<"$sources" || echo "$sources"; } | sed 's/ # .*//'
}

# bootstrap_system: its programs use the host's network, but see no other process. A list of mirrors and a proxy belong to the provider.
bootstrap_system() {
    local suite options=()
    list_own_sources >"$changes/disk/sources.list"
    suite=$(awk '$3 !~ /-/ {print $3; exit}' "$changes/disk/sources.list")
    [[ -n $suite ]] || { echo "apt has no lists of Debian's or Ubuntu's packages: run sudo apt update" >&2 && return 1; }
    mapfile -t options < <(apt-config dump --no-empty --format='--aptopt=%f "%v"%n' | grep -iE '^--aptopt=Acquire::(https?::Proxy|ForceIPv)')
    if [[ -d /etc/apt/mirrors ]]; then options+=(--setup-hook 'copy-in /etc/apt/mirrors /etc/apt'); fi
    nsenter --net=/proc/1/ns/net unshare --mount --mount-proc env TMPDIR="$changes/disk" mmdebstrap --mode root --variant apt \
        --include "$image_packages" --dpkgopt force-unsafe-io --skip cleanup/apt/lists "${options[@]}" "$suite" "$root" "$changes/disk/sources.list" >&2
    printf '%s\n' '127.0.0.1 localhost' "127.0.1.1 $(uname -n)" '::1 localhost ip6-localhost ip6-loopback' >"$root/etc/hosts"
}

# lend DIRECTORY NUMBER: shows it below /run in the copy, where rebuild/loans.bash takes it. Its owner may swap it for a link at any
# time, so root enters it, checks where it is, and then uses no path. A change of owner in the copy must not copy the files into the room.
lend() (
    local layer=$changes/disk/layer-$2 place=$root/run/caxton-rehearsal/lent/$2
    mkdir -p "$layer"/{upper,work} "$place"
    cd -- "$1" || exit
    [[ $(env pwd -P) == "$1" ]] || { echo "$1 was replaced by a link" >&2 && exit 1; }
    tar -c --acls --numeric-owner --no-recursion . | tar -xp --acls --numeric-owner -C "$layer/upper"
    mount -t overlay -o "lowerdir=.,upperdir=$layer/upper,workdir=$layer/work,redirect_dir=on,index=off,metacopy=on,nodev" lent "$place"
)

make_bare_root() {
    local number path
    make_room
    bootstrap_system
    mount -t tmpfs -o mode=755 run "$root/run"
    for path in /etc/caxton /var/lib/caxton-settings; do mount --mkdir -t tmpfs -o mode=755 keys "$root$path"; done
    while IFS= read -r number && IFS= read -r path; do
        lend "$path" "$number"
    done < <(jq -r '.lent | to_entries[] | .key, .value.source' "$scratch/room.json")
    while IFS= read -r path; do mount --mkdir --bind -o ro "$path" "$root$path"; done < <(jq -r '.storages[]' "$scratch/room.json")
}
