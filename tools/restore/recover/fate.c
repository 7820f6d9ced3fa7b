#include "fate.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stddef.h>

#include "base/mem.h"

/* A pattern also stands for all that is below what it matches, and its * crosses no slash. */
#define PATTERNS(...)     \
    {                     \
        __VA_ARGS__, NULL \
    }

/* clang-format off */

/* Not even the directory of old files gets these: the recovery makes cx's own anew, and the others are worth nothing. */
static const char *const dropped[] = PATTERNS(
    "proc", "sys", "dev", "run", "tmp", "var/tmp", "lost+found",
    "etc/caxton", "etc/caxton-senders", "var/lib/caxton", "var/lib/caxton-@(services|settings|rehearsal|move.json*)",
    "@(root|home/*)/.config/caxton", "etc/default/cx", "etc/cron.d/cx-timers",
    "etc/systemd/system.control/*/caxton-recovery.conf",
    "usr/lib/python3*/?(*/)?(*/)?(*/)?(*/)?(*/)?(*/)__pycache__");

/* The new machine stays itself. The table's packages and units are for the shell. */
#define PACKAGES(names)
#define UNITS(names)
#define OWN_UNITS(names)
#define PATHS(...) __VA_ARGS__,
static const char *const of_machine[] = {
#include "../../../share/machine.def"
    NULL};
#undef OWN_UNITS
#undef PATHS

/* The files of cx's own units are dropped, too. */
#define OWN_UNITS(names) "etc/systemd/system/?(*.wants/)@(" names ").@(service|timer|socket|path)",
#define PATHS(...)
static const char *const own_units[] = {
#include "../../../share/machine.def"
    NULL};

/* What a program owns is made by that program. */
static const char *const of_programs[] = PATTERNS(
    "etc/@(passwd|shadow|group|gshadow|subuid|subgid)?(-)", "etc/.pwd.lock",
    "var/lib/@(dpkg|apt|ucf|pam|python|sgml-base|xml-core|containerd)", "var/lib/docker/!(volumes)",
    "var/lib/docker/volumes/backingFsBlockDev", "var/lib/systemd/!(linger)",
    "etc/apt/@(sources.list|mirrors|sources.list.d/@(debian|ubuntu).sources)",
    "etc/@(alternatives|ld.so.cache|ca-certificates.conf|udev/hwdb.bin|.updated)", "var/.updated",
    "usr/lib/locale/locale-archive", "usr/sbin/policy-rc.d");

/* Who may log in, and from where. */
static const char *const of_login[] = PATTERNS(
    "etc/ssh/@(sshd_config|sshd_config.d|sshrc)", "etc/hosts.@(allow|deny)",
    "etc/@(pam.d|security|nsswitch.conf|nologin|shells|sudoers|sudoers.d)",
    "etc/@(nftables*|iptables|ufw|sysctl.conf|sysctl.d)", "etc/default/ufw");

/* Install scripts write here, and people, too. The certificate for tests must fit its key. */
static const char *const generated[] = PATTERNS(
    "usr/!(local)/*", "etc/ssl/certs/!(ssl-cert-snakeoil.pem)");

static const char *const shared[] = PATTERNS(
    "", "@(etc|home|root|opt|srv|mnt|media|usr|var)", "@(home|usr|usr/local)/*", "@(root|home/*)/.@(ssh|config)",
    "var/@(lib|spool|log)", "var/spool/cron?(/crontabs)",
    "etc/@(apt|cron.*|default|pam.d|security|ssh|ssl|sudoers.d|sysctl.d|systemd)", "etc/@(apt|ssh|ssl|systemd)/*");

/* clang-format on */

/* Most patterns begin with another letter than the path, and seeing that costs much less than fnmatch. */
static bool may_match(const char *pattern, const char *path)
{
    return !isalpha((unsigned char)pattern[0]) || pattern[0] == path[0];
}

static bool has_match(const char *const *patterns, const char *path, int flags)
{
    for (; *patterns != NULL; patterns++)
        if (may_match(*patterns, path) &&
            fnmatch(*patterns, path, FNM_EXTMATCH | FNM_PATHNAME | flags) == 0)
            return true;
    return false;
}

static bool is_among(const char *const *patterns, const char *path)
{
    return has_match(patterns, path, FNM_LEADING_DIR);
}

static bool is_below(const char *pattern, const char *path)
{
    return is_among((const char *const[]){pattern, NULL}, path);
}

