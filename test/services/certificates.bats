#!/usr/bin/env bats
# Certificates of services, and the steps that replace an authority: one host with its CA, without a node.
# bats file_tags=long

load ../bats/common

setup() {
    ((EUID == 0)) || skip "only root gives files to other users"
    cd "$BATS_TEST_TMPDIR" || return
    chmod o+x "$BATS_RUN_TMPDIR"
    mkdir -p etc/services bin
    url=https://$(free_loopback):8443
    export CX_CONFIG=$PWD/etc/config.yaml PATH=$PWD/bin:$PATH
    echo "{cluster: prod, node_id: one, cert_dir: $PWD/certs, ca_dir: $PWD/ca}" >"$CX_CONFIG"
    printf '#!/bin/sh\ncd %s\n[ $1 = reload ] || exit 0\n[ ! -e broken ] && echo $2 >>reloads\n' "$PWD" >bin/systemctl
    chmod +x bin/systemctl
    cx-ca init
    cx-ca issue --node-id one --output certs
    describe shop.internal
}

# describe NAMES [MORE]: the service shop.
describe() {
    echo "{unit: shop, certificate: {names: [$1], certificate: $PWD/shop/tls.crt, key: $PWD/shop/tls.key, owner: nobody${2:+, $2}}}" \
        >etc/services/shop.yaml
}

serve() {
    start_daemon ca cx-ca serve --listen "${url#https://}"
    wait_until 10 grep -q ready ca.log
}

token() { cx-ca token create --url "$url" "$@" | jq -r .token; }
count_in() { grep -c -e "BEGIN $1" "$2"; }

# company_signs REQUEST [EXTENSION…]: prints what a company's CA, made by openssl, answers.
company_signs() {
    [[ -e company.crt ]] || openssl req -x509 -newkey ed25519 -nodes -keyout company.key -out company.crt -subj /CN=company -days 900
    openssl x509 -req -in "$1" -CA company.crt -CAkey company.key -days 800 -copy_extensions copy \
        -extfile <(printf '%s\n' subjectKeyIdentifier=hash "${@:2}")
    cat company.crt
}

@test "certify: a token gives its names to its service on one host, and nothing else" {
    serve
    token --service shop --san shop.internal >shop.token
    validate_schema cx-ca-token-list "$(cx-ca token list)"
    run --separate-stderr cx-ca certify shop --token-file <(token --node-id shop)
    assert_error token_invalid
    run --separate-stderr cx-ca certify shop --token-file <(token --service mail --san shop.internal)
    assert_error token_invalid
    run --separate-stderr cx-join join --token-file shop.token --node-id shop --config new/config.yaml --cert-dir "$PWD/new/certs" --data-dir "$PWD/new/data"
    assert_error token_invalid
    describe "shop.internal, bank.example"
    run --separate-stderr cx-ca certify shop --token-file shop.token
    assert_error permission

    describe shop.internal "group: daemon"
    run --separate-stderr cx-ca certify shop --token-file shop.token
    validate_schema cx-ca-certify
    assert_json '[.changed, .reloaded, .names]' '[true,true,["DNS:shop.internal"]]'
    openssl verify -CAfile certs/ca.crt -verify_hostname shop.internal shop/tls.crt
    assert_equal "$(stat -c '%U:%G %a' shop/tls.{key,crt} | xargs)" "nobody:daemon 640 nobody:daemon 644"
    run --separate-stderr cx-ca certify shop --token-file shop.token
    assert_json .changed false
    assert_equal "$(<reloads)" shop.service

    rm -r shop
    run --separate-stderr cx-ca certify shop --token-file shop.token
    assert_error token_used
}

@test "certify: the CA knows the host of each key, and a new authority waits only for the latest key of a host" {
    local other latest
    serve
    token --service shop --san shop.internal --hosts 2 >shop.token
    sed 's/node_id: one/node_id: two/' "$CX_CONFIG" >etc/two.yaml
    other=$(cx-ca certify shop --token-file shop.token --config etc/two.yaml | jq -r .serial)
    rm -r shop
    cx-ca certify shop --token-file shop.token
    rm -r shop
    latest=$(cx-ca certify shop --approve | jq -r .serial)
    cx-ca authority add
    run --separate-stderr cx-ca authority status
    assert_json "[.remaining[] | select(.kind == \"service\").serial] == ([\"$other\", \"$latest\"] | sort)" true

    cx-ca authority switch
    cx-ca refresh --services
    run --separate-stderr cx-ca list
    validate_schema cx-ca-list
    assert_json '[.certificates[] | select(.kind == "service").kept_on]' '["two","one","one","one"]'
}

