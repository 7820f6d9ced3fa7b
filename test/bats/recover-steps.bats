#!/usr/bin/env bats
# The table of the steps of a recovery and a move, and the files that those steps share.
# shellcheck disable=SC2016 # scripts for another shell
# bats file_tags=default

load common

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    cp -rL "$CX_ROOT/libexec" .
}

# inside COMMAND <SCRIPT: the script has the functions of the copy of `recover` or `move`.
inside() {
    { sed '/^cx=/d; /caxton --library/d; /^main "/d' "libexec/$1" && cat; } >"libexec/inside"
    lib=$PWD/libexec/lib bash libexec/inside
}

@test "steps: one new row and its function are run by the recovery, the rehearsal and both halves of a move" {
    local run stand_ins='
        for name in "${function_of_step[@]}" accept_data_losses go_on_without_services list_saved_services stop_without_data report_refusals await_watcher end_silences; do
            source <(echo "$name() { :; }")
        done
        restore_quotas() { echo "quotas in $phase: ${step_titles[$step]}"; }
        record() { :; }
        CX_CONFIG=none recovering=$scratch/recovering lost=host rest_mode=back
        echo {} >"$recovering"'
    sed -i '/^restore_mounts /a restore_quotas host own - - restore the quotas' libexec/lib/recover/steps.bash
    for run in "recover act" "recover option[rehearse]=true; act" "move fetch_host fetch_files_of" "move take_data"; do
        run -0 inside "${run%% *}" <<<"$stand_ins; ${run#* }"
        assert_output "quotas in host: restore the quotas"
    done
}

