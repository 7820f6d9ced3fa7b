#!/usr/bin/env bats
# The Makefile, on a library of two small files: warnings, other compilers, and the flags of other systems.

load common

setup() {
    unset CFLAGS
    cd "$BATS_TEST_TMPDIR" || return
    cp "$CX_ROOT/Makefile" .
    mkdir -p lib/base
    echo 'int clean(void) { return 1; }' >lib/base/clean.c
    echo 'int untidy(int unused) { return 1; }' >lib/base/untidy.c
}

# as_user ARGUMENT…: make, without what scripts/test sets.
as_user() {
    env -u WERROR -u MAKEFLAGS -u CC make "$@"
}

@test "make: a warning stops only WERROR=1, also after a build without it, and only that file is compiled again" {
    run -0 as_user
    assert_output --partial Wunused-parameter
    refute_output --partial Werror

    run -2 as_user -k WERROR=1
    assert_output --regexp 'Werror(=|,-W)unused-parameter'
    refute_output --partial clean.c
    run -2 as_user WERROR=1

    echo 'int untidy(int used) { return used; }' >lib/base/untidy.c
    run -0 as_user WERROR=1
    run -0 as_user
    refute_output --partial .c
    run -0 as_user WERROR=1
    refute_output --partial .c
}

@test "make: an error stops every build, and another compiler compiles everything again" {
    need clang
    as_user -s
    run -0 as_user CC=clang
    assert_line --regexp '^clang .*clean\.c'
    echo 'no C' >lib/base/untidy.c
    run -2 as_user CC=clang
    assert_output --regexp 'untidy.c:1:1: error'
}

@test "make: _FORTIFY_SOURCE may come from the compiler, as on Ubuntu, or from the user" {
    printf '%s\n' '#include <string.h>' '_Static_assert(_FORTIFY_SOURCE == LEVEL, "level");' >lib/base/untidy.c
    run -0 as_user -s WERROR=1 CC='gcc -D_FORTIFY_SOURCE=3' CPPFLAGS=-DLEVEL=2
    run -0 as_user -s WERROR=1 CC=gcc CPPFLAGS='-D_FORTIFY_SOURCE=3 -DLEVEL=3'
}

@test "make: the usual build has Debian's flags with all hardening, and the user's CFLAGS take their place" {
    local flag
    need dpkg-buildflags
    mkdir -p tools/one
    echo 'int main(void) { return 0; }' >tools/one/main.c
    export DEB_CFLAGS_APPEND=-DFROM_DEBIAN DEB_LDFLAGS_APPEND=-Wl,-O1
    rm lib/base/untidy.c
    run -0 as_user WERROR=1
    for flag in $(DEB_BUILD_MAINT_OPTIONS='hardening=+all optimize=-lto' dpkg-buildflags | sed -nE 's/^(C|CPP|LD)FLAGS=//p'); do
        assert_output --partial " $flag "
    done
    run -0 as_user -B CFLAGS=-O1
    refute_output --partial FROM_DEBIAN
}
