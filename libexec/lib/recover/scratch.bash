# recover/scratch.bash: the files below $scratch that several functions of a recovery or a move use; sourced by move/beside.bash.
#
# Work that runs beside other work has a $scratch of its own, and shares only what the first three lists name. Every other file is
# its own. test/bats/recover-steps.bats holds these lists against the code, so a misspelt name does not pass for a missing file.
# shellcheck shell=bash
# shellcheck source=../recover/variables.bash
source "${BASH_SOURCE[0]%/*}/variables.bash"

# All add lines to the same file.
scratch_appended=(
    restored    # {what, id, from} for the result
    missing     # {what, reason, command} for the result
    awaits-disk # the paths at which a disk is still to be mounted
    shown       # the texts that the terminal has (core/steps.bash)
)

# Work beside gets these if they exist when it starts. Those that it makes are ours when it has ended.
scratch_shared=(
    kit.json          # the kit's inventory
    credentials       # a copy of --credentials-file
    survey.json       # what the storage has
    survey            # the files that survey.json names
    host.json         # the lost node's part of survey.json
    owner             # a short-lived owner's certificate, and the configuration of a workstation that asks a living node
    recovery.json     # what is lost (plan.jq)
    old               # config/ and certs/ of the lost node's backup
    living-settings   # the settings that the living nodes have
    config.yaml       # the planned configuration
    planned           # that configuration, with the service files that this host will have
    services.json     # the services' descriptions
    described         # the text of all service files, old and new
    "plan-*"          # the components of a service's backup
    "needs-*"         # what a service's backup has noted, and the owners of its files
    files-are-missing # flag: a file of the node is not back
    left_out          # flag: members with invalid names have been reported (core/cluster.bash)
    "last-*.json"     # the result of a last backup of the hand-over
)

# Work beside makes its own, which replaces ours when it has ended.
scratch_returned=(
    restore.json # the result of the last restore. reload_units goes by its time
)

# Each process has its own. Work beside sees none of ours, so move a name up before such work needs it.
# shellcheck disable=SC2034 # only the test reads it
scratch_own=(
    reason     # why the last command has failed. await_beside takes it over from work that has failed
    stderr     # what the last tool has said
    pid        # of this process (core/journal.bash)
    "beside-*" # the $scratch of work beside

    # the look
    kit             # the opened kit, which all know as $kit_dir
    options.yaml    # the directories of the options, while there is no configuration
    kit-config.json # the configuration in the kit
    present.json    # the storage as it is now, in spite of --as-of
    "sshd-*"        # the host keys and facts of a host that seems lost
    sign-of-life    # what the only host has answered
    answers         # what the known addresses have answered
    members.json    # the members that a living node knows
    backups.json    # the backups to restore
    of-backup.json  # the lost host's configuration, as its backup has it
    of-host.json    # the same, as its record in the storage has it
    old-config.json # both together
    old-host.json   # the lost host's facts, until they are in $kept
    "measured-*"    # the room that each backup will take
    recovering      # the draft of the progress
    copy            # the process id of a rehearsal's copy
    copy.log        # what host-copy has said
    rehearsal.log   # all that was said in the copy
    room.json       # the size of that copy, and its loans (../rehearsal/bare-root.bash)
    handed          # in the copy of a rehearsal: the files and values of its options

    # the node
    csr.pem      # the last request for a certificate
    signed.json  # the CA's answer to it
    person       # the caller's new certificate (node/person.bash)
    unreached    # the hosts that have not taken the revocations
    records.json # the result of storing this host's records

    # the rest of the host, and the services
    fates.json         # the plan for the next restore
    unused             # a target for plans, which is never made
    packages           # the installed packages, with their versions
    "lacks-*"          # what this host lacks for a service
    digests            # the images whose digests Docker in a copy has not kept (../rehearsal/images.bash)
    "unfetched-*"      # why a copy lacks the image with this hash
    "renumbered-*"     # the lent files of an owner whose number is another in the copy
    lacking-images     # the images that can't be fetched
    account-is-missing # flag: a user or group could not be made
    works              # the ways to log in that worked before the old settings were tried
    inventory.json     # the facts of this host
    comparison.json    # how it differs from the lost one
    as-restored        # a file that is to get the new address
    with-new-address   # the same with that address
    address-notes      # what the result says of the files with the old address
    verdicts.json      # whether the sites and checks work here (verdict.jq)

    # a move
    newest.json     # the newest backup of each name
    named           # the ids of the backups that the code names
    dump-is-missing # flag: a database server does not have its data
    trial.json      # how the trial has ended (../move/trial.bash)
    trial.out       # what its half in the copy has printed
    trial.errors    # the same on stderr
    no-room         # flag: the copy has filled the disk
    accepted.json   # what fails, and is accepted
    note            # the draft of the hand-over's note
    unsaved.json    # what no backup has
    behind.json     # all that stays behind
    strays          # the processes of logins that listen on a port
    code-stays      # flag: --undo could not make the code void
)
