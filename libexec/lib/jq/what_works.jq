# The rules of what-works: which sites a host has, what has worked there, and whether it works now.
#
# What has worked, as host.json has it. Nothing in it changes while all is well:
#
#   checks   {"SERVICE.CHECK": "passed", "failed", or "passed here": it has asked an address of this host}
#   sites    {URL: {code, has_body, is_trusted, is_named}} of the last good answer. is_named: a web server of the host had that name
#
# The verdicts:
#
#   checks   {service, name, status, message}, and `site` for one that looks behind a site
#   sites    {site, url, host, service, message}. `site` is for people: `url` may have a secret. `service` watches it, or is null
#
# Each has `worked`, which is null if that is not known, `verdict`, and after a failure `log`: the last words of its unit, container or web server.
# A verdict is "passed", "failed", "not tried", or "expired": the site answers, and only time has ended its certificate.

def hour: 3600;
def day: 86400;
def usual_wait: 60;
def sites_max: 500;

# ---- the sites

def host_of: ascii_downcase | capture("^([a-z]+://)?([^/?#]*@)?(?<host>\\[[^]]*]|[^/?#:]*)").host;
def is_loopback: test("^(127\\.|\\[?::1]?$|(.*\\.)?localhost$)");
def is_address: test("^[0-9.]+$|:");
def without_secrets: sub("//[^/?#]*@"; "//") | sub("[?#;].*"; "");

def read_served: [split("\n")[] | split(" ") | select(length > 1) | {host: .[0], port: (.[1] | sub(".*:"; ""))}] | unique;

# HTTPS stands for the port 80, too, which mostly leads there. On other ports only an answer shows the scheme.
def served_urls:
    group_by(.host)[] | .[0].host as $host | map(.port) | (if index("443") then . - ["80"] else . end)[]
    | {"80": "http://\($host)/", "443": "https://\($host)/"}[.] // "\($host):\(.)/";

# A check by a public name asks wherever DNS leads, so its URL is asked here instead.
def watched_sites:
    .services[] | . as $service | .checks[]? | select(.http) | (.http | host_of) as $host
    | select(($host | is_loopback | not) and ($service.name == "websites" or ($host | is_address | not)))
    | {url: .http, checks: ["\($service.name).\(.name)"], service: $service.name, user: $service.user, wait: $service.ready_within_seconds,
       status, text, headers_file, insecure, redirects, timeout_seconds};

def place_of: .url | sub("^https?://(?=[^/]*:)"; "") | rtrimstr("/");

