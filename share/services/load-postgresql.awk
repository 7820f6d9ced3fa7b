# The filter of load-postgresql: rewrites a dump so that it destroys nothing. It splits the dump into statements, as psql does,
# and changes only those about databases, roles and tablespaces. Rows, strings and bodies of functions pass unchanged.
#
# mode: "scratch" in a drill. version: the server's, such as 170002.
# prefix: of the temporary names of databases. scratch: a directory, with these files:
#   existing     read: "ROLE name" and "TABLESPACE name" of the server, each ended by the byte 1
#   loaded.sql   written: a row for each database, with its temporary name and its own
#   late.sql     written: changes of roles, which wait until all databases are loaded
#   complete     written if the dump has its last line

BEGIN {
    NAME = "(\"[^\"]*\")+|[^ ;\"]+"
    UNQUOTED = "^([^\"']|\"[^\"]*\")*" # the start of a statement, up to a place outside of quotes
    RS = "\001"
    while ((getline line < (scratch "/existing")) > 0)
        exists[line] = 1
    RS = "\n"
    printf "" > (scratch "/loaded.sql")
    printf "" > (scratch "/late.sql")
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

# Sets `quote` to what will end the string or name that is open at the end of text. Dumps double a quote in a string, and never
# put a backslash before it.
function follow_quotes(text,    at) {
    for (;;) {
        if (quote != "") {
            if (!(at = index(text, quote)))
                return
            text = substr(text, at + length(quote))
            quote = ""
        }
        if (!match(text, /['"]|--|\$([A-Za-z_][A-Za-z_0-9]*)?\$/) || substr(text, RSTART, 2) == "--")
            return
        quote = substr(text, RSTART, RLENGTH)
        text = substr(text, RSTART + RLENGTH)
    }
}

function begin_database(name) {
    database = name
    temporary = prefix (++databases)
    name = unquote(name)
    gsub(/'/, "''", name)
    print "INSERT INTO public.loaded VALUES ('" temporary "', '" name "');" > (scratch "/loaded.sql")
}

# Without --clean, pg_dumpall loads into the server's own two databases, and does not create them.
function connect(line,    name) {
    name = substr(line, length("\\connect ") + 1)
    if ((name == "template1" || name == "postgres") && name != database) {
        begin_database(name)
        print "CREATE DATABASE " temporary " TEMPLATE template0" (name == "template1" ? " IS_TEMPLATE true;" : ";")
    }
    print "\\connect " temporary
}

function rename_database(text,    start) {
    if (!match(text, UNQUOTED " DATABASE "))
        return text
    start = substr(text, 1, RLENGTH)
    text = substr(text, RLENGTH + 1)
    if (start == "CREATE DATABASE ")
        begin_database(name_at(text))
    return start temporary substr(text, length(name_at(text)) + 1)
}

# The part before the first database. A new role gets its attributes at once, since some objects need an owner that has them.
function pass_global(text,    kind, name) {
    if (mode == "scratch" && text ~ /^CREATE TABLESPACE /)
        sub(/ LOCATION E?'([^']|'')*'/, " LOCATION ''", text)
    # From version 16 on, a grantor must be an admin of the role. Dumps of those versions say INHERIT.
    if (version >= 160000 && text ~ /^GRANT / && text !~ / INHERIT (TRUE|FALSE)/)
        sub(" GRANTED BY (" NAME ");$", ";", text)
    if (match(text, /^(CREATE|ALTER) (ROLE|TABLESPACE) /)) {
        kind = text ~ /^[A-Z]+ ROLE/ ? "ROLE " : "TABLESPACE "
        name = kind unquote(name_at(substr(text, RLENGTH + 1)))
        if ((text ~ /^CREATE/ || keeps_roles) && name in exists)
            return
        if (text ~ /^ALTER/ && (name in exists || text !~ (UNQUOTED " WITH "))) {
            print text > (scratch "/late.sql")
            return
        }
    } else if (text ~ /^(SET|COMMENT ON) /) {
        if (text ~ /^(COMMENT|SET standard_conforming_strings)/)
            print text > (scratch "/late.sql")
        if (text ~ /^COMMENT/)
            return
    }
    print text
}

function pass_statement(text) {
    # These name roles, which the dump of one database does not bring.
    if (mode == "scratch" && !is_cluster && text ~ /^(CREATE (POLICY|USER MAPPING)|COMMENT ON POLICY|ALTER ROLE) /)
        return
    if (text ~ /^(DROP (DATABASE|ROLE|TABLESPACE) |UPDATE pg_catalog\.pg_database SET datistemplate = false )/)
        return
    if (text ~ /^CREATE DATABASE / || (databases && text ~ /^(ALTER (DATABASE|ROLE)|COMMENT ON DATABASE|SECURITY LABEL|GRANT|REVOKE) /))
        print rename_database(text)
    else if (!databases)
        pass_global(text)
    else
        print text
    in_rows = text ~ /^COPY / && text ~ / FROM stdin;$/
}

in_rows {
    print
    in_rows = $0 != "\\."
    next
}

statement == "" && /^(--|\\|$)/ {
    if (/^-- PostgreSQL database cluster dump$/)
        is_cluster = 1
    else if (/^-- Roles that exist stay as they are\.$/)
        keeps_roles = 1
    else if (/^-- PostgreSQL database (cluster )?dump complete$/)
        has_end = /cluster/ || (!is_cluster && databases)
    else if ($0 == "-- end of " prefix && has_end)
        printf "" > (scratch "/complete")
    if (/^\\connect /)
        connect($0)
    else
        print
    next
}

{
    statement = statement == "" ? $0 : statement "\n" $0
    follow_quotes($0)
    if (quote == "" && /;$/) {
        pass_statement(statement)
        statement = ""
    }
}
