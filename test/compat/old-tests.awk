# Judges what bats printed for one file of an earlier release, and prints TAP. The first input is old-tests.txt, the second the log.
# Variables: version, file, and partial if only some of the file's tests ran.

function report(good, text) {
    print (good ? "ok" : "not ok") " - " version " " file ": " text
}

FILENAME == ARGV[1] {
    if (/^[^ ]/ || /^$/)
        reason = /^(format|corrected|security): ./ || (/^as in 0\.3\.0: ./ && version == "0.2.0") ? $0 : ""
    else if (index("," $1 ",", "," version ",") && $2 == file ":")
        listed[substr($0, index($0, ": ") + 2)] = reason
    next
}

/^1\.\.[0-9]+$/ { planned = substr($0, 4) }

/^(not )?ok [0-9]+ / {
    results++
    name = $0
    sub(/^(not )?ok [0-9]+ /, "", name)
    remark = match(name, / # (skip|timeout after ).*/) ? substr(name, RSTART) : ""
    name = substr(name, 1, length(name) - length(remark))
    seen[name] = 1
    show_output = 0
    if (/^ok/ && (remark != "" || !(name in listed) || listed[name] ~ /\(depends on the load\)$/))
        report(1, name remark)
    else if (/^ok/)
        report(0, name " (passes, but is listed)")
    else if (listed[name] != "")
        report(1, name " (fails, as listed)" remark)
    else {
        report(0, name remark)
        show_output = 1
    }
    next
}

show_output

END {
    if (planned == "" || results != planned + 0)
        report(0, "only " results + 0 " of its tests ran")
    for (name in listed)
        if (!partial && !(name in seen))
            report(0, name " (is listed, but did not run)")
}
