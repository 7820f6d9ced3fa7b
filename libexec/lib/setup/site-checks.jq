# Takes [the checks of `websites`], and gives {host, checks} of the site $name, which is a site or websites.CHECK in lower case.
# A check belongs to a site by the rule of tools/health/services/sites.c.

def own_site: .http // "" | ascii_downcase | sub("^https?://([^/?#]*@)?"; "") | sub("/*([?#;].*)?$"; "");

def site($checks):
    (.value | own_site) as $own
    | ($checks[.key | rtrimstr("-app")] | own_site) as $front
    | if $own | startswith($front) then $own else $front end;

(.[0] // {}) as $checks
| [$checks | to_entries[] | {key, site: site($checks)} | select(.site != "")]
| (first(.[] | select("websites." + (.key | ascii_downcase) == $name).site) // $name) as $site
| {host: ($site | sub("(:[0-9]+)?(/.*)?$"; "")), checks: map(select(.site == $site).key)}
