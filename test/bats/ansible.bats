#!/usr/bin/env bats
# The decisions of share/ansible that need no hosts: what the plan removes or refuses, and which package is trusted.

load common

roles=$CX_ROOT/share/ansible/roles

# plan HOSTS [NAMED]: HOSTS is a jq object of the inventory's hosts, each `ca`, `node(ID)`, `blank` or null for one that does not answer.
# The cluster has the nodes a, b, c and by-hand.
plan() {
    jq -n 'def blank: {is_node: false, has_ca: false, authorities: [], node_id: "", cluster: "", ca_url: "", advertise_addr: "", config: ""};
        def node($id): blank + {is_node: true, authorities: ["one"], node_id: $id, cluster: "prod"};
        def ca: node("a") + {has_ca: true, members: {a: "alive", b: "alive", c: "alive", "by-hand": "alive"}};'"$1" |
        PYTHONPATH=$roles/cx_common/filter_plugins /usr/bin/python3 -B -c 'import cx_plan, json, sys
hosts = json.load(sys.stdin)
hostvars = {name: {"cx_host": host} if host else {} for name, host in hosts.items()}
print(json.dumps(cx_plan.plan(hostvars, list(hosts), [], first_host=list(hosts)[0], cluster="prod", named=sys.argv[1], is_limited=False)))' "${2-}"
}

@test "ansible: a node that the inventory lacks stays, alive or dead, unless it is named" {
    local state
    for state in alive suspect failed; do
        run -0 plan '{b: node("b"), a: (ca | .members.c = "'$state'")}'
        assert_json '[.remove, .size, any(.remarks[]; endswith("-e cx_remove=c"))]' '[[],4,true]'
    done
    run -0 plan '{b: node("b"), a: ca}' c
    assert_json '[.ca_host, .remove, .size]' '["a",["c"],3]'
    run -0 plan '{a: ca}' b,c,by-hand
    assert_json .remove '["b","by-hand","c"]'
}

@test "ansible: a host that is renamed in the inventory stays its node" {
    run -0 plan '{x: ca, y: node("b"), z: node("c"), new: blank}'
    assert_json '[.remove, .join, .node_ids.z]' '[[],["new"],"c"]'
}

@test "ansible: a role warns of each variable that it ignores, and of no other" {
    need ansible-playbook
    cd "$BATS_TEST_TMPDIR"
    printf '%s\n' '[cx]' "a ansible_connection=local ansible_python_interpreter=/usr/bin/python3 cx_root=$PWD" >inventory
    echo '[{hosts: cx, gather_facts: false, roles: [cx_common]}]' >play.yml

    run -0 --separate-stderr env ANSIBLE_ROLES_PATH="$roles" PYTHONDONTWRITEBYTECODE=1 timeout 300 ansible-playbook -i inventory play.yml \
        -e 'cx_owner=ann cx_ca_dir=/ca cx_backup_keys_dir=/keys cx_clustre=x cx_start_command=true' \
        -e 'cx_node_id=b cx_data_dir=/data cx_install_unsigned=true cx_upgrade_to=1.0.0' </dev/null

    assert_equal "$(grep -oP 'WARNING.*\K\bcx_\w+(?= is ignored)' <<<"$stderr" | xargs)" "cx_backup_keys_dir cx_ca_dir cx_clustre cx_owner cx_start_command"
}

@test "ansible: a command of the roles has no terminal to ask on, also if the play has one" {
    need ansible-playbook script
    cd "$BATS_TEST_TMPDIR"
    echo '{"ANSIBLE_MODULE_ARGS": {"argv": ["bash", "-c", "[[ ! -t 0 ]] && ! (: </dev/tty)"], "config": "none"}}' >task.json

    run -0 script -qec ": </dev/tty && /usr/bin/python3 -B $roles/cx_common/library/cx_command.py task.json" /dev/null </dev/null
}

@test "ansible: an inventory that does not fit the cluster stops the play" {
    local hosts
    for hosts in '{new: blank, b: node("b")}' '{new: blank, a: null}' '{a: ca, b: node("b"), c: node("b")}' \
        '{a: ca, b: node("b"), c: blank}' '{a: ca, b: node("b"), x: (ca + {node_id: "x"})}' '{a: (ca + {cluster: "test"}), b: node("b")}' \
        '{a: ca, b: node("b"), x: (node("x") + {authorities: ["two"]})}'; do
        run -0 plan "$hosts"
        assert_json 'keys' '["error"]' || fail "$hosts"
    done
}

@test "ansible: a package needs no signature, unless it has one or the user wants one" {
    need minisign
    local check=$roles/cx_install/files/check-package package=$BATS_TEST_TMPDIR/cx.deb
    cd "$BATS_TEST_TMPDIR"
    echo package >cx.deb
    minisign -G -W -s key -p key.pub
    run -0 "$check" "$package" "" false
    run -77 "$check" "$package" key.pub true

    sha256sum cx.deb >SHA256SUMS
    minisign -S -s key -m SHA256SUMS
    run -0 "$check" "$package" key.pub true
    run -77 "$check" "$package" "" false
    run -0 "$check" "$package" "" false true
    echo changed >cx.deb
    run -77 "$check" "$package" key.pub false true
    run -77 "$check" "$package" key.pub false

    minisign -S -s key -m cx.deb
    run -0 "$check" "$package" key.pub true
    echo again >cx.deb
    run -77 "$check" "$package" key.pub false
}
