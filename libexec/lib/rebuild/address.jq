# Says which of the old machine's own addresses and network cards this one lacks, and what takes their place. Pure: the input is
# host.json, $links is the answer of `ip -details address`, and $routes has the default routes.
#
# Prints OLD=NEW for each. NEW is empty where it is not plain: this host has none of that kind, or one of the hosts has several.

def kind:
    if contains(":") then (if test("^f[cd]..:") then "private IPv6" else "public IPv6" end)
    elif test("^(10|192\\.168|172\\.(1[6-9]|2[0-9]|3[01])|100\\.(6[4-9]|[7-9][0-9]|1[01][0-9]|12[0-7]))\\.") then "private"
    elif startswith("169.254.") then "link"
    else "public" end;

# Takes the addresses of the machine itself, by the rule of host-facts: those of hardware, and of the card with the default route.
def own_addresses:
    [$links[] | select((.linkinfo.info_kind == null and .link_type == "ether") or IN(.ifname; $routes[].dev))
        | {interface: .ifname} + (.addr_info[] | select(.scope == "global" and (.temporary or .deprecated | not)) | {address: .local})];

def only: if length == 1 then .[0] else "" end;
def cards: map(.interface) | unique;
def kinds_of($card): [.[] | select(.interface == $card).address | kind];

[.addresses[]? | select(.is_own and (.address + .interface | test("\\A[-A-Za-z0-9_.:]+\\z")))] as $old
| own_addresses as $new
| (([$old[].address] | unique) - [$links[].addr_info[].local]) as $lost
| (([$new[].address] | unique) - [$old[].address]) as $gained
| (($old | cards) - [$links[].ifname]) as $lost_cards
| (($new | cards) - ($old | cards)) as $gained_cards
| ($lost[] | kind as $kind
   | "\(.)=" + if ($lost | map(select(kind == $kind)) | length) > 1 then "" else $gained | map(select(kind == $kind)) | only end),
  # With fewer cards, the rules for a private network could end up on the public card.
  ($lost_cards[] | . as $card
   | "\(.)=" + if ($lost_cards | length) != ($gained_cards | length) then ""
               elif ($lost_cards | length) == 1 then $gained_cards[0]
               else [$gained_cards[] | . as $other | select(IN($new | kinds_of($other)[]; $old | kinds_of($card)[]))] | only end)
