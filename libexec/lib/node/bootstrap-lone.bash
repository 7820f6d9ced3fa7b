# node/bootstrap-lone.bash: the option --lone of bootstrap. Such a node leaves 8080 and 8443 to the applications of its host.
# shellcheck shell=bash
# shellcheck source=../core/variables.bash
source "${BASH_SOURCE[0]%/*}/../core/variables.bash"

declare is_new
first_lone_port=7946
lone_ca_port=""

# list_free_ports COUNT: prints those that no program has on any address, so that they can be opened later.
list_free_ports() {
    local taken
    taken=$(ss -Hlntu | awk '{sub(/.*:/, "", $5); print $5}')
    seq "$first_lone_port" $((first_lone_port + 200)) | grep -vxF -e "${taken:-none}" | sed -n "1,$1p"
}

choose_lone_ports() {
    local name ports
    for name in token_file seeds hosts expect bind_addr api_addr ca_url reconfigure; do
        [[ -z ${given[$name]-} ]] || give_up usage "--lone does not go with --${name//_/-}"
    done
    if ! $is_new; then
        has_closed_ports || give_up exists "this host is a node already, and its ports are open" "sudo caxton setup --close-ports"
        return
    fi
    mapfile -t ports < <(list_free_ports 3)
    ((${#ports[@]} == 3)) || give_up busy "no three ports are free near $first_lone_port" "ss -lntup shows which programs have them"
    ((ports[0] == first_lone_port)) || option[bind_addr]=0.0.0.0:${ports[0]}
    option[api_addr]=0.0.0.0:${ports[1]} lone_ca_port=${ports[2]}
}

# draft_lone_node: closes the ports of the planned configuration, since the preflight checks listen on them for a moment.
draft_lone_node() {
    local url
    if $is_new; then
        url=$(default_ca_url)
        option[ca_url]=${url%:*}:$lone_ca_port
    fi
    echo '{"format": 1, "state": "closed"}' >"$scratch/config.yaml.ports"
}
