# Breaks the lines of a help text anew, for 80 columns. The text of an option stays in its column.

# Splits a line into its head (the indentation, and an option with the gap behind it) and its text.
# jq 1.6 leaves out the groups of an empty match.
def parts:
    capture("^(?<head> +[^ ].{0,36}?  +| *)(?<text>.*)$") as $found
    | {head: ($found.head // ""), text: ($found.text // ""), is_full: (length > 100)};

def blanks: explode | map(32) | implode;

def continues($above): $above.is_full and (.text | test("^(--|$)") | not) and .head == ($above.head | blanks);

def wrapped:
    (.head | blanks) as $indent
    | (.text | split(" ")) as $words
    | reduce $words[1:][] as $word ([.head + $words[0]];
        if (.[-1] + $word | length) < 80 then .[-1] += " " + $word else . + [$indent + $word] end)
    | .[];

reduce (rtrimstr("\n") | split("\n")[] | parts) as $line ([];
    .[-1] as $above
    | if $line | continues($above) then .[-1] += {text: "\($above.text) \($line.text)", is_full: $line.is_full} else . + [$line] end)
| .[] | wrapped