@test "refresh: renews in time with the approved names, and repeats a reload that failed" {
    run --separate-stderr cx-ca refresh --services
    assert_json '.certificates[0].status' not_approved
    cx-ca certify shop --approve --dry-run
    [[ ! -e shop/tls.key ]]
    cx-ca certify shop --approve
    run --separate-stderr faketime -f +55d cx-ca refresh --services
    assert_json '[.ok, .changed]' '[true,false]'

    describe "shop.internal, bank.example" "mode: 0400"
    touch broken
    run --separate-stderr faketime -f +65d cx-ca refresh --services
    assert_failure 1
    validate_schema cx-ca-refresh
    assert_json '.certificates[0] | [.status, .renewed, .names]' '["failed",true,["DNS:shop.internal"]]'
    rm broken
    run --separate-stderr faketime -f +65d cx-ca refresh --services
    assert_json '.certificates[0] | [.status, .renewed, .reloaded]' '["not_approved",false,true]'
    assert_equal "$(stat -c '%U %a' shop/tls.key)" "nobody 400"
}

@test "refresh: the output of a failed reload reaches the user, and not the note that viewers read" {
    sed -i "s|}\$|, data_dir: $PWD/data}|" "$CX_CONFIG"
    describe shop.internal 'reload: [/bin/sh, -c, "echo hunter2 >&2; exit 3"]'
    run ! cx-ca certify shop --approve
    run -1 cx-ca refresh --services
    assert_output --partial hunter2
    run -0 jq -r .failure data-services/shop.certificate.json
    assert_output --regexp "status 3.*caxton security refresh"
    refute_output --partial hunter2
}

# agents_in FILE: those that the certificate may send to.
agents_in() { cx-ca show "$1" | jq -r '[.. | .sends_to? // empty] | flatten | join(" ")'; }

@test "sender: a token approves its agents and no others, and a renewal keeps them" {
    export CX_SENDERS=$PWD/senders
    local certificate=senders/app/service.crt
    serve
    echo 'certificate: {sends_to: [mail, hooks], owner: nobody}' >etc/services/app.yaml
    validate_schema cx-config-services "$(cx-config services)"
    run --separate-stderr cx-ca certify app
    assert_error usage
    [[ $stderr == *"--service app --sends-to mail,hooks"* ]]
    for approved in "" --sends-to=mail --sends-to=mail,other --san=mail,hooks; do
        run --separate-stderr cx-ca certify app --token-file <(token --service app ${approved:+"$approved"})
        assert_error permission
    done

    token --service app --sends-to mail,hooks --hosts 5 >app.token
    run cx-ca token list
    validate_schema cx-ca-token-list
    assert_json '.tokens[] | select(.hosts == 5) | [.service, .names, .sends_to]' '["app",[],["mail","hooks"]]'
    run --separate-stderr cx-ca certify app --token-file app.token
    validate_schema cx-ca-certify
    assert_json '[.names, .sends_to]' '[[],["mail","hooks"]]'
    openssl verify -x509_strict -CAfile senders/app/ca.crt $certificate
    assert_equal "$(stat -c '%U %a' senders/app/{service.key,ca.crt,config.json} | xargs)" "nobody 600 root 644 root 644"
    assert_equal "$(jq -c '[.node_id, .api_addr]' senders/app/config.json)" '["one","127.0.0.1:8080"]'

    echo 'certificate: {sends_to: [mail, hooks, bank], owner: nobody}' >etc/services/app.yaml
    run --separate-stderr cx-ca certify app --token-file app.token
    assert_error permission
    run -1 --separate-stderr cx-ca refresh --services --force --url "$url"
    validate_schema cx-ca-refresh
    assert_json '.certificates[] | select(.name == "app") | [.status, .renewed]' '["not_approved",true]'
    assert_equal "$(agents_in $certificate)" "mail hooks"
    run cx-ca list
    validate_schema cx-ca-list
    assert_json '[.certificates[] | select(.name == "app").sends_to] | unique' '[["mail","hooks"]]'
}