/* Install scripts make default sites, welcome pages and empty databases, which the old host had removed. */
static restore_fate decide_new_path(const restore_facts *facts)
{
    const char *path = facts->path;
    const bool is_setting = is_below("etc", path);
    bool was_removed;

    if (facts->here == RESTORE_KIND_FOLDER || facts->is_left_out || facts->is_set_aside ||
        !is_below("@(etc|var|srv|opt)", path) || is_among(of_machine, path) ||
        is_among(of_programs, path) || is_among(of_login, path) || is_among(generated, path))
        return RESTORE_FATE_NONE;
    if (facts->is_packaged) /* only /etc has all of a package's files in the backup */
        was_removed = is_setting && facts->was_packaged && facts->is_installed;
    else if (facts->here == RESTORE_KIND_LINK)
        was_removed =
            facts->leads_to_known && (facts->is_installed || is_below("etc/*/*-enabled", path));
    else
        was_removed = facts->is_installed && !(is_setting && facts->is_other_release);
    return was_removed ? RESTORE_FATE_REMOVED : RESTORE_FATE_NONE;
}

/* The new host's package may be newer, so its content counts. */
static restore_fate decide_unchanged_path(const restore_facts *facts)
{
    if (facts->here == RESTORE_KIND_NONE && is_below("etc", facts->path))
        return RESTORE_FATE_ASIDE;
    return facts->here == facts->saved && facts->saved != RESTORE_KIND_LINK &&
                   (!facts->is_other_release || facts->is_same_in_package ||
                    is_below("etc", facts->path))
               ? RESTORE_FATE_RIGHTS
               : RESTORE_FATE_NONE;
}

/* For a path that a package or an install script of the new host may have, too. */
static restore_fate decide_shared_path(const restore_facts *facts)
{
    const char *path = facts->path;

    if (facts->saved == RESTORE_KIND_FOLDER)
        return RESTORE_FATE_BACK;
    if (facts->leads_nowhere)
        return facts->is_other_release ? RESTORE_FATE_UNFIT : RESTORE_FATE_ASIDE;
    /* An upgrade keeps a changed setting, and replaces a changed program. */
    if (!is_below("etc", path) && facts->is_packaged && facts->here != RESTORE_KIND_FOLDER &&
        !facts->is_same_in_package)
        return RESTORE_FATE_UNFIT;
    if (facts->here == RESTORE_KIND_FOLDER && restore_is_shared(path) &&
        !is_below("@(opt|srv|mnt|media)", path))
        return RESTORE_FATE_UNFIT;
    if (facts->here != RESTORE_KIND_NONE && !facts->was_changed && is_among(generated, path))
        return RESTORE_FATE_ASIDE;
    return RESTORE_FATE_BACK;
}

static restore_fate decide_unlocked_path(const restore_facts *facts)
{
    const char *path = facts->path;
    const bool is_folder = facts->saved == RESTORE_KIND_FOLDER;

    if (facts->is_untouched || is_among(dropped, path) || is_among(own_units, path))
        return RESTORE_FATE_NONE;
    if (facts->saved == RESTORE_KIND_NONE)
        return decide_new_path(facts);
    if (facts->is_set_aside || (facts->is_mounted && !is_folder) || is_among(of_machine, path) ||
        is_among(of_programs, path))
        return RESTORE_FATE_ASIDE;
    if (facts->is_in_shared && facts->was_packaged && !facts->was_changed && !facts->is_placed &&
        (!is_folder || is_below("usr/!(local)", path)))
        return decide_unchanged_path(facts);
    if (!is_folder && is_among(of_login, path))
        return RESTORE_FATE_TRIED;
    if (facts->is_placed)
        return RESTORE_FATE_BACK;
    /* The caller adds its keys to those that are here. */
    if (facts->here != RESTORE_KIND_NONE && cx_ends_with(path, "/.ssh/authorized_keys"))
        return RESTORE_FATE_ASIDE;
    return facts->is_in_shared ? decide_shared_path(facts) : RESTORE_FATE_BACK;
}

restore_fate restore_decide_fate(const restore_facts *facts)
{
    const restore_fate fate = decide_unlocked_path(facts);

    if (facts->is_locked && fate == RESTORE_FATE_BACK)
        return RESTORE_FATE_LOCKED;
    return facts->is_locked && fate == RESTORE_FATE_RIGHTS ? RESTORE_FATE_NONE : fate;
}

bool restore_is_shared(const char *path)
{
    return has_match(shared, path, 0);
}

bool restore_is_of_machine(const char *path)
{
    return is_among(own_units, path) || is_among(of_machine, path) || is_among(of_programs, path) ||
           is_below("etc/ssh/ssh_host_*", path);
}

bool restore_is_of_system(const char *path)
{
    return is_among(dropped, path) || is_among(own_units, path) || is_among(of_machine, path) ||
           is_among(of_programs, path) || is_among(generated, path);
}
