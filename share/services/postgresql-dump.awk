# Reads what `cx-restore split` makes of a dump of PostgreSQL. The program that is given after this one has two functions:
# pass_statement(text), and pass_line() for a comment, an empty line or a command of psql. Rows are printed unless skips_rows is set.
#
# is_cluster: the dump is of pg_dumpall. has_end: its last line has come. The other program counts `databases`.

BEGIN {
    RS = "\0"
    NAME = "(\"[^\"]*\")+|[^ ;\"]+"
    UNQUOTED = "^([^\"']|\"[^\"]*\")*" # the start of a statement, up to a place outside of quotes
}

# The name at the start of text, as it is written.
function name_at(text) {
    match(text, "^(" NAME ")")
    return substr(text, 1, RLENGTH)
}

function unquote(name) {
    if (name !~ /^"/)
        return name
    name = substr(name, 2, length(name) - 2)
    gsub(/""/, "\"", name)
    return name
}

# Puts name in the place of the database that a statement is about, if there is one.
function rename_database(text, name,    start) {
    if (text !~ /^(CREATE DATABASE|ALTER (DATABASE|ROLE)|COMMENT ON DATABASE|SECURITY LABEL|GRANT|REVOKE) / || !match(text, UNQUOTED " DATABASE "))
        return text
    start = substr(text, 1, RLENGTH)
    text = substr(text, RLENGTH + 1)
    return start name substr(text, length(name_at(text)) + 1)
}

# Without --clean, pg_dumpall loads into the server's own two databases, and does not create them. Returns the name of such a one
# if the line goes there from the database `present`.
function enters_own_database(line, present) {
    return line ~ /^\\connect (template1|postgres)$/ && substr(line, 10) != present ? substr(line, 10) : ""
}

in_rows {
    if (!skips_rows)
        printf "%s", $0
    in_rows = $0 != ""
    next
}

/^(--|\\|$)/ {
    if (/^-- PostgreSQL database cluster dump$/)
        is_cluster = 1
    else if (/^-- PostgreSQL database (cluster )?dump complete$/)
        has_end = /cluster/ || (!is_cluster && databases)
    pass_line()
    next
}

{
    in_rows = /^COPY / && / FROM stdin;$/
    pass_statement($0)
}
