# The filter of pick-database for a dump of MariaDB or MySQL. With scans=1 it prints "DATABASE name" for each database. Else it
# prints the wanted one. Such a dump has no line ends in its rows, and its programs stand between two lines DELIMITER.
# The dump's accounts are left out.
#
# A copy must write nothing into the original. So it lacks all triggers, and the routines, events and views that name the original.
# The scan prints "LACKS kind name" for each of them, and the second run finds these lines in $SCANNED.

BEGIN {
    wanted = ENVIRON["WANTED"]
    is_copy = wanted "" != ENVIRON["RENAMED"] ""
    old = quote(wanted)
    new = quote(ENVIRON["RENAMED"])
    count = split(ENVIRON["SCANNED"], lines, "\n")
    while (count)
        is_scanned[lines[count--]] = 1
    NAME = "(`[^`]*`)+|(\"[^\"]*\")+|[^ \t\n.(`\"]+"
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

function has_word(text, word,    at) {
    text = " " tolower(text) " "
    word = tolower(word)
    while ((at = index(substr(text, 2), word))) {
        if ((substr(text, at, 1) substr(text, at + 1 + length(word), 1)) !~ /[a-z0-9_$]/)
            return 1
        text = substr(text, at + 1)
    }
    return 0
}

# Returns the kind and name of what this statement between the lines DELIMITER makes, if a copy lacks that.
function name_lacking(text,    kind) {
    sub(/DEFINER=[^ ]*/, "", text)
    if (text !~ /^(\/\*![0-9]+ )?CREATE/ || !match(toupper(text), /(TRIGGER|EVENT|PROCEDURE|FUNCTION|PACKAGE BODY|PACKAGE)[ \t\n]+(IF NOT EXISTS )?/))
        return ""
    kind = tolower(substr(text, RSTART, RLENGTH))
    sub(/[ \t\n]+(if not exists )?$/, "", kind)
    text = substr(text, RSTART + RLENGTH)
    if (kind != "trigger" && !has_word(text, wanted) && !has_word(text, old))
        return ""
    match(text, "^(" NAME ")(\\.(" NAME "))?")
    return kind " " substr(text, 1, RLENGTH)
}

# A copy must not use the sequences of the original.
function rename(text) {
    if (text ~ /^(\/\*![0-9]+ )?(DROP DATABASE|CREATE DATABASE|USE|ALTER DATABASE) /)
        return replace(text, old, new)
    return text ~ /^ +`/ ? replace(text, "val(" old ".", "val(" new ".") : text
}

# A copy must not do the work of its events once more.
function pass_program(text,    lacking) {
    lacking = name_lacking(text)
    if (text ~ /^\/\*![0-9]+ CREATE\*\/[^\n]*\/\*![0-9]+ EVENT /)
        sub(/ PRESERVE ENABLE /, " PRESERVE DISABLE ", text)
    if (scans && lacking != "")
        print "LACKS " lacking
    else if (!scans && lacking == "")
        print text ~ /^ALTER DATABASE / ? rename(text) : text
}

# A view that calls a stored function is refused in a copy, where its definer has no rights.
function pass_view(text, last_line,    name, query) {
    match(last_line, /(`[^`]*`)+/)
    name = substr(last_line, RSTART, RLENGTH)
    query = substr(last_line, RSTART + RLENGTH)
    if (!scans) {
        if (!(("LACKS view " name) in is_scanned))
            print text
    } else if (query ~ /`\(/ || index(query, old "."))
        drop_view(name)
    else
        query_of[name] = query
}

# A view of a missing view would keep the server from being dumped.
function drop_view(name) {
    print "LACKS view " name
    dropped[++drops] = name
}

function drop_dependent_views(    at, name) {
    for (at = 1; at <= drops; at++)
        for (name in query_of)
            if (index(query_of[name], dropped[at])) {
                query_of[name] = ""
                drop_view(name)
            }
}

# Rows are nearly all lines.
/^(\(|INSERT INTO )/ && !in_program {
    has_end = 0
    if (is_wanted && !scans)
        print
    next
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

is_wanted && is_copy && in_program && !/^DELIMITER ;;$/ {
    held = held == "" ? $0 : held "\n" $0
    if (/;;$/) {
        pass_program(held)
        held = ""
    }
    next
}

is_wanted && is_copy && /^\/\*!500(01 CREATE ALGORITHM|13 DEFINER|01 VIEW )/ {
    held = held == "" ? $0 : held "\n" $0
    if (/^\/\*!50001 VIEW /) {
        pass_view(held, $0)
        held = ""
    }
    next
}

scans {
    next
}

is_wanted {
    print is_copy ? rename($0) : $0
}

!has_begun && /^(\/\*M?![0-9]+(\\-| +SET )|SET NAMES |INSTALL PLUGIN )/ {
    print
}

END {
    if (!has_end || held != "")
        exit 65
    if (scans)
        drop_dependent_views()
    else
        print "-- Dump completed"
}
