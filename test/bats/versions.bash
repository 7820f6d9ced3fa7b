# versions: two versions of cx for the nodes of a local cluster, without a compiler: `load versions` after common.
# shellcheck shell=bash

# make_versions: sets OLD, the version of the build, and NEW, the next one. Their programs are in $VERSIONS/VERSION.
# $SWITCH is the --upgrade-command that starts them.
make_versions() {
    export OLD NEW VERSIONS=$BATS_FILE_TMPDIR/versions
    # shellcheck disable=SC2016,SC2089,SC2090 # a script for bash
    export SWITCH='ln -sfn "$VERSIONS/$CX_TO_VERSION" "$CX_CLUSTER_DIR/$CX_NODE/bin" && local-cluster restart "$CX_NODE"'
    OLD=$(cx-node --version | cut -d' ' -f2)
    NEW=${OLD%.*}.$((${OLD##*.} + 1))
    ((${#OLD} == ${#NEW})) || fail "$NEW does not have the length of $OLD"
    mkdir -p "$VERSIONS/$NEW"
    ln -s "$CX_ROOT/share" "$VERSIONS"
    ln -s "$CX_BUILD" "$VERSIONS/$OLD"
    cp "$CX_BUILD"/cx-* "$VERSIONS/$NEW"
    perl -0777 -pi -e 's/\Q$ENV{OLD}\E\0/$ENV{NEW}\0/g' "$VERSIONS/$NEW"/cx-*
}
