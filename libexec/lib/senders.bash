# senders.bash: keeps senders working when a host goes back to an earlier release. It needs common.sh, owner.bash and files.bash.
# shellcheck shell=bash

# drop_nodes_of_senders: up to 0.3.0, cx-queue refuses a sender's config.json that lists other nodes.
drop_nodes_of_senders() {
    local file text
    for file in "${CX_SENDERS:-/etc/caxton-senders}"/*/config.json; do
        text=$(as_owner "$file" jq -ce 'select(.nodes) | del(.nodes)' "$file" 2>/dev/null) || continue
        write_file "$file" 0644 <<<"$text" || say "$file is too new for that release: run \`sudo caxton security refresh --services\`"
    done
}
