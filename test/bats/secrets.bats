#!/usr/bin/env bats
# Files with a secret, in the tools beside the alerts' actions: blanks and a byte order mark don't count.
# bats file_tags=ci

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    umask 077
    echo 'correct horse' >clean
    printf '\xef\xbb\xbf correct horse \r\n' >pasted
}

@test "the CA's passphrase is the same with blanks and a byte order mark around it" {
    cx-ca init --ca-dir ca --passphrase-file pasted >/dev/null

    cx-ca issue --ca-dir ca --passphrase-file clean --node-id node-1 --output one >/dev/null
    cx-ca issue --ca-dir ca --passphrase-file pasted --node-id node-2 --output two >/dev/null
}

# bats test_tags=long
@test "a key that was encrypted with the blanks of its passphrase still opens" {
    cx-ca init --ca-dir ca >/dev/null
    echo 'correct horse ' >blank
    openssl pkey -in ca/ca.key -aes-256-cbc -passout file:blank -out encrypted
    cat encrypted >ca/ca.key

    cx-ca issue --ca-dir ca --passphrase-file blank --node-id node-1 --output one >/dev/null
}
