# Gives a dump of PostgreSQL a search_path in the place of its empty one; postgresql-dump.awk comes before it.
#
# The path begins as that of the database's owner, so that a name which several schemas have means what it meant before.
# All other schemas follow, since an application may set its path when it connects.

function use_path(    path) {
    path = of_owner_here != "" ? of_owner_here : of_database != "" ? of_database : owner in of_role ? of_role[owner] : "'$user'"
    if (owner != "" && match(path, /'\$user'/)) # that would be the superuser
        path = substr(path, 1, RSTART - 1) owner substr(path, RSTART + RLENGTH)
    print "SET search_path TO " path ", public" schemas ";"
}

function note_setting(text,    path, role) {
    match(text, UNQUOTED " SET \"?search_path\"? TO ")
    path = substr(text, RLENGTH + 1, length(text) - RLENGTH - 1)
    role = name_at(substr(text, length("ALTER ROLE ") + 1))
    if (text ~ /^ALTER DATABASE /)
        of_database = path
    else if (text !~ (UNQUOTED " IN DATABASE "))
        of_role[role] = path
    else if (role == owner)
        of_owner_here = path
}

function pass_statement(text) {
    print text
    if (text ~ /^CREATE DATABASE /) {
        owner = of_owner_here = of_database = schemas = ""
    } else if (text ~ /^ALTER DATABASE / && match(text, UNQUOTED " OWNER TO ")) {
        owner = name_at(substr(text, RLENGTH + 1))
    } else if (text ~ /^ALTER (DATABASE|ROLE) / && text ~ (UNQUOTED " SET \"?search_path\"? TO ")) {
        note_setting(text)
    } else if (text ~ /^CREATE SCHEMA /) {
        schemas = schemas ", " name_at(substr(text, length("CREATE SCHEMA ") + 1))
        use_path()
    } else if (text == "SELECT pg_catalog.set_config('search_path', '', false);") {
        use_path()
    }
}

function pass_line() {
    print
}
