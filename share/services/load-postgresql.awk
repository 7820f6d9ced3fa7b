# The filter of load-postgresql: rewrites a dump so that it destroys nothing; postgresql-dump.awk comes before it. It
# changes only the statements about databases, roles and tablespaces. Rows, strings and bodies of functions pass unchanged.
#
# mode: "scratch" in a drill. version: the server's, such as 170002. settings: statements for each session.
# prefix: of the temporary names of databases. scratch: a directory, with these files:
#   existing     read: "ROLE name" and "TABLESPACE name" of the server, each ended by a NUL
#   loaded.sql   written: a row for each database, with its temporary name and its own
#   late.sql     written: changes of roles, which wait until all databases are loaded
#   complete     written if the dump has its last line

BEGIN {
    while ((getline line < (scratch "/existing")) > 0)
        exists[line] = 1
    printf "" > (scratch "/loaded.sql")
    printf "" > (scratch "/late.sql")
}

function begin_database(name) {
    database = name
    temporary = prefix (++databases)
    name = unquote(name)
    gsub(/'/, "''", name)
    print "INSERT INTO public.loaded VALUES ('" temporary "', '" name "');" > (scratch "/loaded.sql")
    fflush(scratch "/loaded.sql") # a failure of the client kills this program
}

function connect(line,    own) {
    if ((own = enters_own_database(line, database)) != "") {
        begin_database(own)
        print "CREATE DATABASE " temporary " TEMPLATE template0" (own == "template1" ? " IS_TEMPLATE true;" : ";")
    }
    print "\\connect " temporary
    print settings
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

# pg_cron lets itself be created only in the database that has its jobs, and in that of its own tests. So the new database has
# the second name for this one statement, which no other session sees. No job runs before the database gets its real name.
function create_pg_cron(text,    renaming) {
    renaming = "UPDATE pg_catalog.pg_database SET datname = '%s' WHERE datname = pg_catalog.current_database();\n"
    print "BEGIN;"
    printf renaming, "contrib_regression"
    print text
    printf renaming, temporary
    print "COMMIT;"
}

function pass_statement(text) {
    # These name roles, which the dump of one database does not bring.
    if (mode == "scratch" && !is_cluster && text ~ /^(CREATE (POLICY|USER MAPPING)|COMMENT ON POLICY|ALTER ROLE) /)
        return
    if (text ~ /^(DROP (DATABASE|ROLE|TABLESPACE) |UPDATE pg_catalog\.pg_database SET datistemplate = false )/)
        return
    if (text ~ /^CREATE DATABASE /)
        begin_database(name_at(substr(text, length("CREATE DATABASE ") + 1)))
    if (databases && text ~ /^CREATE EXTENSION IF NOT EXISTS "?pg_cron"? /)
        create_pg_cron(text)
    else if (databases)
        print rename_database(text, temporary)
    else
        pass_global(text)
}

function pass_line() {
    if (/^-- Roles that exist stay as they are\.$/)
        keeps_roles = 1
    else if ($0 == "-- end of " prefix && has_end)
        printf "" > (scratch "/complete")
    if (/^\\connect /)
        connect($0)
    else
        print
}
