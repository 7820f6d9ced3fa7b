# Turns share/schemas/*.json into the table of types that lib/base/json_types.c reads; the build runs it (jq -nr).
#
# A line is NAME, a tab, and a type. A type is the letters of what is allowed (s: text, i: integer, n: number, b: boolean,
# a: array, o: object), or {"is": LETTERS, "fields": {KEY: TYPE}, "rest": TYPE of other fields, "items": TYPE, "relayed": true}.
# What has no type may be anything. Each route of node-answers.json gets a line of its own.

def letter:
    if . == "null" then empty else {string: "s", integer: "i", number: "n", boolean: "b", array: "a", object: "o"}[.]
        // error("unknown type \(.)") end;

def letters_of_values: map(if type == "number" and . == floor then "integer" else type end | letter);

# What a schema says by itself, and what each of its alternatives and references says. All of them are then taken together:
# otherwise a node could choose the alternative that does not name a field, and put anything into that field.
def parts($all; $file):
    objects
    | {$file, schema: .},
      ((.anyOf, .oneOf, .allOf | arrays[]), .then, .else | parts($all; $file)),
      (.["$ref"] // empty | . as $reference | split("#") as [$name, $pointer] | (if $name == "" then $file else $name end) as $file
       | $all[$file] | getpath($pointer // "" | split("/")[1:] | map(if test("^[0-9]+$") then tonumber else . end))
       | . // error("no such schema: \($reference)") | parts($all; $file));

# The input is a list of {file, schema}. $depth ends a schema that contains itself.
def type_of($all; $depth):
    [.[] | .file as $file | .schema | parts($all; $file)] as $parts
    | def below(f): [$parts[] | {file, schema: (.schema | f | objects)}] | select(. != []) | type_of($all; $depth + 1);
      [$parts[].schema | if has("type") then [.type] | flatten | map(letter)
          elif has("enum") then .enum | letters_of_values
          elif has("const") then [.const] | letters_of_values
          else empty end] as $letters
    | select($depth < 12)
    | {is: ($letters | add // [] | unique | join("")),
       fields: ([$parts[] | .file as $file | .schema.properties // {} | to_entries[] | {key, $file, schema: .value}] | group_by(.key)
           | map({key: .[0].key, value: (first(type_of($all; $depth + 1)) // "")}) | from_entries),
       relayed: (any($parts[].schema; .["x-relayed"]) // ""),
       rest: (first(below(.additionalProperties)) // ""),
       items: (first(below(.items, .prefixItems[]?)) // "")}
    | with_entries(select(.value != "" and .value != {}))
    | if keys - ["is"] == [] then .is // "" else . end;

reduce inputs as $schema ({}; .[input_filename | split("/")[-1]] = $schema)
| . as $all
| to_entries[]
| .key as $file
| if $file == "node-answers.json" then .value.properties | to_entries[] else .key |= rtrimstr(".json") end
| "\(.key)\t\([{$file, schema: .value}] | type_of($all; 0) | tojson)"
