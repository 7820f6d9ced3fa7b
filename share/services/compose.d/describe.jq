# Fills $template, which is compose.yaml, with a line of `compose find`. The line comes from another host, so each value is checked.

def checked($what; $pattern): if type == "string" and test($pattern) then . else "the report has a wrong \($what): \(tojson)\n" | halt_error end;
def as_name: checked("name"; "\\A[A-Za-z0-9_][A-Za-z0-9_.-]*\\z");
def as_path: checked("path"; "\\A(/(?!\\.\\.?(/|\\z))[^/[:cntrl:]\u2028\u2029]+)+\\z");

def word: if test("\\A[A-Za-z/-][A-Za-z0-9_./=-]*\\z") and (ascii_downcase | IN("true", "false", "null") | not) then . else tojson end;
def words: map(word) | join(", ");
def list($key): select(length > 0) | "  \($key):", "    - \(.[] | word)";
def is_below($directories): . as $path | any($directories[]; . as $top | $path | startswith($top + "/"));

# fill({EXAMPLE: VALUE}): replaces in one pass, so that a value is never taken for an example.
def fill($values): . as $line | [match($values | keys | join("|"); "g")] | reverse
    | reduce .[] as $found ($line; .[:$found.offset] + $values[$found.string] + .[$found.offset + $found.length:]);

def describe_container:
    (.unit | if . == "" then null else checked("unit"; "\\A\\w[\\w@.:-]*[.]service\\z") end) as $unit
    | ["--\(.kind)", (.name | as_name), (.database | checked("database"; "\\A(postgresql|mariadb)\\z"))] as $words
    | ($words + ["--data=\(.directory | as_path)"]) as $with_data
    | "# The database in the container \(.name); /usr/share/doc/cx/doc/databases.md explains this file.", "user: root", "backup:", "  streams:",
      "    all.sql:",
      ({save: $words, load: ($with_data + ["--unit=\($unit | values)"]), drill: $with_data} | to_entries[]
       | "      \(.key): [/usr/share/cx/services/compose, \([.key] + .value | words)]"),
      "      drill_sandbox: false   # the scratch server is a container without a network",
      "      unit: [\([$unit | values] | words)]";

def describe_project:
    if .problem != null then "\(.problem)\n" | halt_error else . end
    | (.name | checked("project"; "\\A[a-z0-9][a-z0-9_-]*\\z")) as $project
    | {"@my-app": "@\($project)", " my-app": " \($project | word)"} as $names
    | (.databases // []) as $databases
    | [$databases[].path | select(. != "") | as_path] as $dumped
    | ["--directory=\(.directory | as_path)", "--file=\(.files[]? | as_path)", "--env-file=\(.env_files[]? | as_path)",
       "--home=\(.home | values | as_path)", "--network=\(.networks[]? | as_name)", "--optional=\(.optional[]? | as_name)", (.services[]? | as_name)] as $options

    # Docker makes the volume of a dumped database anew. A bind mount is saved empty, for its owner and mode.
    # The project's directory comes first: a restore finds its owner by name, and all others by number.
    | .directory as $directory
    | ([.data[] | select(.kind | IN("directory", "file", "bind", "volume")).path | as_path | select(IN($dumped[]) and endswith("/_data") | not)]
       | unique | . as $all | map(select(is_below($all) | not)) | sort_by(. != $directory)) as $paths
    | [$dumped[] | select(. + "/" | is_below($paths)) | gsub("(?<mark>[*?\\[])"; "[\(.mark)]") | . + "/*", . + ".old-*"] as $exclude
    | (.data | map(select(IN(.path; $dumped[]) | not))) as $undumped
    | [$undumped[] | {system: "it belongs to the host", remote: "it is not on this host", anonymous: "give this volume a name"}[.kind] as $why
       | select($why) | "  # not saved: \(.name | checked("name"; "\\A[^[:cntrl:]\u2028\u2029]+\\z")): \($why)"] as $left_out
    | ((.other_databases | length) > 0 or any($undumped[]; .stream)) as $stops

    | ($template | rtrimstr("\n") / "\n  streams:\n" | map(. / "\n")) as [$head, $stream]
    | [($head[]
        | if startswith("#") then "# The project \($project) of Docker Compose; /usr/share/doc/cx/doc/compose.md explains this file."
          elif startswith("  paths:") then ($paths | list("paths")), $left_out[]
          elif startswith("  exclude:") then $exclude | list("exclude")
          else fill($names + {"--directory=/srv/my-app, db, web": ($options | words), "stop: false": "stop: \($stops)"})
          end),
       (select($databases != []) | "  streams:"),
       ($databases[]
        | {"db.sql": (.service + ".sql" | as_name | word),
           "db, postgresql": ([.service, (.kind | checked("database"; "\\A(postgresql|mariadb)\\z"))] | words),
           "--data=/var/lib/postgresql/data": ("--data=\(.directory | as_path)" | word)} as $values
        | $stream[] | fill($names + $values))]
    | join("\n");

if IN(.kind; "docker", "podman") then describe_container else describe_project end