@test "sender: an older certificate does not bring an agent back, and a new CA reaches the sender's directory" {
    export CX_SENDERS=$PWD/senders
    describe shop.internal "sends_to: [mail, hooks]"
    run --separate-stderr cx-ca certify shop --approve --dry-run
    assert_json .sends_to '["mail","hooks"]'
    cx-ca certify shop --approve
    cp shop/tls.crt wide.crt
    describe shop.internal "sends_to: mail"
    cx-ca certify shop --approve
    install -m 600 shop/tls.key wide.key
    run --separate-stderr cx-ca renew --cert wide.crt --key wide.key --force
    assert_error permission

    for round in add switch "retire --force"; do
        # shellcheck disable=SC2086 # with its option
        cx-ca authority $round
        cx-ca refresh
        cmp senders/shop/ca.crt certs/ca.crt
    done
    cmp senders/shop/service.crt shop/tls.crt
    cmp senders/shop/service.key shop/tls.key
    openssl verify -CAfile senders/shop/ca.crt senders/shop/service.crt
    assert_equal "$(agents_in senders/shop/service.crt)" mail
}

@test "sender: only --sends-to gives a service agents" {
    run --separate-stderr cx-ca issue --service app --sends-to mail --output app
    validate_schema cx-ca-issue
    validate_schema cx-ca-show "$(cx-ca show app/service.crt)"
    run --separate-stderr cx-ca issue --service app --san app.internal --output app
    assert_json .sends_to '["mail"]'
    for wrong in "--node-id two --sends-to mail" "--service x --sends-to capability:mail" "--service x --san sends_to:mail"; do
        # shellcheck disable=SC2086 # several words
        run ! cx-ca issue $wrong --output wrong
    done
    [[ ! -e wrong ]]
    echo 'certificate: {sends_to: ["capability:mail"]}' >etc/services/app.yaml
    run ! cx-ca certify app --approve
    assert_output --partial certificate.sends_to

    openssl req -newkey ed25519 -nodes -keyout asked.key -subj /CN=asked -out asked.csr \
        -addext "subjectAltName=otherName:$(grep -om1 '1\.2\.840[0-9.]*' "$CX_ROOT/lib/pki/san.h");UTF8:mail"
    cx-ca sign --service asked --accept-names --pem asked.csr >asked.crt
    assert_equal "$(agents_in asked.crt)" ""
}

@test "refresh: a file with key and certificate keeps its key, and stays closed" {
    sed -i 's/tls\.[a-z]*/tls.pem/g' etc/services/shop.yaml
    cx-ca certify shop --approve
    run cx-ca refresh --services --force
    assert_json '.certificates[0].renewed' true
    cx-ca verify --cert shop/tls.pem --key shop/tls.pem
    assert_equal "$(count_in '' shop/tls.pem) $(stat -c '%U %a' shop/tls.pem)" "2 nobody 600"
}

