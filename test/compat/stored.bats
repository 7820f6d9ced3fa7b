#!/usr/bin/env bats
# What an earlier release has stored opens, whole: today's programs answer the questions of questions.bash as its own did.
# bats file_tags=default

load compat
load questions

setup_file() {
    need faketime sqlite3 curl
    export BATS_NO_PARALLELIZE_WITHIN_FILE=true # they would only wait for the addresses of a release
}

# answer TOPIC: in a process of its own, which has the clock of the recording.
answer() (
    exec 3>&- # not around the call: bats reports a failure there
    trap end_scene EXIT
    unpack_scene
    "ask_$1"
)

# assert_same_answers TOPIC: for every release that has something of that topic.
assert_same_answers() {
    local file
    # shellcheck disable=SC2153 # compat.bash sets it
    for file in "$RELEASES"/*/answers/"$1".txt; do
        RELEASE=${file%/answers/*}
        SCENE=$BATS_TEST_TMPDIR/${RELEASE##*/}
        answer "$1" >"$SCENE.answers"
        assert_kept "$file" "$SCENE.answers"
    done
}

# bats test_tags=ci
@test "stored: configurations, and every key of policies and descriptions, mean the same" {
    assert_same_answers samples
}

@test "stored: a CA is read before anything has written to it, with its tokens, revocations and audit log" {
    assert_same_answers ca
}

# bats test_tags=ci
@test "stored: the data of a stopped node is sound, and its audit log, journals, bundle and recovery kit open" {
    assert_same_answers stopped_node
}

@test "stored: backups are listed, verified and restored, and the next backup and prune continue them" {
    assert_same_answers backups
}

# bats test_tags=ci
@test "stored: a cluster comes back with its members, agents, messages, leases and alerts, and a token and a procedure go on" {
    assert_same_answers cluster
}

# bats test_tags=ci
@test "stored: the messages in PostgreSQL are there, and their queue goes on" {
    assert_same_answers store
}
