#!/usr/bin/env bats
# The tools and the unit tests compile without a warning, each time in a Debian of its own. Runs only by name:
# scripts/test compilers. What is built is kept, so a second run compiles only what has changed.

load ../bats/common

setup() {
    need_right mount
}

# builds_clean DEBIAN COMPILER [FLAG]
builds_clean() {
    local folder=build-$1-$2${3-} sources
    cd "$CX_ROOT" || return
    sources=(test/unit/*.c)
    sources=("${sources[@]/#/$folder/}")
    # shellcheck disable=SC2016 # expanded there. One call, so that no other run replaces the libraries in between.
    run -0 --separate-stderr scripts/in-debian "$1" sh -c 'scripts/setup build compilers >&2 && make -s -k "$@" 2>&1' - \
        -j"$(nproc)" WERROR=1 CC="$2" ${3:+CPPFLAGS="$3"} BUILD="$folder" all "${sources[@]/%.c/.o}"
    assert_output ""
    run -0 scripts/in-debian "$1" "$folder/cx-node" --version
}

@test "compilers: gcc of Debian 12" {
    builds_clean bookworm gcc
}

@test "compilers: clang of Debian 12" {
    builds_clean bookworm clang
}

@test "compilers: gcc of Debian 13" {
    builds_clean trixie gcc
}

@test "compilers: clang of Debian 13" {
    builds_clean trixie clang
}

# The stage arm64 has gcc of Debian 13 with such a char.
@test "compilers: gcc of Debian 12, with an unsigned char" {
    builds_clean bookworm gcc -funsigned-char
}
