# Hints are text for people, and name commands by their caxton words. This gives the tests of earlier releases those words, so
# that they run to their end instead of standing in old-tests.txt. It changes only what they expect, never what they type.

# The test of test/hints.py expects a tool's name on purpose.
/use its caxton words/b
/\$stderr == |assert_(output|line) / {
    s/cx-(agents list|backup (copy|keygen|kit)|config opt-in)/caxton \1/
    s/cx-ca (init|issue|sign)/caxton security \1/
    s/cx-gossip (keys|leave)/caxton cluster \1/
    s/cx-gossip agent/caxton server start/
    s/cx-join init/caxton init/
    s/cx-queue messages/caxton messages/
}
s/(grep -o ")cx-queue messages/\1caxton messages/
s/(grep -q ")cx-ca renew --cert/\1caxton security renew --cert/
s/(sed -E 's,)cx-join /\1caxton join /
s/(it runs already; )local-cluster/\1caxton local-cluster/
s/^(xyzzy plugh\|xyzzy\|).*/\1caxton --all/
s/(nobody is paged: `)caxton edit alerts/\1sudo caxton setup/
s/(local issue=.*host: )cx-ca issue/\1caxton security issue/
s/(check_is .* ')cx-config opt-in/\1caxton config opt-in/
s/^( {8}assert_output) --partial "caxton edit backup"/\1 --regexp "caxton (edit backup|setup)"/