@test "steps: every row has its function and condition, every group is run, and every entry has a row" {
    local command entries
    mapfile -t entries < <(grep -rhoP '^[^#]*\b(is_step_done|note_step_done|step_has_work) \K([a-z]+|"[a-z ]+")' libexec | tr -d '"')
    for command in recover move; do
        run -0 inside "$command" <<<'for name in "${function_of_step[@]}" "${condition_of_step[@]}"; do
            [[ $name == - ]] || has_function "$name" || echo "$name"
        done | sort | xargs'
        assert_output ""
    done
    run -0 inside move <<<'printf "%s\n" "${!steps_of_group[@]}" | sort'
    assert_output "$(grep -rhoP '^[^#]*\brun_steps \K[a-z_ ]+' libexec | xargs -n 1 | sort -u)"
    ((${#entries[@]} > 20))
    run -0 inside move <<<"for name in ${entries[*]@Q}; do check_step_entry \"\$name\"; done"
}

@test "steps: the new address comes before the firewall's trial, and a restart for it after the services" {
    run -0 inside recover <<'END'
        run_step() { echo "$2"; }
        needs_restart() { :; }
        option[new_address]=true rest_mode=back
        run_steps packages files services units | grep -E 'address|restore_(login|all)' | xargs
END
    assert_output "take_new_address restore_login restore_all_services restart_with_new_address"
}

@test "steps: a drained service is resumed before its sites are asked, which would wait for it in vain" {
    local run stand_ins='
        for name in look_for_finish plan_move choose_last_backups look_at_backups confirm_move lock_host begin_run take_data rebuild_host \
            finish_host list_awaited; do
            source <(echo "$name() { :; }")
        done
        is_recovered() { false; }
        run_step() { echo "$2" && if [[ $2 == check_services ]]; then exit; fi; }
        CX_CONFIG=none recovering=$scratch/recovering lost=host rest_mode=back
        echo {} | tee "$recovering" >"$scratch/recovery.json"'
    for run in "recover act" "move finish_move"; do
        run -0 inside "${run%% *}" <<<"$stand_ins; ${run#* }"
        assert_equal "${lines[*]: -2}" "resume_services check_services"
    done
}

@test "steps: a move keeps what it has prepared, until the facts of that step change" {
    echo '{"done": ["consent", "accounts", "packages", "all packages", "firewall", "images", "choices", "files below /"]}' >preparation
    echo '{"images": [1], "inventory": {"masked": 1}}' >host.json
    run -0 inside move <<'END'
        preparation=preparation recovering=$PWD/recovering kept=$PWD facts=facts
        note_earlier_keys() { :; }
        read_preparation >"$recovering"
        jq -c .done "$recovering"
        jq '.images = [2] | .inventory.debconf = 1' host.json >facts
        reopen_changed_steps
        jq -c .done "$recovering"
END
    assert_line -n 0 '["consent","packages","all packages","images","choices"]'
    assert_line -n 1 '["consent","packages","choices"]'
}

@test "scratch: work beside shares the listed files and no others, and hands over the reason of its failure" {
    run -0 inside move <<'END'
        work() {
            cat "$scratch/services.json"
            [[ ! -e $scratch/unlisted ]]
            for name in unlisted needs-shop restore.json reason; do echo theirs >"$scratch/$name"; done
            echo theirs >>"$scratch/missing"
        }
        for name in services.json unlisted restore.json reason missing; do echo ours >"$scratch/$name"; done
        start_beside shop work
        await_beside
        (cd "$scratch" && grep . unlisted needs-shop restore.json reason missing | xargs)
        trap 'echo "$? $(<"$scratch/reason")"; rm -r "$scratch"; exit 0' EXIT
        start_beside failing fail_step "no room"
        await_beside
END
    assert_line -n 0 ours
    assert_line -n 1 "unlisted:ours needs-shop:theirs restore.json:theirs reason:ours missing:ours missing:theirs"
    assert_line "1 no room"
}

# list_scratch_names: prints each use of a name below $scratch, and the function that has it. A variable part of a name becomes `*`.
list_scratch_names() {
    awk '/^[a-z_]+\(\) / { function_name = $1 }
        !/^ *#/ {
            for (line = $0; match(line, /\$scratch"?\/([-a-z_.*]|\$[a-z0-9]+|\?\*|\{[^}]*\})+/); line = substr(line, RSTART + RLENGTH)) {
                name = substr(line, RSTART, RLENGTH)
                sub(/^[^\/]*\//, "", name)
                gsub(/\$[a-z0-9]+|\?\*/, "*", name)
                count = split(name, parts, /[{,}]/)
                if (count == 1) print name, function_name
                for (i = 2; i < count; i++) print parts[1] parts[i] parts[count], function_name
            }
        }' libexec/{recover,move} libexec/lib/{recover,rebuild,move}/*.bash
}

# list_unlisted_names: prints those that several functions use, or that stand only once, as a misspelt one does.
list_unlisted_names() {
    inside move <<<'printf "%s\n" "${scratch_appended[@]}" "${scratch_shared[@]}" "${scratch_returned[@]}" "${scratch_own[@]}"' >listed
    list_scratch_names | sort | uniq -c | awk '$1 == 1 || seen[$2]++ { print $2 }' | sort -u | grep -vFx -f listed -e '*' | xargs
}

@test "scratch: a file that several functions use is listed, so a misspelt one is found" {
    assert_equal "$(list_unlisted_names)" ""
    sed -i '0,/awaits-disk/s//awaits-disc/' libexec/lib/rebuild/host.bash
    assert_equal "$(list_unlisted_names)" awaits-disc
}

@test "search_path: only a recovery of the data alone refuses it to a dump" {
    local steps='
        release_service() { :; }
        cx-restore() { printenv CX_DISTRUSTS_DUMPS; }
        restore_service_streams db
        cat "$scratch/restore.json"'
    run -0 inside recover <<<"$steps"
    assert_output ""
    run -0 inside recover <<<"parse_options --data-only; $steps"
    assert_output 1
}

@test "steps: a dry run plans to fetch images only if the lost host had some" {
    run -0 inside recover <<'END'
        parse_options --dry-run
        is_step_done() { false; }
        facts=facts
        for images in '[]' '[{}]'; do echo "{\"images\": $images}" >facts && fetch_images && echo "$outcome"; done
END
    assert_output $'skipped\nplanned'
}

@test "question: it names a lone server, however many addresses that has had" {
    run -0 inside recover <<'END'
        parse_options --quiet --node-id shop
        known_addresses() { echo '["192.0.2.1:8080", "192.0.2.2:8080"]'; }
        refuse_unseen_members() { :; }
        confirm_rest() { echo "$1"; }
        lost=cluster CX_CONFIG=$PWD/config.yaml
        echo '{"hosts": []}' | tee "$scratch/survey.json" >"$scratch/present.json"
        for others in '[]' '["mail"]'; do echo "{\"others\": $others}" >"$scratch/recovery.json" && confirm_recovery; done
END
    assert_output $'Is shop really lost?\nAre all hosts of the cluster really lost?'
}

@test "question: a terminal shows the wait for a slow storage, and the backups are measured side by side" {
    need script
    inside recover <<'END'
        [[ -t 1 ]] || exit 0 # this call only writes the script
        parse_options
        recovering=recovering
        echo '{"backups": [{}, {"name": "shop"}]}' >recovering
        measure_backup() {
            touch "begun-$1" && poll 30 test -e begun- -a -e begun-shop && poll 30 grep -q "measure what" screen &&
                echo '{"bytes": 10}' >"$scratch/measured-$1"
        }
        check_room
        echo "needs $needed_bytes"
END
    lib=$PWD/libexec/lib script -qec "bash libexec/inside" /dev/null </dev/null >screen
    grep "needs 20" screen
}

@test "end: the silence of a recovery or a move lasts until the watcher has seen the node again" {
    local run stand_ins
    stand_ins=$(
        cat <<'END'
        cx-health() {
            echo >>rounds
            jq -n --argjson round "$(wc -l <rounds)" '{alerts: [{subject: "node-1", severity: "critical", state: "silenced"}
                | select($round < 3), .subject = "node-2", .severity = "warning"]}'
        }
        for name in run_steps prepare_host rebuild_host finish_host list_passed_site_checks; do source <(echo "$name() { :; }"); done
        is_held() { false; }
        end_silences() { wc -l <rounds; }
        option[node_id]=node-1 lost=host
        : >rounds
END
    )
    for run in "recover act" "move end_silence"; do
        run -0 inside "${run%% *}" <<<"$stand_ins; ${run#* }"
        assert_output 3
    done
}

@test "end: a recovery at another address silences the sites that work, so that DNS can follow" {
    local address
    for address in "" 192.0.2.1; do
        run -0 inside recover <<END
            for name in run_steps prepare_host rebuild_host finish_host await_watcher end_silences add_note is_held; do source <(echo "\$name() { :; }"); done
            echo {} >"\$scratch/verdicts.json"
            list_passed_site_checks() { echo websites.shop; }
            list_old_addresses() { echo $address; }
            add_silence() { cat; }
            lost=host
            act
END
        assert_output "${address:+websites.shop}"
    done
}

@test "result: it names the silence of a move, and not that of the recovery itself" {
    run -0 inside recover <<'END'
        cx-health() {
            jq -n '{id: "a1", name: "*", subject: "websites.shop", kind: "procedure", ends_at: "2027-01-05T05:42:00Z"}
                | {silences: [.reason = ("move", "recover-1")]}'
        }
        add_silences <<<'{"notes": []}'
END
    assert_json '.notes | map(test("websites.shop until 2027-01-05 05:42 UTC.*unsilence .a1"))' '[true]'
}

@test "kit: the refusal of a passphrase file that others can read names the chmod" {
    install -m 0644 /dev/stdin passphrase <<<'correct horse'
    touch kit
    CX_CONFIG=$PWD/config.yaml run -77 --separate-stderr recover --kit kit --passphrase-file passphrase --dry-run
    assert_regex "$stderr" 'chmod 600 passphrase'
}
