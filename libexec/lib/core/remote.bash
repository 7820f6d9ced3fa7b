# core/remote.bash: runs commands on the hosts of other nodes; sourced by ../procedure.bash.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

remote_count=0 # for the names of output files
hosts_at_once=16

# address_of NODE: prints the address of the node's host: from host_of, or from the list of members.
address_of() {
    local address
    if [[ -n ${host_of[$1]-} ]]; then
        echo "${host_of[$1]}"
        return 0
    fi
    address=$(tool list_members | jq -r --arg node "$1" \
        '.members[] | select(.node_id == $node) | .addr // "none"') || return
    [[ -n $address ]] || fail_step "no member has the name $1"
    [[ $address != none ]] || fail_step "$1 announces an invalid address: caxton cluster members"
    address=${address%:*}
    address=${address#[}
    echo "${address%]}"
}

# service_nodes SERVICE: prints the nodes that may have it, one a line: all but those that the settings rule out.
service_nodes() {
    local others
    others=$(cx-health services "$1" --all --json 2>/dev/null | jq -c '.other_nodes // []') || true # no answer rules out none
    cluster_nodes | jq -Rr --argjson others "${others:-[]}" 'select(IN($others[]) | not)'
}

# on_node NODE COMMAND…: runs a command on the host of a node, and prints its stdout.
#
# It uses `$CX_REMOTE NODE -- COMMAND…`, if CX_REMOTE is set; else a signed order, if the host takes one and CX_SSH is not set.
# Otherwise the command runs directly for the node of this host, and another host is reached by ssh ($CX_SSH: ssh with other
# options), once it has proved that it is the host of NODE. The command gets the file $remote_stdin as stdin. It is stopped
# after $CX_REMOTE_TIMEOUT seconds (60). Its output is saved in the run's folder.
#
# The other host chooses what is printed. So the output of a tool with --json and of `caxton service` is printed
# only if it has the types of its schema. Pass numbers from other output through `integer`.
# Exit status: that of the command; 65: NODE is no valid name; 69: the host can't be reached; 75: the time is over; 76: the
# output has other types.
on_node() {
    local schema
    choose_schema "${@:2}"
    reach_and_check "$@"
}

# at_once DIRECTORY NODES FUNCTION [ARGUMENT…]: calls `FUNCTION NODE ARGUMENT…` for several hosts at the same time, and waits
# for all. NODES are separated by blanks or newlines. FUNCTION, such as on_node, must have a deadline. DIRECTORY is made anew,
# and gets these files for each call: NODE (its stdout), NODE.err, NODE.status, and NODE.reason (why it has failed).
at_once() {
    local name wanted names=() pids=() i status
    read -rd '' -a wanted <<<"$2" || true # it ends with its input
    for name in "${wanted[@]}"; do
        if is_id "$name" && [[ " ${names[*]} " != *" $name "* ]]; then names+=("$name"); fi
    done
    rm -rf "$1" "${names[@]/#/"$scratch/look-"}" && mkdir -p "$1" "${names[@]/#/"$scratch/look-"}" || return
    for i in "${!names[@]}"; do
        if ((i >= hosts_at_once)); then wait "${pids[i - hosts_at_once]}" || true; fi
        : >"$scratch/look-${names[i]}/reason" || return
        scratch=$scratch/look-${names[i]} "$3" "${names[i]}" "${@:4}" >"$1/${names[i]}" 2>"$1/${names[i]}.err" 7>&- 8>&- &
        pids+=($!)
    done
    for i in "${!names[@]}"; do
        status=0
        wait "${pids[i]}" || status=$?
        echo "$status" >"$1/${names[i]}.status"
        print_file "$scratch/look-${names[i]}/reason" >"$1/${names[i]}.reason" || return
    done
}

# reach_and_check NODE COMMAND…: on_node with the schema that the caller has chosen.
reach_and_check() {
    local held=$scratch/held-$BASHPID status=0 verdict=0 reason
    if ((${#schema[@]} == 0)); then
        reach_node "$@"
        return $? # in a trap, a bare return has the status from before the trap
    fi
    reach_node "$@" >"$held" || status=$?
    [[ ! -s $held ]] || cx-config answer -- "${schema[@]}" <"$held" 2>"$held.err" || verdict=$?
    # 66: no schema has that name.
    if [[ $verdict == @(0|66) ]]; then
        print_file "$held"
    elif ((status <= 1)); then
        note_reason "$held.err" "$verdict" cx-config
        status=76
        reason="$1: ${schema[0]}: $(<"$scratch/reason")"
        echo "$reason" >"$scratch/reason"
        complain "$reason"
    fi
    return "$status"
}

# choose_schema COMMAND…: sets schema to the words that `cx-config answer` needs for the output; to none if that is no JSON.
choose_schema() {
    local IFS=' '
    schema=()
    # After `--` stands another program, whose output the tool passes on.
    if [[ " $* " == *\ @(--|-h|--help|--table|--raw|--pem|--format|--format=*)\ * ]]; then
        return 0
    elif [[ ${1##*/} == cx-* && " $* " == *" --json "* ]]; then
        schema=("${1##*/}" "${@:2:2}")
    elif [[ "${1##*/} ${2-}" == "caxton service" && ${3-} != discover ]]; then
        schema=(service-step)
    fi
}

# has_refused_login NODE: true if on_node could send no signed order to NODE, and ssh has refused the login.
has_refused_login() {
    [[ -e ${scratch%/look-*}/no-login-$1 ]]
}

# reach_node NODE COMMAND…: on_node without the check.
reach_node() {
    local target=$1 command=() address output_path status=0 ssh=() no_order="" is_here=false first_contact=""
    local no_login=${scratch%/look-*}/no-login-$1 # looks that run at the same time have a scratch directory each
    shift
    is_id "$target" || {
        printf 'no node has the name %q\n' "$target" | tee "$scratch/reason" >&2
        return 65
    }
    [[ -n ${CX_REMOTE-}${host_of[$target]-} || $target != "$(local_node)" ]] || is_here=true
    say_more "running $1 on the host of $target"
    choose_output_path "$target" "${1##*/}"
    if [[ -z ${CX_REMOTE-}${CX_SSH-}${host_of[$target]-} ]] && ! { $is_here && ((EUID == 0)); }; then
        if $node_stays_down; then
            no_order="the node, which carries orders, has to stay stopped"
        else
            order_command "$@" || return
            if [[ -n $no_order ]] && outlast_restart "$target"; then
                no_order=""
                order_command "$@" || return
            fi
            [[ -n $no_order ]] || return 0
        fi
    fi
    if [[ -n ${CX_REMOTE-} ]]; then
        read -ra command <<<"$CX_REMOTE"
        command+=("$target" -- "$@")
    elif $is_here; then
        command=("$@")
    elif [[ -n $no_order && -e $no_login ]]; then
        echo "$target: no signed order is possible: $no_order; and by ssh: $(<"$no_login")" | tee "$scratch/reason" >&2
        return 69
    elif address=$(address_of "$target"); then
        read -ra ssh <<<"${CX_SSH:-ssh -o BatchMode=yes -o ConnectTimeout=10}"
        command=("${ssh[@]}")
        # ssh checks a host that the operator has named by that name. An address from gossip proves nothing, so there ssh
        # looks for the host key under the name of the node.
        [[ -n ${host_of[$target]-} ]] || command+=(-o "HostKeyAlias=$target" -o StrictHostKeyChecking=yes)
        command+=("$address" "$(printf '%q ' "$@")")
    else
        return 69
    fi
    run_remote_command || status=$?
    # ssh refuses an unknown host before it reads stdin, so the command can simply run again.
    if ((status == 255)) && grep -qs "host key is known for .* strict checking" "$output_path.err" && learn_host_key "$target" "$address"; then
        status=0
        run_remote_command || status=$?
    fi
    print_file "$output_path.out"
    ((status == 0)) || explain_remote "$target" "$output_path.err" "${1##*/}"
    return "$status"
}

# order_command COMMAND…: the part of on_node that sends a signed order. If none could be sent, it succeeds, has not read
# stdin, and sets no_order to the reason. Once an order was sent, the command must not be tried in another way.
order_command() {
    local unsent=$scratch/unsent-$BASHPID run=${run_id:-${CX_RUN_ID-}} options=() reason
    ! is_id "$run" || options=(--run "$run")
    with_remote_stdin send_order --timeout "${CX_REMOTE_TIMEOUT:-60}s" --unsent-file "$unsent" "${options[@]}" "$target" -- "$@" || status=$?
    ((status != 0)) || return 0
    note_reason "$output_path.err" "$status" "${1##*/}"
    reason=$(<"$scratch/reason")
    reason=${reason#"$target: "}
    if [[ -e $unsent ]]; then
        rm -f "$unsent"
        : >"$scratch/reason"
        no_order=$reason
        status=0
        return 0
    fi
    echo "$target: $reason" >"$scratch/reason"
    complain "$target: $reason"
    return "$status"
}

# send_order ARGUMENT…: not deadlined, because cx-config keeps the time limit itself, and then learns how the command has ended.
send_order() {
    setpriv --pdeathsig KILL cx-config step "$@" 2>"$output_path.err" 7>&- 8>&- | tee "$output_path.out" 7>&- 8>&-
}

run_remote_command() {
    with_remote_stdin deadlined "${CX_REMOTE_TIMEOUT:-60}" "${command[@]}" >"$output_path.out" 2>"$output_path.err"
}

with_remote_stdin() {
    if [[ $remote_stdin == /dev/stdin ]]; then # a socket can't be opened by its path
        "$@"
    else
        "$@" <"${remote_stdin:-/dev/null}"
    fi
}

# on_node_in NODE KEY PROGRAM…: runs a program on the host of a node, in the folder that the configuration there has under
# KEY (cert_dir, log_dir), as the owner of that folder.
on_node_in() {
    local folder_command schema
    build_command_in "${@:2}"
    choose_schema "${@:3}"
    reach_and_check "$1" "${folder_command[@]}"
}

# build_command_in KEY PROGRAM…: sets folder_command, which on_node_in runs.
build_command_in() {
    # shellcheck disable=SC2016 # expanded on the host
    folder_command=(bash -c "$(<"$lib/../common.sh")
$(<"$lib/core/owner.bash")"'
        set -euo pipefail
        folder=$(cx-config get "$1" --raw)
        as_owner "$folder" bash -c "cd -- \"\$0\" && exec \"\$@\"" "$folder" "${@:2}"' "$2" "$@")
}

# send_host_look: sets remote_stdin to the script host-look with the files that it needs, for `on_node NODE bash -s`.
send_host_look() {
    remote_stdin=$scratch/host-look
    cat "$lib/../common.sh" "$lib/core/owner.bash" "$lib/host-look" >"$remote_stdin"
}

# ---- is it the host of that node?

# learn_host_key NODE ADDRESS: checks a host at the first contact. The host must sign a random number with the key of NODE's
# certificate. Then its ssh host key is saved under the name of the node. Otherwise it fails, and the reason is in
# $output_path.err; first_contact becomes no_login or no_proof. The text that is matched here is that of ssh.
learn_host_key() {
    local number folder_command file problem="" proof=$scratch/first-$1
    number=$(od -An -N32 -tx1 /dev/urandom | tr -d ' \n')
    rm -rf "$proof"
    mkdir "$proof"
    # shellcheck disable=SC2016 # expanded on the host
    build_command_in cert_dir bash -c 'cat node.crt && openssl req -new -config /dev/null -key node.key -subj "/CN=$0"' "$number"
    # ssh uses the first one of repeated options, so ours win over those of $CX_SSH.
    deadlined 30 "${ssh[0]}" -o "HostKeyAlias=$1" -o StrictHostKeyChecking=accept-new -o "UserKnownHostsFile=$proof/known_hosts" \
        -o GlobalKnownHostsFile=/dev/null -o ForwardAgent=no "${ssh[@]:1}" "$2" "$(printf '%q ' "${folder_command[@]}")" \
        </dev/null 2>"$proof/errors" | head -c 65536 >"$proof/answer" || true
    if [[ ! -s $proof/answer ]] && grep -q 'Permission denied (' "$proof/errors"; then
        first_contact=no_login
        echo "ssh refused the login: $(tail -n 1 "$proof/errors" | tr -d '\r')" >>"$output_path.err"
        return 1
    fi
    check_host_identity "$1" "$number"
    if [[ -n $problem ]]; then
        first_contact=no_proof
        echo "the host at $2 has not shown that it is $1: $problem" >>"$output_path.err"
        return 1
    fi
    file=$("${ssh[@]}" -G "$2" 2>/dev/null | awk '$1 == "userknownhostsfile" {print $2}') || file=""
    file=${file:-$HOME/.ssh/known_hosts}
    file=${file/#\~/$HOME}
    (umask 077 && mkdir -p "${file%/*}" && cat "$proof/known_hosts" >>"$file") || return 1
    say "$1: the host at $2 has proved that it is $1; its ssh host key is now in $file"
}

# check_host_identity NODE NUMBER: checks the answer in $proof: a certificate that the CA gave to NODE, and a request with
# the name NUMBER, signed with the key of the certificate. Sets problem to what is wrong, or to nothing. The certificate may
# have expired.
check_host_identity() {
    local folder verdict
    if ! openssl x509 -in "$proof/answer" -out "$proof/crt" 2>/dev/null || ! openssl req -in "$proof/answer" -out "$proof/csr" 2>/dev/null; then
        problem=$(tail -n 1 "$proof/errors")
        problem=${problem:-it has no certificate}
        return
    fi
    folder=${CX_CERT_DIR:-$(cx-config get cert_dir --raw)}
    if [[ -z ${CX_CERT_DIR-} ]] && is_workstation; then
        for folder in "$(dirname "${CX_CONFIG:-$HOME/.config/caxton/config.yaml}")" "$HOME/.config/caxton" "$folder"; do
            [[ ! -e $folder/ca.crt ]] || break
        done
    fi
    verdict=$(cx-ca verify --ca-cert "$folder/ca.crt" --cert "$proof/crt" --json 2>"$proof/errors") || true
    if [[ -z $verdict ]]; then
        problem="its certificate can't be checked here: $(jq -r '.error.message' "$proof/errors" 2>/dev/null)"
        return
    fi
    problem=$(jq -r --arg node "$1" 'if .valid != true and .code != "cert_expired" then .reason // "its certificate is not valid"
        elif .kind != "node" or (.uri | endswith("/node/" + $node) | not) then "its certificate is that of \(.uri)"
        else "" end' <<<"$verdict")
    [[ -z $problem ]] || return 0
    # OpenSSL 3.0 gives its verdict on stderr, with exit status 0 also for a wrong signature; later versions use stdout.
    [[ $(openssl req -in "$proof/csr" -verify -noout 2>&1) == *"verify OK" &&
    $(openssl req -in "$proof/csr" -noout -subject -nameopt RFC2253 2>/dev/null) == "subject=CN=$2" &&
    $(openssl req -in "$proof/csr" -noout -pubkey) == "$(openssl x509 -in "$proof/crt" -noout -pubkey)" ]] ||
        problem="it does not have the key of its certificate"
}

# choose_output_path NODE NAME: sets output_path, where the output of a command is saved: .out and .err are added to it.
choose_output_path() {
    local prefix=$scratch/output-$1-
    if [[ -n $run_dir ]]; then
        prefix=$run_dir/output/$1/
        [[ -d $prefix ]] || mkdir -p "$prefix"
    fi
    # A resumed run has files already.
    while printf -v output_path '%s%03d-%s' "$prefix" "$remote_count" "$2" && [[ -e $output_path.out ]]; do
        remote_count=$((remote_count + 1))
    done
}

# explain_remote NODE FILE NAME: translates the exit status of ssh or timeout in $status into ours, and saves the reason of
# the failure. FILE: stderr of the command NAME.
explain_remote() {
    local by_ssh
    note_reason "$2" "$status" "$3"
    case $status in
        124 | 137)
            status=75
            echo "$1: $3 did not end within ${CX_REMOTE_TIMEOUT:-60} s" >"$scratch/reason"
            ;;
        255)
            status=69
            host_key_problem "$1" "$2" >"$scratch/reason"
            [[ -s $scratch/reason ]] || echo "$1: can't be reached: $(tail -n 1 "$2")" >"$scratch/reason"
            if [[ -n $no_order ]]; then
                by_ssh=$(tr -d '\r' <"$scratch/reason")
                by_ssh=${by_ssh#"$1: "}
                echo "$1: no signed order is possible: $no_order; and by ssh: $by_ssh" >"$scratch/reason"
                # A procedure that waits for a host asks often, and many refused logins would get this host banned.
                [[ $by_ssh != *"Permission denied ("* ]] || echo "$by_ssh" >"$no_login" # the text of ssh
            fi
            ;;
        *) echo "$1: $(<"$scratch/reason")$([[ $status != 77 || -z $no_order ]] || echo "; no signed order is possible: $no_order")" >"$scratch/reason.new" &&
            mv "$scratch/reason.new" "$scratch/reason" ;;
    esac
    complain "$(<"$scratch/reason")"
}

# host_key_problem NODE FILE: prints why ssh did not accept the host key, and what to do; nothing when FILE, the stderr of
# ssh, has another error.
host_key_problem() {
    grep -qs "Host key verification failed" "$2" || return 0
    if [[ -n ${host_of[$1]-} ]]; then
        echo "$1: ssh does not know the host key of $address, or the key has changed: run \`ssh $address\` to see and accept it"
    elif [[ $first_contact == no_login ]]; then
        echo "$1: $(tail -n 1 "$2") (if only root has an ssh key for that host, use sudo; see /usr/share/doc/cx/doc/reference/changes.md#set-up-ssh)"
    elif [[ $first_contact == no_proof ]]; then
        echo "$1: $(tail -n 1 "$2") (if you are sure that it is: \`ssh -o HostKeyAlias=$1 $address\` lets you accept its host key)"
    else
        echo "$1: the host at $address does not have the host key of $1: either another host has this address, or $1 was installed" \
            "again; in that case run \`ssh-keygen -R $1\`, and then this command again"
    fi
}

# deadlined SECONDS COMMAND…: runs a command, and stops it after SECONDS, and when we end or are killed. It does not get the
# descriptors of our locks, since it may start something that runs longer than we do.
deadlined() {
    set_deadline_command "$1"
    shift
    "${deadline_command[@]}" "$@" 7>&- 8>&-
}

# set_deadline_command SECONDS: sets deadline_command, the words to put before a command that is stopped after SECONDS. For a
# command in the background: `"${deadline_command[@]}" COMMAND… &` makes $! a process that passes signals on to the command.
set_deadline_command() {
    deadline_command=(setpriv --pdeathsig KILL timeout -k 5 "$1" setpriv --pdeathsig KILL env "--default-signal=INT,QUIT,PIPE")
}
