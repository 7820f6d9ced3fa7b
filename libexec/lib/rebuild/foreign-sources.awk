# Copies a file of apt's sources, in either of its forms, without those whose address is among the words of `own`: the system's.
# The release `old` becomes `new`, and the architecture `old_cpu` becomes `new_cpu`.

# apt names an address without a password, and with one slash at its end.
function is_own(uri) {
    sub(/:\/\/\//, ":/", uri)
    sub(/:\/\/[^\/]*@/, "://", uri)
    sub(/\/*$/, "/", uri)
    return index(" " own " ", " " uri " ") || uri ~ /^cdrom:/
}

function rename_release(line) {
    if (old != "" && new != "" && line !~ /^#/) {
        line = line " "
        gsub(" " old " ", " " new " ", line)
        gsub(" " old "-", " " new "-", line)
        line = substr(line, 1, length(line) - 1)
    }
    return line
}

function rename_cpu(line,    list) {
    if (old_cpu == "" || line ~ /^#/ || !match(tolower(line), /^architectures:.*|[[ ]arch=[^] ]*/))
        return line
    list = substr(line, RSTART, RLENGTH)
    if (!index(list, new_cpu))
        sub(old_cpu, new_cpu, list)
    return substr(line, 1, RSTART - 1) list substr(line, RSTART + RLENGTH)
}

function end_paragraph() {
    if (!has_own)
        printf "%s", paragraph
    paragraph = ""
    has_own = 0
}

FILENAME ~ /\.sources$/ {
    paragraph = paragraph rename_cpu(rename_release($0)) "\n"
    if (NF == 0)
        end_paragraph()
    else if (tolower($1) == "uris:")
        has_own = is_own($2)
    next
}

{
    line = $0
    sub(/\[[^]]*\]/, "")
    if ($1 !~ /^deb/ || !is_own($2))
        print rename_cpu(rename_release(line))
}

END {
    end_paragraph()
}
