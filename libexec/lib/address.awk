# Finds the places where a text uses an address or a network card, and replaces them. Run it with LC_ALL=C.
#
#   -v values='VALUE[=NEW] …'   IPv4 and IPv6 addresses, and names of cards
#   -v mode=files               prints VALUE, a tab and the file's name, once for each file and value
#   -v mode=lines               prints VALUE, a tab and the line, for each use
#   -v mode=replace             prints the text with each NEW in place, and all other bytes as they are
#
# Only a whole value counts, and none in a comment. A card counts only where a rule or a setting takes its name for a card.

# Returns an IPv6 address in one spelling.
function expand(address,    count, groups, at, gap, result) {
    count = split(tolower(address), groups, ":")
    for (at = 1; at <= count; at++) {
        if (groups[at] == "" && at > 1 && at < count) for (gap = count; gap < 8; gap++) result = result ":"
        sub(/^0+/, "", groups[at])
        result = result groups[at] ":"
    }
    return result
}

# Returns the length of the line without its comment. ufw keeps its rules in comments, too.
function measure_code(line,    at, code) {
    if (line ~ /^### tuple ###/) return length(line)
    if (line ~ /^[ \t]*([#;]|\/\/|\/\*|<!--|Description=)/) return 0
    if (match(line, /[ \t](comment|--comment|--log-prefix|prefix) "[^"]*"$/)) return RSTART
    if (!(at = match(line, /[ \t](#|\/\/ )/))) return length(line)
    code = substr(line, 1, at)
    return gsub(/["']/, "", code) % 2 ? length(line) : at
}

# Tells whether an address stands by itself, and is no part of a name, a range or a path.
function is_whole_address(before, after) {
    if (after ~ /^([a-z0-9_]|[-.][a-z0-9])/) return 0
    if (before ~ /([a-z0-9_.]|[a-z0-9]-)$/) return before ~ /[ \t]-[a-z]$/
    return before !~ /\/$/ || before ~ /(\/\/|\/(tcp|udp|ip4|ip6)\/|^(address|server)=.*)$/
}

function is_used_card(before, after) {
    if (before ~ /(net[.\/]ipv[46][.\/](conf|neigh)[.\/]|\/sys\/class\/net\/|-net-devices-)$/) return after !~ /^[-a-z0-9_]/
    if (before ~ /^### tuple ###.*[ !](in|out)_$/) return after ~ /^([ !]|$)/
    if (after ~ /^([-a-z0-9_+*]|[.:][a-z0-9])/ || before ~ /([a-z0-9_.\/]|[a-z0-9]-)$/) return 0
    if (before ~ /(^|[ \t])(comment|--comment|--log-prefix|prefix|echo|logger) +"[^"]*$/) return 0
    if (before ~ as_option || before ~ in_nftables || before ~ in_command || before ~ /[]0-9a-f]%$/) return 1
    if (before ~ /^[-\t "']*$/) return heading ~ card_key && after ~ /^["', \t\r]*$/
    if (before ~ /(label|title|desc|comment|text|message|subject|lxc\.net\.[0-9]+\.name)[a-z_]*["' \t]*[=:]/) return 0
    if (before ~ /[=:][->]?[ \t]*["']?$/ && after ~ /^["'}]*[;,]?[ \t\r]*$/) return 1
    return before ~ as_setting && after !~ /^ [a-z]+ [a-z]/
}

# Returns the place of the next use of a value in `code`, from `start` on, or 0. Sets found_length.
function find_use(code, value, start,    at, word, before, after) {
    for (; start <= length(code); start = at + found_length) {
        if (value in expanded) {
            if (!match(substr(code, start), /[0-9A-Fa-f]+:[0-9A-Fa-f:]*([0-9A-Fa-f]|::)/)) return 0
            at = start + RSTART - 1
            found_length = RLENGTH
            word = substr(code, at, found_length)
            if (at > 1 && substr(code, at - 1, 1) ~ /[G-Zg-z_]/) found_length = index(word, ":") # as in inet6:ADDRESS
            if (expand(substr(word, 1, found_length)) != expanded[value]) continue
        } else {
            if (!(at = index(substr(code, start), value))) return 0
            at += start - 1
            found_length = length(value)
        }
        before = tolower(at > 300 ? substr(code, at - 300, 300) : substr(code, 1, at - 1))
        after = tolower(substr(code, at + found_length, 100))
        if (value ~ /^[0-9.]+$|:/ ? is_whole_address(before, after) : is_used_card(before, after)) return at
    }
    return 0
}

# Reports the uses in a line, or returns it with the new values.
function treat_line(line,    size, code, number, value, at) {
    size = measure_code(line)
    code = substr(line, 1, size)
    for (number = 1; number <= value_count; number++) {
        value = old[number]
        for (at = 1; (at = find_use(code, value, at)); at += found_length) {
            if (mode != "replace") {
                if (mode == "lines" || !is_told[value, FILENAME]++) print value "\t" (mode == "lines" ? line : FILENAME)
                break
            }
            if (new[number] == "") break
            code = substr(code, 1, at - 1) new[number] substr(code, at + found_length)
            found_length = length(new[number])
        }
    }
    if (code ~ /[:[][ \t\r]*$/) heading = tolower(code)
    return code substr(line, size + 1)
}

BEGIN {
    value_count = split(values, old, " ")
    for (number = 1; number <= value_count; number++) {
        split(old[number], pair, "=")
        old[number] = pair[1]
        new[number] = pair[2]
        if (pair[1] ~ /:/) expanded[pair[1]] = expand(pair[1])
    }
    card_key = "(interface|iface|ifname|device|intf|(^|[^a-z])(dev|nic|if|card|wan|lan|external|internal|listen|bind)s?([^a-z]|$))"
    as_option = "(^|[ \t\"'=])(-[io]|--[-a-z]*(interface|iface|dev|device))[ \t=\"',!]+$"
    in_nftables = "(^|[^a-z])([io]if(name)?|devices?|define [a-z0-9_]+)[ \t!=]+([{][^}]*)?\"?$"
    in_command = "(^|[^-a-z])((ip|tc|bridge) (.* )?(dev|link|set|show)|ufw .* on|(ethtool|ifconfig|ifup|ifdown|wondershaper)( -[-a-z]+)*) +[\"']?$"
    as_setting = "(^[ \t]*[-a-z_.]*(interfaces?|device|dev)[ \t]+([a-z0-9]+[ \t,]+)?[\"']?|" \
        "(interface|iface|ifname|device|intf|[^a-z]dev|_if|nic|wan|ternal)[-a-z0-9_.]*[\"' \t]*[=:][-[({>a-z0-9_./+\"', \t]*)$"
    if (mode == "replace") RS = "\001" # a whole text at once shows whether its last line has an end
}

mode != "replace" { treat_line($0) }

mode == "replace" {
    line_count = split($0, lines, "\n")
    if (NR > 1) printf "%s", RS
    for (row = 1; row <= line_count; row++) printf "%s%s", treat_line(lines[row]), (row < line_count ? "\n" : "")
}