@test "refresh: links in the folder of a service's user don't lead root to other files" {
    install -d -o nobody shop
    describe shop.internal "ca: $PWD/shop/ca.crt"
    cx-ca certify shop --approve
    cx-ca init --ca-dir other
    cp other/ca.crt victim
    ln -sf ../victim shop/ca.crt
    run -1 cx-ca refresh --services
    cmp other/ca.crt victim
    rm shop/*
    ln -s ../other/ca.key shop/tls.key
    run --separate-stderr cx-ca certify shop --approve
    assert_error permission
    [[ $stderr != *chown* ]]
    install -d -o root -g daemon -m 775 shop
    run --separate-stderr cx-ca certify shop --approve
    assert_error permission
}

@test "refresh: renews neither a name that was taken away, nor somebody else's certificate" {
    describe "shop.internal, pay.internal"
    cx-ca certify shop --approve
    cp shop/tls.crt both.crt
    describe shop.internal
    cx-ca certify shop --approve
    cp both.crt shop/tls.crt
    run -1 --separate-stderr cx-ca refresh --services --force
    assert_json '.certificates[0] | [.renewed, .error.code]' '[false,"permission"]'

    cp certs/node.crt shop/tls.crt
    cp certs/node.key shop/tls.key
    run -1 --separate-stderr cx-ca refresh --services --force
    assert_json '.certificates[0] | [.renewed, .error.code]' '[false,"exists"]'
    run --separate-stderr cx-ca certify shop --approve
    assert_error exists
}

@test "certify: a description can't take the CA's key, or overwrite other CAs" {
    sed -i s,shop/tls.key,ca/ca.key, etc/services/shop.yaml
    run --separate-stderr cx-ca certify shop --approve
    assert_error config
    cx-ca root init --dir root
    describe shop.internal "ca: $PWD/root/root.crt"
    run --separate-stderr cx-ca certify shop --approve
    assert_error exists
}

@test "other programs get a revocation list, also an empty one, and only from their CA" {
    serve
    describe shop.internal "crl: $PWD/shop/crl.pem"
    cx-ca issue --service client --output client
    run cx-ca crl --url "$url" --output list.pem
    validate_schema cx-ca-crl
    assert_json '[.changed, .count]' '[true,0]'
    cx-ca certify shop --approve
    openssl verify -CAfile certs/ca.crt -crl_check -CRLfile shop/crl.pem client/service.crt

    cx-ca revoke --service client
    run cx-ca refresh --services --url "$url"
    assert_json '.certificates[0] | [.renewed, .reloaded]' '[false,true]'
    run openssl verify -CAfile certs/ca.crt -crl_check -CRLfile shop/crl.pem client/service.crt
    assert_output --partial revoked
    run -1 --separate-stderr cx-ca refresh --dir client --force
    assert_json '.certificates[0].error.code' revoked
    cx-ca init --ca-dir other
    run --separate-stderr cx-ca crl --url "$url" --ca-cert other/ca.crt --output list.pem
    assert_error cert_invalid
}

@test "sign: names of a request are told, and taken only with consent; its identity never" {
    openssl req -newkey ed25519 -nodes -keyout w.key -subj /CN=w -out w.csr \
        -addext subjectAltName=DNS:w.example,IP:10.0.0.1,URI:spiffe://prod/node/one
    cx-ca sign --service w --pem w.csr >plain.crt 2>remarks
    grep -e '--san DNS:w.example,IP:10.0.0.1' remarks
    cx-ca sign --service w --pem --accept-names w.csr >full.crt
    run cx-ca show plain.crt full.crt
    assert_json '[.items[] | .dns + .ip]' '[[],["w.example","10.0.0.1"]]'
    refute_output --partial node/one
}

@test "an intermediate CA works, with its chain or without; other CAs of the company make no nodes" {
    local extensions=("basicConstraints=critical,CA:TRUE" "keyUsage=keyCertSign,cRLSign" subjectAltName=URI:spiffe://prod) name
    rm -r ca certs
    for name in ca sibling; do
        mkdir $name
        openssl req -newkey ed25519 -nodes -keyout $name/ca.key -out $name.csr -subj /CN=$name
    done
    company_signs ca.csr "${extensions[@]}" >ca/ca.crt
    company_signs sibling.csr "${extensions[@]}" | openssl x509 >sibling/ca.crt
    cx-ca init
    cx-ca issue --node-id one --output certs
    serve
    cx-ca certify shop --token-file <(token --service shop --san shop.internal)
    openssl verify -CAfile company.crt -untrusted shop/tls.crt shop/tls.crt
    cx-ca revoke --service shop
    cx-ca refresh --dir certs --url "$url"
    run cx-ca verify --ca-cert certs/ca.crt --cert shop/tls.crt
    assert_json .code revoked

    cx-ca issue --ca-dir sibling --node-id one --output false
    cx-ca verify --ca-dir sibling --cert false/node.crt
    cat sibling/ca.crt >>false/node.crt
    curl -fsS --cacert company.crt --cert certs/node.crt --key certs/node.key "$url/ca.crt"
    run ! curl -fsS --cacert company.crt --cert false/node.crt --key false/node.key "$url/ca.crt"
}

@test "authority add: a certificate that the cluster can't work with changes nothing" {
    local extension
    cx-ca authority request >new.csr
    for extension in basicConstraints=CA:FALSE keyUsage=keyCertSign subjectAltName={DNS:x,URI:spiffe://other} \
        extendedKeyUsage=serverAuth 'nameConstraints=permitted;DNS:.example.com'; do
        company_signs new.csr "$extension" >new.crt
        run --separate-stderr cx-ca authority add new.crt
        assert_error cert_invalid
    done
    cmp ca/ca.crt certs/ca.crt
    company_signs new.csr >new.crt
    run cx-ca authority add new.crt
    validate_schema cx-ca-authority-add
    assert_json .state added
    run --separate-stderr cx-ca authority retire --force
    assert_error invalid
    cx-ca authority cancel
    cmp ca/ca.crt certs/ca.crt
}

@test "during a change, hosts join, the revoked stay out, and a thief of the old key gets no new certificate" {
    serve
    cp -r ca stolen
    cx-ca issue --ca-dir stolen --operator thief --role admin --output thief
    cx-ca issue --operator eve --role admin --output eve
    cx-ca authority add
    cx-ca authority switch
    cx-ca revoke --operator eve
    run --separate-stderr cx-ca authority retire
    assert_error busy

    cx-ca refresh --dir certs --url "$url"
    run cx-ca verify --ca-cert certs/ca.crt --cert eve/operator.crt
    assert_json .code revoked
    run -1 --separate-stderr cx-ca refresh --dir thief --url "$url"
    assert_json '.certificates[0].error.code' permission
    cx-join join --token-file <(token --node-id two) --config new/config.yaml --cert-dir "$PWD/new/certs" --data-dir "$PWD/new/data"

    cx-ca authority retire
    cx-ca refresh --dir new/certs --url "$url"
    run -1 cx-ca verify --ca-cert new/certs/ca.crt --cert thief/operator.crt
    cx-ca audit verify
}

@test "keys with a passphrase stay encrypted: the offline root's, and both of a change" {
    local with=(--passphrase-file phrase --ca-dir closed)
    install -m 600 <(echo secret) phrase
    validate_schema cx-ca-root-init "$(cx-ca root init --dir root --passphrase-file phrase)"
    cx-ca init "${with[@]}"
    cx-ca authority request "${with[@]}" | cx-ca root sign --dir root --cluster prod --passphrase-file phrase | cx-ca authority add - "${with[@]}"
    assert_equal "$(count_in ENCRYPTED root/root.key) $(count_in ENCRYPTED closed/ca.key)" "1 2"
    cx-ca authority switch "${with[@]}"
    cx-ca authority retire "${with[@]}"
    assert_equal "$(count_in ENCRYPTED closed/ca.key)" 1
    cx-ca issue --service web --output web "${with[@]}"
    openssl verify -x509_strict -CAfile root/root.crt -untrusted web/ca.crt web/service.crt
}

put_back() { rm -rf ca certs shop reloads && cp -a saved/* .; }
take_step() { "${crash[@]}" cx-ca "${words[@]}"; }
all_works() {
    cx-ca verify --cert ca/serve/node.crt
    cx-ca verify --ca-cert certs/ca.crt --cert certs/node.crt --key certs/node.key
    cx-ca verify --cert shop/tls.crt --key shop/tls.key
    [[ $1 == crashed ]] || cmp -s {,saved/}shop/tls.crt || [[ -s reloads ]]
}

@test "each step of a change can be killed at any moment, and run again" {
    local step words CRASH_CALLS="rename renameat renameat2 fdatasync unlink unlinkat"
    serve
    stop_daemon ca
    cx-ca crl
    cx-ca certify shop --approve
    for step in "authority add" refresh "authority switch" refresh "authority retire" refresh; do
        read -ra words <<<"$step"
        rm -rf saved && mkdir saved && cp -a ca certs shop saved
        crash_at_every_step put_back take_step all_works >/dev/null
    done
    assert_equal "$(count_in '' ca/ca.key) $(count_in '' certs/ca.crt) $(count_in '' certs/crl.pem)" "1 1 1"
}

@test "authority: one that has expired is replaced, also by an intermediate, and is kept while a node needs it" {
    rm -r ca certs
    faketime -f -800d bash -ec 'cx-ca init --validity 1d; cx-ca issue --node-id one --output certs
        cx-ca issue --node-id gone --output gone; cx-ca certify shop --approve'
    run -65 --separate-stderr cx-ca refresh
    [[ $stderr == *"sudo caxton security rotate-ca"* ]]
    cx-ca revoke --node-id gone
    cx-ca authority request >next.csr
    company_signs next.csr >next.crt

    cx-ca authority add next.crt
    cx-ca authority switch
    run -75 cx-ca authority retire
    cx-ca refresh
    run -1 cx-ca refresh --dir gone
    cx-ca authority retire

    openssl verify -CAfile company.crt -untrusted shop/tls.crt shop/tls.crt
}

@test "a revocation list that the service has not loaded anew is critical two days before its end" {
    check_on_day() { faketime -f "+$1d" cx-health run-checks --once | jq -r '.services[0].checks[] | select(.name == "certificate").status'; }
    sed -i "s|}\$|, data_dir: $PWD/data}|" "$CX_CONFIG"
    describe shop.internal "crl: $PWD/shop/crl.pem"
    cx-ca certify shop --approve
    assert_equal "$(check_on_day 4) $(check_on_day 6)" "warning critical"
    touch broken
    run -1 faketime -f +6d cx-ca refresh --services
    assert_equal "$(check_on_day 6)" critical
    rm broken
    faketime -f +6d cx-ca refresh --services
    assert_equal "$(check_on_day 6)" ok
}
