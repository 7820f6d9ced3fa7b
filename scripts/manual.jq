# Pages of the manual from what `cx-TOOL --describe` prints; see scripts/manual. Input: that document; $date,
# $examples, $files and $environment are texts, $others the names of the other programs.

# Much quicker than gsub, which compiles its pattern again for each match.
def replace($text; $by): split($text) | join($by);

# Text for troff: a line that begins with a full stop or an apostrophe would be a request.
def plain: "\n" + . | replace("\\"; "\\e") | replace("-"; "\\-") | replace("\n."; "\n\\&.") | replace("\n'"; "\n\\&'") | .[1:];
# What is typed as it stands: no typographic quotes.
def typed: replace("\\"; "\\e") | replace("-"; "\\-") | replace("'"; "\\(aq") | replace("`"; "\\(ga")
    | replace("^"; "\\(ha") | replace("~"; "\\(ti") | if startswith(".") then "\\&" + . else . end;
def bold: "\\fB\(typed)\\fR";
def italic: "\\fI\(typed)\\fR";
def paragraphs: split("\n") | map(select(. != "") | ".PP", plain);

# What script_usages of scripts/manual prints: names and usage texts in turn, each ended by a NUL.
def usages: split("\u0000") | range(0; length - 1; 2) as $at | {name: .[$at], usage: (.[$at + 1] | sub("\n+\\z"; ""))};

def title($name; $section):
    ".\\\" Made by scripts/manual; not to be edited.",
    ".TH \($name | ascii_upcase | typed) \($section) \($date) \"cx \(.version)\" \"cx manual\"";

def option:
    ".TP",
    ("--\(.name)" | bold) + (if .value then " \(.value | italic)" else "" end) + (if .repeatable then "…" else "" end),
    (.help + (if .ids then "; `-`: those on stdin" else "" end) | plain) + (if .default and .kind != "flag" then " (default \(.default | bold))" else "" end);

