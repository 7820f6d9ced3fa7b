#!/usr/bin/env bats
# The tools and the unit tests compile without a warning from clang, in a Debian of its own: scripts/test clang. What is built is
# kept, so a second run compiles only what has changed. `make release` has gcc of both Debians, for both CPUs.

load ../bats/common

@test "clang of Debian 13 has no warning" {
    local folder=build-trixie-clang sources
    need_right mount
    cd "$CX_ROOT"
    sources=(test/unit/*.c)
    sources=("${sources[@]/#/$folder/}")
    # shellcheck disable=SC2016 # expanded there. One call, so that no other run replaces the libraries in between.
    run -0 --separate-stderr scripts/in-debian trixie sh -c 'scripts/setup build compilers >&2 && make -s -k "$@" 2>&1' - \
        -j"$(nproc)" WERROR=1 CC=clang BUILD="$folder" all "${sources[@]/%.c/.o}"
    assert_output ""
    run -0 scripts/in-debian trixie "$folder/cx-node" --version
}