# A site that has worked is asked also if its web server no longer has it.
def list_sites($ignored):
    [watched_sites] as $watched
    | ([.worked.sites // {} | to_entries[] | select(.value.is_named).key] + [.served | served_urls]
       | map(select(host_of | IN($ignored[]) | not) | {url: ., checks: []})) as $others
    | $watched + ($watched + $others | unique_by(place_of) | map(select(.checks == []))[:sites_max])
    | [to_entries[] | .value + {number: .key, host: (.value.url | host_of)}];

# A list that may lack sites takes no name away.
def mark_named:
    . as $plan
    | .sites[] |= (.host as $host | .is_named = (any($plan.served[]; .host == $host) or (($plan.is_listed | not) and $plan.worked.sites[.url].is_named == true)));

def visit_line:
    [.number, .url, .timeout_seconds // 10, .redirects // 10, (.status // [] | map(tostring) | join(" ")), .user, .headers_file, .text]
    | map(. // "" | tostring | sub("[\n\u001f][\\s\\S]*"; "") + "\u001f") | add;

# Gives each site that sites/ask.bash has visited its `answer`. That has no code if curl does not run.
def add_answers($records):
    reduce ($records | split("\n")[] | split("\u001f") | select(length > 1))
        as [$number, $url, $code, $ending, $has_body, $has_text, $error, $certificate_error, $log] (.;
        .sites[$number | tonumber] += {$url, $log, answer: {code: ($code | tonumber? // null), $ending, $error, $certificate_error,
                                                            has_body: ($has_body == "true"), has_text: ($has_text == "true")}});

# A site that asks for a login, or has no front page, works while it says so. One that had a page must still have it.
def has_good_code($before):
    .answer.code as $code
    | if .status then any(.status[]; . == $code)
      elif .checks != [] then $code < 400
      elif $before.code then $code < 400 or $code == $before.code
      else $code < 400 or ($code | IN(401, 403, 404)) end;

# Says what is wrong with a site's answer; nothing if it is as good as that of $before.
def find_fault($before):
    .answer as $answer
    | if $answer.error != "" then "it can't be reached: \($answer.error)"
      elif has_good_code($before) | not then "it answers \($answer.code)"
      elif $answer.ending == "loop" and $before.code == 200 then "its redirects go in a circle"
      elif $answer.ending == "page" and ($answer.has_text | not) then "it answers \($answer.code), but without the text \(.text | tojson)"
      elif $answer.code == 200 and $before.has_body and ($answer.has_body | not) then "it answers 200 with an empty page"
      else empty end;

# The default page of a web server answers for any name, but has no certificate for a site of another host.
def may_be_here: .is_named or .insecure or .answer.certificate_error == "";

# ---- the memory: {format, stamp, asked_at, has_failure, checks: {NAME: {passed_at, is_here}}, sites: {URL: {…, passed_at}}}, with times in seconds

def read_memory: (fromjson? | objects | select(.format == 1)) // {format: 1, checks: {}, sites: {}};

# The daemon's results begin anew with each boot.
def remember_checks($results; $addresses):
    .checks as $known
    | if $results == null then . else
        .checks = ([$results.services[] | .service as $service
            | ($known | to_entries[] | select(.key | startswith("\($service)."))),
              (.checks[]? | "\($service).\(.name)" as $key | select(.passed_at or $known[$key] == null)
               | {$key, value: {passed_at: (.passed_at | if . then .[:19] + "Z" | fromdate else 0 end),
                                is_here: (if .address then .address | IN($addresses[]) or is_loopback else $known[$key].is_here end)}})]
            | from_entries)
      end;

# A site that fails at its daily visit gets further ones, for the hours until its last good answer is a day old. A new one may still
# have lacked its application or its certificate.
def is_asking_due($stamp):
    .stamp != $stamp or .asked_at > now or (.has_failure and now - .asked_at > hour) or any(.asked_at, .sites[].passed_at; now - . > day * 5 / 6);

def remember_sites($sites; $stamp):
    .sites as $known
    | . + {$stamp, asked_at: now, has_failure: any($sites[] | select(.answer and .is_named); [find_fault({})] != []),
           sites: ([$sites[] | select(.answer) | $known[.url] as $before
               | {key: .url, value: (
                    if may_be_here and [find_fault({})] == [] then
                        {is_named, passed_at: now} + (.answer | {code, has_body, is_trusted: (.certificate_error == "")})
                    else $before | values | select(now - .passed_at < day) end)}] | from_entries)};

def what_has_worked:
    {checks: (.checks | map_values(if now - .passed_at > day then "failed" elif .is_here then "passed here" else "passed" end)),
     sites: (.sites | map_values(del(.passed_at)))};

# ---- the verdicts

# Services are checked again only while one of their checks is awaited.
def services_to_check:
    if .checks then [.checks[] | select(.is_awaited).service] | unique[]
    else [.sites[] | select(.service == "websites").checks[]] as $asked
        | .services[] | select(.name != "websites" or .error or any(.checks[]; "websites.\(.name)" | IN($asked[]) | not)).name end;

# cx-health calls a failing check ok while its service is starting, which proves nothing here.
def add_checks($documents):
    .checks = [$documents[].services[]? | .service as $service
        | {service, state, log: ([$documents[] | select(.service == $service).log][0] // "")}
          + (.checks[]?, (.error | values | {name: "description", status: "unknown", message})
             | {name, status: (if .starting then "critical" else .status end), message, site, target, address})];

# These are the words of other programs, for which there is no field.
def blames_network:
    "\(.message) \(.log)" | test("network is unreachable|no route to host|ENETUNREACH|EAI_AGAIN|\\bENOTFOUND\\b|getaddrinfo|name resolution"
        + "|name or service not known|(not|n't) (be )?resolve|translate host name|no such host|host not found in|unknown (mysql )?(server )?host|UnknownHost|lookup \\S+ on "; "i");

def judge_site($plan):
    $plan.worked.sites[.url] as $before | .answer as $answer
    | (if $before then $before.is_trusted and (.insecure | not) else .checks != [] and (.insecure | not) end) as $needs_trust
    | .worked = (if $plan.worked == null then null else $before != null or any($plan.worked.checks[.checks[]]; . == "passed here") end)
    | . + first(
        (select($answer.code == null) | {verdict: "not tried", message: $answer.error}),
        (find_fault($before // {}) | {verdict: "failed", message: .}),
        (select($before.is_named and (.is_named | not))
         | {verdict: "failed", message: "no web server of this host has a site with this name"}),
        (select($needs_trust) | $answer.certificate_error | select(. != "")
         | {verdict: (if test("certificate has expired") then "expired" else "failed" end), message: "its certificate is refused: \(.)"}),
        {verdict: "passed", message: "it answers \($answer.code)"})
    # Only its watcher knows of a site that another host serves.
    | .is_here = (.worked or .is_named or .verdict == "passed");

# A check of a port by this host's public name reaches the old machine until DNS has followed.
def asks_old_machine($plan):
    .address and .target != .address and (.address | is_loopback | not) and $plan.worked.checks["\(.service).\(.name)"] == "passed here";

def judge_check($plan):
    $plan.worked.checks["\(.service).\(.name)"] as $before
    | . as $check | [$plan.services[] | select(.name == $check.service).checks[]? | select(.name == $check.name).kind] as [$kind]
    | .worked = (if (.service | IN($plan.excused[]?)) or (.state // "active") != "active" then false
                 elif $before then $before != "failed"
                 elif .name == "description" and any($plan.worked.checks // {} | keys[]; startswith("\($check.service).")) then true
                 else null end)
    | .verdict = (if .status | IN("ok", "warning") then "passed"
                  elif asks_old_machine($plan) or ($plan.is_isolated and $kind == "dns") then "not tried"
                  else "failed" end);

def add_verdicts:
    . as $plan
    | def finish($wait):
          if .verdict == "failed" and $plan.is_isolated and blames_network then .verdict = "not tried" else . end
          | .is_awaited = (.verdict == "failed" and .worked != false and .is_here != false) | .wait = $wait;
    .sites |= map(if .answer then judge_site($plan) | finish(.wait // usual_wait) else . end)
    # The visit stands for the check of a site.
    | [.sites[] | select(.is_here or .service == "websites").checks[]] as $replaced
    | .checks |= map(select("\(.service).\(.name)" | IN($replaced[]) | not) | .service as $service | judge_check($plan)
        | finish([$plan.services[] | select(.name == $service).ready_within_seconds][0] // 0));

def seconds_to_wait: if .is_hurried then 0 else [0, (.sites[], .checks[] | select(.is_awaited).wait)] | max | ceil end;

def verdicts:
    def common: {worked, verdict, message} + if .verdict != "passed" and .log != "" then {log} else {} end;
    {checks: [.checks[] | {service, name, status} + (if .site then {site} else {} end) + common],
     sites: [.sites[] | select(.is_here) | {site: (.url | without_secrets), url, host, service} + common]};

# Whether the site of a check {name, http} of `websites` has passed, with the application behind it. Where a proxy of another host ends
# TLS, this one has only the site's name.
def has_passed_site($verdicts):
    . as $check
    | ($verdicts.sites | map(select(.url == $check.http)) | if length > 0 then . else [$verdicts.sites[] | select(.host == ($check.http | host_of))] end)
    | length > 0 and all(.[], ($verdicts.checks[] | select(.service == "websites" and .name == "\($check.name)-app")); .verdict == "passed");
