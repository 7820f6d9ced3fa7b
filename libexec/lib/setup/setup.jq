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

def is_storage_box: ascii_downcase | endswith(".your-storagebox.de");

# A Storage Box of Hetzner's takes keys in OpenSSH's format only on port 23.
def sftp_destination:
    capture("\\Asftp://(?<user>[^/:?]+)@(\\[(?<address>[^]]+)\\]|(?<host>[^/:?@]+))(:(?<port>[0-9]+))?(?<path>/[^?]*)?(?<rest>\\?.*)?\\z")
    | {type: "sftp", host: (.host // .address), port: (.port // if .host // "" | is_storage_box then 23 else 22 end | tonumber),
       user: (.user | percent_decoded),
       path: (.path // "/~" | percent_decoded | sub("^/~/?$"; "~") | ltrimstr("/~/"))} + storage_options;

# As restic and scp write it: a path without a slash at its beginning is in the home directory.
def scp_destination:
    capture("\\A(sftp:)?(?<user>[^/:?]+)@(?<host>[^/:?@]+):(?<path>[^?]*)\\z")
    | select(.path | test("\\A[0-9]+(/|\\z)") | not) # that is meant as a port
    | "sftp://\(.user)@\(.host)\(.path | if startswith("/") then . else "/~/" + ltrimstr("~/") end)" | sftp_destination;

# As Hetzner's console shows it: the name of the server begins with that of the account.
def storage_box_destination:
    capture("\\A((sftp|ssh)://)?((?<user>[^/:?@]+)@)?(?<host>(?<account>[\\w-]+)\\.your-storagebox\\.de)(?<port>:[0-9]+)?(:?(?<path>/.*))?\\z")
    | "sftp://\(.user // .account)@\(.host)\(.port // "")\(.path // "" | sub("^/\\./"; "/~/"))" | sftp_destination;

# Takes the name of a server. If it is a known provider's, gives {host, region, bucket}; the name may lack the last two.
def provider:
    . as $name
    | first(("s3[.-](dualstack\\.)?(?<region>[a-z0-9-]+)\\.amazonaws\\.com",
             "s3\\.(amazonaws|wasabisys)\\.com",
             "s3\\.(?<region>[a-z0-9-]+)\\.(backblazeb2\\.com|wasabisys\\.com|scw\\.cloud|io\\.cloud\\.ovh\\.net)",
             "(?<region>[a-z0-9-]+)\\.(your-objectstorage|digitaloceanspaces|linodeobjects)\\.com",
             "[0-9a-f]{32}\\.([a-z]+\\.)?r2\\.cloudflarestorage\\.com") as $form
        | $name | ascii_downcase | capture("\\A((?<bucket>.+)\\.)?(?<host>\($form))\\z"))
    | if .bucket and (.host | endswith(".backblazeb2.com")) then .bucket = $name[:(.bucket | length)] else . end; # it allows capitals

# A provider's endpoint tells the region. Without an endpoint, the bucket is Amazon's.
def complete_bucket:
    (.endpoint | strings) |= (if contains("://") then . else "https://" + . end)
    | .region //= ((.endpoint // "" | sub("^.*://"; "") | rtrimstr("/") | provider.region) // null)
    | with_entries(select(.value != null))
    | if .bucket == null then "the address lacks the bucket: add /BUCKET"
      elif (.endpoint // $ENV.AWS_ENDPOINT_URL_S3 // $ENV.AWS_ENDPOINT_URL) == null
          and (.region // "us-east-1" | test("\\A[a-z]+(-[a-z]+)+-[0-9]\\z") | not)
      then "Amazon has no such region. For another provider, give https://ENDPOINT/BUCKET"
      else . end;

# The address of a bucket at its server, as a provider's console or restic writes it.
def server_destination:
    capture("\\A(?<restic>s3:(//)?)?(?<scheme>https?://)?(?<host>[\\w.-]+|\\[[0-9a-f:]+\\])(?<port>:[0-9]+)?(/+(?<path>[^?]*))?(?<rest>\\?.*)?\\z")
    | select((.restic or .scheme or (.host | provider)) and (.host | endswith("console.aws.amazon.com") | not))
    | ((.host | provider) // {host}) as $at
    | ([$at.bucket // empty] + (.path // "" | split("/") | map(select(. != "")))) as $parts
    | storage_options as $options
    | {type: "s3", bucket: $parts[0], prefix: ($parts[1:] | if . == [] then null else join("/") end),
       region: $at.region, endpoint: "\(.scheme // "https://")\($at.host)\(.port // "")"}
      + if $at.host | test("^s3[.-].*amazonaws\\.com$") then {endpoint: null} else {} end + $options | complete_bucket;

# A bucket's name may have dots, so only a known provider counts as a server here.
def s3_destination:
    capture("\\As3://(?<bucket>[^/:?@]+)(/+(?<prefix>[^?]+)?)?(?<rest>\\?.*)?\\z") | select([.bucket | provider] == [])
    | {type: "s3", bucket, prefix} + storage_options | complete_bucket;

def destination:
    if startswith("/") then {type: "local", path: .}
    else sftp_destination // s3_destination // file_destination // scp_destination // storage_box_destination // server_destination
        // "expected sftp://USER@HOST[:PORT]/~/PATH, a bucket as https://ENDPOINT/BUCKET or Amazon's s3://BUCKET?region=REGION, without a password, or a directory that begins with /" end;

# What makes a destination the same as another.
def place: [.type, .host, .port // 22, .user, .bucket, .endpoint, (.path // .prefix // "" | rtrimstr("/"))];

# Takes the destinations, and gives {list, index}. One at the same place keeps its other keys; a new place replaces the first.
# A server's key is known for all its directories.
def place_destination($new):
    (map(place == ($new | place)) | index(true)) as $index
    | map(select(.host_key and place[:3] == ($new | place[:3]) and ($new | .host_key or .known_hosts_file | not)) | {host_key}) as [$known]
    | if $index then {list: (.[$index] += $new), $index} else {list: (.[0] = $new + $known), index: 0} end;
