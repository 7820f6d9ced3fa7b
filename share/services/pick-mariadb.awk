# The filter of pick-database for a dump of MariaDB or MySQL. With scans=1 it prints "DATABASE name" for each database. Else it
# prints the wanted one. Such a dump has no line ends in its rows, and its programs stand between two lines DELIMITER.
# The dump's accounts are left out.

BEGIN {
    wanted = ENVIRON["WANTED"]
    is_copy = wanted "" != ENVIRON["RENAMED"] ""
    old = quote(wanted)
    new = quote(ENVIRON["RENAMED"])
}

function quote(name) {
    gsub(/`/, "``", name)
    return "`" name "`"
}

function replace(text, from, to,    at, done) {
    while ((at = index(text, from))) {
        done = done substr(text, 1, at - 1) to
        text = substr(text, at + length(from))
    }
    return done text
}

# The head of a trigger is as its author typed it, and may name the database.
function rename_trigger(text,    head) {
    if (!match(toupper(text), /FOR +EACH +ROW/))
        RSTART = length(text) + 1
    else
        in_head = 0
    head = substr(text, 1, RSTART - 1)
    text = substr(text, RSTART)
    return replace(replace(" " head, " " old ".", " " new "."), " " wanted ".", " " new ".") text
}

# A copy must not use the sequences of the original, nor do the work of its events once more.
function rename(text) {
    if (!in_program && text ~ /^(\/\*![0-9]+ )?(DROP DATABASE|CREATE DATABASE|USE) / || text ~ /^ALTER DATABASE `/)
        return replace(text, old, new)
    if (!in_program)
        return text ~ /^ +`/ ? replace(text, "val(" old ".", "val(" new ".") : text
    if (text ~ /^\/\*![0-9]+ CREATE\*\/.*\/\*![0-9]+ EVENT /)
        sub(/ PRESERVE ENABLE /, " PRESERVE DISABLE ", text)
    in_head = in_head || text ~ /^\/\*![0-9]+ CREATE\*\/.*\/\*![0-9]+ TRIGGER /
    return in_head ? rename_trigger(text) : text
}

/^DELIMITER ;;?$/ {
    in_program = /;;/
}

!in_program && /^(\/\*![0-9]+ )?(DROP DATABASE|CREATE DATABASE|USE) [^`]*`/ {
    match($0, /`([^`]|``)+`/)
    name = substr($0, RSTART, RLENGTH)
    is_wanted = name == old
    has_begun = 1
    if (scans && /^CREATE/)
        print "DATABASE " replace(substr(name, 2, length(name) - 2), "``", "`")
}

# What follows the databases is about accounts.
!in_program && /^(USE mysql;$|-- Dump completed|-- MariaDB database cluster dump complete$)/ {
    is_wanted = 0
}

/./ {
    has_end = /^-- (Dump completed|MariaDB database cluster dump complete$)/
}

scans {
    next
}

# A view that calls a stored function is refused in a copy, where its definer has no rights. Its last line tells.
is_wanted && is_copy && !in_program && /^\/\*!500(01 CREATE ALGORITHM|13 DEFINER|01 VIEW )/ {
    view = view $0 "\n"
    if (/^\/\*!50001 VIEW / && !/`\(/)
        printf "%s", view
    if (/^\/\*!50001 VIEW /)
        view = ""
    next
}

is_wanted {
    print is_copy ? rename($0) : $0
}

!has_begun && /^(\/\*M?![0-9]+(\\-| +SET )|SET NAMES |INSTALL PLUGIN )/ {
    print
}

END {
    if (!has_end)
        exit 65
    if (!scans)
        print "-- Dump completed"
}