def command($program):
    ".SS \(.name | typed)",
    "\("\($program) \(.name)" | bold) [\("options" | italic)]" + (if .arguments then " \(.arguments | italic)" else "" end),
    ".PP",
    ((.summary[:1] | ascii_upcase) + .summary[1:] | plain) + "."
        + (if .streams then " Prints one JSON document a line." else "" end)
        + (if .changes then " It can change something: \("--dry-run" | bold) tells what would be done." else "" end),
    (.description // "" | paragraphs[]),
    (.ids // empty | "`-` reads \(.kind)s from stdin, as `\(.listing)` prints them." | paragraphs[]),
    (.options[] | option);

def meaning: {
    "64": "usage: wrong words or options", "65": "bad input data", "66": "no such input",
    "69": "a peer or a service is unavailable", "70": "internal: a fault of the program",
    "73": "can't create", "74": "input or output failed", "75": "not now: try again",
    "76": "a peer does not keep to the protocol", "77": "permission denied", "78": "the configuration is wrong"
}[tostring] // "";

def statuses:
    ".TP", ("0" | bold), "done, or the answer is yes",
    ".TP", ("1" | bold), "the answer is no: a check failed, or work is left",
    (group_by(.exit)[] | ".TP", (.[0].exit | tostring | bold),
        (.[0].exit | meaning | plain) + " (\([.[].code] | join(", ")))"),
    ".PP",
    "An error is one line on standard error: JSON with its code, message and hint, or plain words on a terminal. Ended by a signal, a program ends by that signal.";

# Lines `COMMAND  # what it does` of share/man/examples that use this program.
def examples($program):
    [$examples | split("\n")[] | select(test("(^|[|(] *)\($program) ")) | capture("^(?<run>.*?) +# (?<what>.*)$")]
    | if . == [] then empty else ".SH EXAMPLES",
        (to_entries[] | (if .key > 0 then ".PP" else empty end), (.value.what | plain) + ":",
            ".PP", ".in +4n", ".nf", (.value.run | typed), ".fi", ".in") end;

# Lines `NAME | PROGRAMS | what it is` of share/man/files and share/man/environment, * for every program.
def named($table; $title; $program):
    [$table | split("\n")[] | split("|") | select(length == 3) | map(gsub("^ +| +$"; ""))
     | select(.[1] == "*" or any(.[1] | split(" ")[]; . == $program))]
    | ".SH \($title)", (.[] | ".TP", (.[0] | bold), (.[2] | plain));
def variables($program): named($environment; "ENVIRONMENT"; $program);
def files($program): variables($program), named($files; "FILES"; $program);

def see_also($program):
    ".SH SEE ALSO",
    ([$others | split(" ")[] | select(. != $program and . != "")]
     | map(".BR \(typed) (1),") | .[]), ".BR caxton.conf (5),", ".BR cx\\-agent (7)";

# Markdown within a line: `code`, **bold** and links. Other pages of doc are named by their files.
def inline: split("`") | to_entries
    | map(if .key % 2 == 1 then .value | bold
          else .value | gsub("\\[(?<text>[^]]*)\\]\\([^)]*\\)"; .text) | gsub("[*][*]"; "") | plain end)
    | join("") | gsub("^(?<d>[.'])"; "\\&\(.d)");

def cells: replace("\\|"; "\u0001") | split("|")[1:-1] | map(gsub("^ +| +$"; "") | replace("\u0001"; "|"));

# The text of a table's row. In a table of keys the meaning comes first, then each other cell with the name of its column.
def row_text($head):
    if $head[:2] != ["key", "type"] then .[1:] | map(inline) | join(" ")
    else [(.[-1] | inline),
          (range(1; length - 1) as $at | select(.[$at] != "–") | "\($head[$at]): \(.[$at])" | inline)] | join("\n.br\n") end;

# A page of doc: headings, paragraphs, lists, tables of at least two columns, and blocks of code.
def document:
    def add($lines): .lines += $lines | .is_apart = false;
    def paragraph: if .is_apart then add([".PP"]) else . end;
    (.text | split("\n")) as $text
    | title(.name; .section), ".SH NAME", "\(.name | typed) \\- \($text[0] | sub("^# [^:]*: "; "") | plain)", ".SH DESCRIPTION",
    (if .section == "5" then ".ad l", ".nh" else empty end), # its lines have many long names
    (reduce $text[1:][] as $line ({lines: [], is_apart: false, is_code: false};
        if .is_code and ($line | startswith("```")) then add([".fi", ".in"]) | .is_code = false | .is_apart = true
        elif .is_code then add([$line | if . == "" then ".sp" else typed end])
        elif $line | startswith("```") then paragraph | add([".in +4n", ".nf"]) | .is_code = true
        elif $line | startswith("## ") then add([".SH \($line[3:] | typed)"])
        elif $line | startswith("<!--") then .
        elif $line == "" then .is_apart = (.lines != [] and (.lines[-1] | startswith(".SH") | not))
        elif $line | test("^[|][-| ]+$") then .lines = .lines[:-3] | .head = .cells # what stands above is the table's head
        elif $line | startswith("|") then
            .head as $head | .cells = ($line | cells) | add([".TP", (.cells | (.[0] | inline), row_text($head))])
        elif $line | startswith("- ") then add([".IP \\(bu 2", ($line[2:] | inline)])
        else paragraph | add([$line | inline]) end) | .lines[]),
    see_also("");

def page:
    .program as $program
    | title($program; 1),
    ".SH NAME", "\($program | typed) \\- \(.summary | plain)",
    ".SH SYNOPSIS", "\($program | bold) \("COMMAND" | italic) [\("options" | italic)] [\("arguments" | italic)]",
    ".PP", "\($program | bold) \("COMMAND --help" | bold) | \("--version" | bold) | \("--describe" | bold)",
    ".SH DESCRIPTION",
    "Each command prints one JSON document on standard output, or a short table when that is a terminal. \("-" | bold) in place of an argument reads JSON from standard input: what one program prints, the next one takes.",
    ".PP",
    "Durations are written as 250ms, 30s, 5m, 1h or 30d, sizes as 64K, 10M or 2G; options as --name value or --name=value.",
    ".SH COMMANDS",
    (.commands[] | command($program)),
    ".SH OPTIONS OF EVERY COMMAND",
    (.common_options[] | option),
    ".SH EXIT STATUS",
    (.errors | statuses),
    files($program),
    examples($program),
    see_also($program);

# What the completion asks for, as lines of bash: arrays by words.
def word_kind($text):
    ($text // "") as $text
    | if $text == "" then ""
      elif $text | test("^[a-z0-9_.-]+([|][a-z0-9_.-]+)+$") then "=" + ($text | gsub("[|]"; " "))
      elif $text | test("NODE") then "node"
      elif $text | test("DIR|DEST|^D$") then "dir"
      elif $text | test("FILE|PATH|SPEC|^F$") then "file"
      else "" end;

# From a list of texts `WORD WORD…`: which words may follow which.
def next_words:
    map(split(" ") | . as $words | range(1; length) | {key: ($words[0:.] | join(" ")), word: $words[.]})
    | group_by(.key)[] | @sh "_cx_next[\(.[0].key)]=\(map(.word) | unique | join(" "))";

def completion:
    .program as $program | .common_options as $common
    | ([.commands[] | "\($program) \(.name)"] | next_words),
    (.commands[] | "\($program) \(.name)" as $words
     | @sh "_cx_options[\($words)]=\([.options[], $common[] | "--\(.name)"] | unique | join(" "))",
       @sh "_cx_arguments[\($words)]=\(word_kind(.arguments))",
       (.options[], $common[] | select(.kind != "flag") | @sh "_cx_values[\("\($words) --\(.name)")]=\(word_kind(.value))"));
