# sites/names.bash: the names that this host has in its certificates, in its containers' labels and for its mail.
# Sourced by find-websites when it needs them. What can't be read is left out.
# shellcheck shell=bash

declare -g sites facts
# shellcheck source=../core/owner.bash
source "$sites/../core/owner.bash"

# as_nobody PROGRAM…: for a program that parses what any user may have written.
as_nobody() {
    # shellcheck disable=SC2034 # as_chosen_user reads it
    local run_as=()
    if ((EUID == 0)); then set_run_as_user 65534:65534; fi
    as_chosen_user timeout 5 "$@"
}

read_texts() {
    local file
    for file; do
        if [[ -f $file ]]; then read_text "$file" && echo; fi
    done
}

only_public_names() {
    awk '{$1 = tolower($1); sub(/\.$/, "", $1)}
        NF == 1 && length($1) < 254 && /^[a-z0-9][a-z0-9.-]*\.[a-z][a-z0-9-]*$/ && !/\.(local|localdomain|localhost)$/' | sort -u
}

list_mail_names() {
    read_texts /etc/mailname
    read_texts /etc/postfix/main.cf /etc/exim4/exim4.conf{,.localmacros} |
        sed -nE 's/^(myhostname|primary_hostname|MAIN_HARDCODE_PRIMARY_HOSTNAME)\s*=\s*(\S+).*/\2/p'
}

# list_used_certificates: prints the files that servers name. Debian's certificate for tests has only the name of the first boot.
list_used_certificates() {
    local key='ssl\.pemfile|smtpd_tls_(cert_file|chain_files)|ssl_cert|ssl_server_cert_file|MAIN_TLS_CERTIFICATE|bind\s.*\scrt' path
    {
        awk '$3 == "certificate" {print $4}' <<<"$facts"
        read_texts /etc/{postfix/main.cf,dovecot/{,conf.d/}*.conf,exim4/exim4.conf.localmacros,haproxy/haproxy.cfg,lighttpd/{,conf-enabled/}*.conf} |
            grep -aoP "^\s*($key)[\s=<\"]+\K/[^\s;,\"]+"
    } | sort -u | while IFS= read -r path; do
        path=$(realpath -e -- "$path") || continue
        if [[ -d $path ]]; then printf '%s\n' "$path"/*; elif [[ $path != *snakeoil* ]]; then echo "$path"; fi
    done
}

# list_issued_certificates: knows the layouts of Caddy, Traefik, certbot, dehydrated and acme.sh, also in their containers' mounts.
list_issued_certificates() {
    local mounts=()
    mapfile -t mounts < <(ask_each_container list_certificate_mounts)
    timeout 10 find /etc/{caddy,traefik,letsencrypt/live} /var/lib/{caddy/.local/share/caddy,dehydrated/certs} /root/.acme.sh "${mounts[@]}" \
        -xdev -maxdepth 6 \( -name acme.json -o -name fullchain.pem -o -name fullchain.cer -o -path '*/certificates/*.crt' \) ! -path '*[[:cntrl:]]*'
}

# list_names_in OPTION…: of the first certificate on stdin, unless these options of openssl refuse it.
list_names_in() {
    # shellcheck disable=SC2016 # expanded there
    sed -n '/-BEGIN CERTIFICATE-/,/-END CERTIFICATE-/p; /-END CERTIFICATE-/q' |
        as_nobody sh -c 'names=$(openssl x509 -noout -ext subjectAltName "$@") && echo "$names"' sh "$@" | grep -oP 'DNS:\K[^, ]+'
}

# list_certified_names OPTION…: as list_names_in, for each certificate that is known.
list_certified_names() {
    local file
    {
        list_used_certificates
        list_issued_certificates
    } | sort -u | while IFS= read -r file; do
        case $file in
            */acme.json) read_text "$file" | tr -d ' \t\n' | grep -aoP '"(main":"[^"]*"|sans":\[[^]]*)' | tr '",' '\n' ;;
            *) read_text "$file" | list_names_in "$@" ;;
        esac
    done
}

# list_further_names: prints the names for DNS beside those of the sites. A certificate that has ended is of a site that is gone.
list_further_names() {
    {
        list_mail_names
        ask_each_container list_announced_names
        list_certified_names -checkend 0
    } 2>/dev/null | only_public_names
}
