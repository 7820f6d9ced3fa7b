# Finds the lines that name an address, or a network that has it. Prints the number of the line, a colon, what the line names, a tab
# and the file's name. Run it with LC_ALL=C.
#
#   -v values='ADDRESS …'   of IPv4 or IPv6
#
# Comments don't count, nor does the network of all addresses.

# Returns a number as a text of bits.
function to_bits(number, count,    bits) {
    for (; count > 0; count--) {
        bits = number % 2 bits
        number = int(number / 2)
    }
    return bits
}

# Returns the family and the bits of an address, or of the first bytes of one.
function read_address(text,    count, parts, at, gap, digit, bits) {
    if (text !~ /:/) {
        count = split(text, parts, ".")
        for (at = 1; at <= count; at++) if (parts[at] != "") bits = bits to_bits(parts[at], 8)
        return "4" bits
    }
    count = split(text, parts, ":")
    for (at = 1; at <= count; at++) {
        if (parts[at] == "" && at > 1 && at < count) for (gap = count; gap < 8; gap++) bits = bits to_bits(0, 16)
        bits = bits to_bits(0, 16 - 4 * length(parts[at]))
        for (digit = 1; digit <= length(parts[at]); digit++) bits = bits to_bits(index("123456789abcdef", substr(parts[at], digit, 1)), 4)
    }
    return "6" bits
}

# Returns the family and the bits with which each address of ADDRESS, ADDRESS/LENGTH or ADDRESS/MASK begins.
function read_network(text,    parts, mask) {
    if (split(text, parts, "/") == 1) return read_address(text)
    if (parts[2] !~ /\./) return substr(read_address(parts[1]), 1, 1 + parts[2])
    mask = read_address(parts[2])
    return substr(read_address(parts[1]), 1, 1 + gsub(/1/, "", mask))
}

function report(network, name,    start, number) {
    start = read_network(network)
    for (number in wanted) if (length(start) > 1 && index(wanted[number], start) == 1) print FNR ":" name "\t" FILENAME
}

BEGIN {
    count = split(tolower(values), wanted, " ")
    for (number = 1; number <= count; number++) wanted[number] = read_address(wanted[number])
    split("10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 fd00::/8", private_ranges, " ")
}

/^[ \t]*([#;]|\/\/|\/\*|<!--)/ { next }

{
    line = tolower($0)
    sub(/[ \t](#|\/\/ ).*/, "", line)
    gsub(/\]\//, "/", line)
    takes_first_bytes = line ~ /(require( not)? ip|allow from)[ \t]/ # Apache
    count = split(line, words, /[^a-z0-9_.:\/]+/)
    for (at = 1; at <= count; at++) {
        word = words[at]
        if (word ~ /^[0-9]+\.[0-9]+\.[0-9]+\.[0-9]+(\/[0-9.]+)?$/ || word ~ /^[0-9a-f]+:[0-9a-f]*:[0-9a-f:]*(\/[0-9]+)?$/) report(word, word)
        else if (takes_first_bytes && word ~ /^[0-9][0-9.]*$/) report(word, word)
        else if (word == "private_ranges") for (range in private_ranges) report(private_ranges[range], word) # Caddy
    }
}
