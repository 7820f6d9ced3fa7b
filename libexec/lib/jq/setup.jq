# setup.jq: what the answers of `caxton setup` mean. receiver, heartbeat and destination take an answer, and give an object, or a
# text that says what is wrong. That text never quotes the answer, which may be a secret.

def trimmed: sub("\\A\\s+"; "") | sub("\\s+\\z"; "");

def percent_decoded:
    def number($base): reduce .[] as $digit (0; . * $base + $digit);
    def byte: ascii_downcase | explode | map(if . > 57 then . - 87 else . - 48 end) | number(16);
    gsub("(?<character>%[0-7][0-9a-f]|%[c-f][0-9a-f](%[89ab][0-9a-f]){1,3})";
        .character[1:] / "%" | map(byte) | [.[0] % [128, 32, 16, 8][length - 1], .[1:][] % 64] | [number(64)] | implode; "i");

def query: [scan("[?&]([^=&]+)=?([^&]*)") | {key: .[0], value: (.[1] | percent_decoded)}] | from_entries;

def is_web_url: test("\\Ahttps?://[^/\\s]\\S*\\z");

# ---- alerts

def kind_of_url:
    if test("^https?://[^/]*ntfy") then "ntfy"
    elif test("^https?://hooks\\.slack(-gov)?\\.com[:/]|/api/webhooks/[0-9]+/[^/]+/slack$") then "slack"
    elif test("^https?://([a-z]+\\.)?discord(app)?\\.com[:/]") then "discord"
    elif test("^https?://api\\.telegram\\.org[:/]") then "telegram"
    elif test("^https?://[^/]*\\.(logic\\.azure|api\\.powerplatform|webhook\\.office)\\.com[:/]") then "teams"
    else "webhook" end;

# The bodies are the recipes of doc/receivers.md.
def web_action:
    {type: "webhook", url_file: "secrets/notify.url"} +
    if .kind == "discord" then
        {body: {content: "```\n{{text|chat|1700}}\n```\n{{link}}", allowed_mentions: {parse: []}, flags: 4}, not_urgent: {flags: 4100}}
    elif .kind == "telegram" then
        {body: {chat_id: (.url | query.chat_id), text: "{{text|chat|4096}}", link_preview_options: {is_disabled: true}},
         not_urgent: {disable_notification: true}}
    elif .kind == "teams" then
        {body: {type: "message", attachments: [{contentType: "application/vnd.microsoft.card.adaptive", content: {
            type: "AdaptiveCard", version: "1.2",
            body: [{type: "RichTextBlock", inlines: [{type: "TextRun", text: "{{text|chat|4000}}"}]}]}}]}}
    else {type: .kind} end;

def mail_action:
    (ltrimstr("mailto:") | sub("\\?.*"; "") | percent_decoded / ",") as $to
    | {type: "smtp", from: $to[0], $to} + (query | if .server then . else {server: "localhost", tls: "none"} + . end);

def receiver:
    if test("\\A(mailto:\\S+|[^\\s:/@]+@[^\\s:/@]+)\\z") then {kind: "mail", alerts: {actions: {page_oncall: mail_action}}}
    else
        [capture("\\A((?<kind>ntfy|slack|discord|telegram|teams|webhook)\\+)?(?<url>\\S+)\\z")][0]
        | if .url // "" | is_web_url | not then "expected one URL that begins with https://, http:// or mailto:"
          else
            .kind = (.kind // (.url | kind_of_url))
            | if .kind == "telegram" and (.url | query.chat_id | not) then "the URL for Telegram must end in /sendMessage?chat_id=ID"
              else
                # Without `wait`, Discord does not report a message that it could not save.
                .url += (if .kind == "discord" and (.url | contains("?") | not) then "?wait=true" else "" end)
                | .alerts.actions.page_oncall = web_action
              end
          end
    end;

def heartbeat:
    if is_web_url then {url: ., alerts: {heartbeat: {url: null, url_file: "secrets/heartbeat.url"}}}
    else "expected one URL that begins with https:// or http://" end;

# ---- backups

# The query of a storage's URL, as keys of a destination.
def storage_options:
    .rest // "" | query | with_entries(
        if IN(.key; "path_style", "off_host", "pruned_elsewhere") and IN(.value; "1", "true", "0", "false")
        then .value |= IN("1", "true") else . end);

def file_destination:
    capture("\\Afile://(localhost)?(?<path>/[^?]*)(?<rest>\\?.*)?\\z") | {type: "local", path: (.path | percent_decoded)} + storage_options;

def sftp_destination:
    capture("\\Asftp://(?<user>[^/:?]+)@(\\[(?<address>[^]]+)\\]|(?<host>[^/:?@]+))(:(?<port>[0-9]+))?(?<path>/[^?]*)?(?<rest>\\?.*)?\\z")
    | {type: "sftp", host: (.host // .address), port: (.port // "22" | tonumber), user: (.user | percent_decoded),
       path: (.path // "/~" | percent_decoded | sub("^/~/?$"; "~") | ltrimstr("/~/"))} + storage_options;

def s3_destination:
    capture("\\As3://(?<bucket>[^/:?@]+)/*(?<prefix>[^?]+)?(?<rest>\\?.*)?\\z")
    | {type: "s3", bucket, prefix} + storage_options
    | with_entries(select(.value != null));

def destination:
    if startswith("/") then {type: "local", path: .}
    else sftp_destination // s3_destination // file_destination
        // "expected sftp://USER@HOST[:PORT]/~/PATH or s3://BUCKET[/PREFIX], without a password, or a directory that begins with /" end;

# Takes the destinations, and gives {list, index}. One at the same place keeps its other keys; a new place replaces the first.
def place_destination($new):
    def place: [.type, .host, .port // 22, .user, .bucket, .endpoint, (.path // .prefix // "" | rtrimstr("/"))];
    (map(place == ($new | place)) | index(true)) as $index
    | if $index then {list: (.[$index] += $new), $index} else {list: (.[0] = $new), index: 0} end;
