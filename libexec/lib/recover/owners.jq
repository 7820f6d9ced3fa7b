# The owners' certificates in a recovery or a move: see owners.bash. Pure.

# ---- the CA's records: each function gets the certificates of `cx-ca list --all`

def seconds: .issued_at[:19] + "Z" | fromdate;

# Finds the certificate of the bootstrap in records of 0.6.0 or older, which don't say where the key stays. Only bootstrap makes an
# owner's right after the first node's: `cx-join init` makes an admin's in between.
def of_earlier_bootstrap($node):
    sort_by(.issued_at) as [$first, $second]
    | $second | select(.owner and .how == "issued" and $first.kind == "node" and $first.name == $node and seconds - ($first | seconds) <= 120);

def left_on($node):
    [(.[] | select(.owner and .how == "kept on \($node)")), of_earlier_bootstrap($node)]
    | map(select(.reason != "key_compromise") | {name, serial});

# Lists the valid ones, except those that this recovery has left here. --operator would also revoke those, if they have the same name.
def list_others($node; $lost):
    map(select(.owner and .status == "valid" and (.how != "kept on \($node)" or IN(.serial; $lost[].serial)))
        | {name, serial, not_after,
           command: "sudo caxton security revoke --serial \(.serial) --reason key_compromise && sudo caxton security distribute-crl"});

# ---- the result

def list_revoked:
    map(.command = "sudo caxton security issue --operator \(.name | @sh) --role owner --output DIR");

# Gets what was lost: host, ca or cluster.
def describe_old_disk:
    (if . == "host" then "The old disk has this server's secrets, and may have keys that log in here. Count it as"
     else "The old disk has the CA's key. Whoever has that disk is" end) + " root on this server until it is erased.";

# Prints the lines of a result for a person.
def describe_owners:
    ((.revoked_owners // [] | unique_by(.name) | select(length > 0)) as $revoked
     | "The owner's certificate of \($revoked | map(.name) | join(", ")) on the lost host is revoked, and so is each copy of that ~/.config/caxton on a workstation or another host.",
       (if .owner_certificate then "Replace such a copy by \(.owner_certificate) of this host. Or make a certificate for it, on the CA's host:"
        else "To replace such a copy, make a new directory on the CA's host:" end),
       "    \($revoked[].command)"),
    (.other_owners // [] | select(length > 0)
     | "These other owners are root here, too. If the key of one was on the lost host, revoke it on the CA's host:",
       (.[] | "  \(.name), until \(.not_after[:10])", "    \(.command)"));
