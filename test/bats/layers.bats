#!/usr/bin/env bats
# scripts/layers, on a tree of a few small files.

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    install -D "$CX_ROOT/scripts/layers" scripts/layers
    add_source lib/base/user.c 'int become(void) { return setuid(1) + (int)syscall(SYS_setgroups, 0, 0); }'
    add_source tools/starter/main.c 'int become(void); int main(void) { return become() + setresuid(1, 1, 1); }'
    add_source tools/other/main.c 'int become(void); int main(void) { return become() + (int)getuid(); } /* not setuid(1) */'
    add_source tools/restore/swap.c 'int swap(void) { return 0; }'
}

# add_source FILE TEXT…: writes the lines, and compiles them.
add_source() {
    mkdir -p "${1%/*}" "build/${1%/*}"
    { printf '#include <%s.h>\n' grp sys/fsuid sys/syscall unistd && printf '%s\n' "${@:2}"; } >"$1"
    gcc -D_GNU_SOURCE -c -o "build/${1%.c}.o" "$1"
}

layers() {
    CX_BUILD=build scripts/layers
}

@test "layers: only lib/base/user.c and cx-starter may change the user" {
    local calls=(set{,e,re,res,fs}{u,g}id setgroups initgroups) call
    run -0 layers

    add_source tools/other/copy.c "void *calls[] = {$(printf '(void *)%s, ' "${calls[@]}")};"
    run -1 layers
    for call in "${calls[@]}"; do
        assert_line --partial "tools/other/copy.c: must not use $call:"
    done
}

@test "layers: a change of the user is found behind a macro, by its number, and in a file of the same name" {
    add_source tools/other/user.c '#define CALL(id) set##id' 'int hidden(void) { return CALL(uid)(1); }'
    run -1 layers
    assert_line --partial "tools/other/user.c: must not use setuid:"

    add_source tools/other/user.c 'long direct(void) { return syscall(SYS_setresuid, 1, 1, 1); }'
    echo '#define NUMBER __NR_setgroups32' >lib/base/numbers.h
    run -1 layers
    assert_line --partial "tools/other/user.c:5: must not use SYS_setresuid:"
    assert_line --partial "lib/base/numbers.h:1: must not use __NR_setgroups32:"
}

@test "layers: only lib/base/local.c and cx-starter may make a Unix socket, other than a pair" {
    local header='#include <sys/socket.h>' words=({A,P}F_{UNIX,LOCAL,FILE} sockaddr_un sys/un.h) word
    add_source lib/base/local.c "$header" 'int open_local(void) { return socket(AF_UNIX, SOCK_STREAM, 0); }'
    add_source tools/starter/own.c "$header" 'int open_local(void); int own(void) { return open_local() + socket(AF_UNIX, SOCK_STREAM, 0); }'
    add_source tools/other/pair.c "$header" 'int open_local(void); int pair(int *ends) { return open_local() + socketpair(AF_UNIX, SOCK_STREAM, 0, ends); }'
    add_source tools/other/net.c "$header" 'int net(void) { return socket(AF_INET, SOCK_STREAM, 0); }'
    run -0 layers

    echo "#define WORDS ${words[*]}" >tools/other/words.h
    add_source tools/other/local.c "$header" 'int hidden(void) { return socket(1, SOCK_STREAM, 0); }'
    run -1 layers
    assert_line --partial "tools/other/local.c: must not use socket:"
    for word in "${words[@]}"; do
        assert_line --partial "tools/other/words.h:1: must not use $word:"
    done
}

@test "layers: the files of cx-restore must not call each other in a circle" {
    add_source tools/restore/run.c 'int swap(void); int run(void) { return swap(); }'
    run -0 layers

    add_source tools/restore/swap.c 'int run(void); int swap(void) { return run(); }'
    run -1 layers
    assert_output --partial tools/restore/swap.c
}
