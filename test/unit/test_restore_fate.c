/* What a recovery does with each path. No other test has the files of boot loaders and disks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "restore/recover/fate.h"

#define NONE    RESTORE_FATE_NONE
#define BACK    RESTORE_FATE_BACK
#define RIGHTS  RESTORE_FATE_RIGHTS
#define ASIDE   RESTORE_FATE_ASIDE
#define UNFIT   RESTORE_FATE_UNFIT
#define TRIED   RESTORE_FATE_TRIED
#define REMOVED RESTORE_FATE_REMOVED

struct row {
    const char *path;
    const char *kinds; /* in the backup and here: f, d, l, or - */
    const char *facts; /* words */
    restore_fate fate;
};

static restore_kind kind_of(char letter)
{
    static const char letters[] = "-fdl";

    return (restore_kind)(strchr(letters, letter) - letters);
}

static void check_rows(const struct row *rows, size_t count)
{
    for (const struct row *row = rows; row < rows + count; row++) {
        const restore_facts facts = {
            .path = row->path,
            .saved = kind_of(row->kinds[0]),
            .here = kind_of(row->kinds[1]),
            .is_untouched = strstr(row->facts, "untouched") != NULL,
            .is_set_aside = strstr(row->facts, "aside") != NULL,
            .is_in_shared = strstr(row->facts, "service") == NULL,
            .is_other_release = strstr(row->facts, "newer") != NULL,
            .was_packaged = strstr(row->facts, "old-package") != NULL,
            .was_changed = strstr(row->facts, "changed") != NULL,
            .is_packaged = strstr(row->facts, "new-package") != NULL,
            .is_same_in_package = strstr(row->facts, "same") != NULL,
            .is_mounted = strstr(row->facts, "mounted") != NULL,
            .is_placed = strstr(row->facts, "placed") != NULL,
            .leads_nowhere = strstr(row->facts, "dead") != NULL,
            .is_left_out = strstr(row->facts, "left-out") != NULL,
            .is_installed = strstr(row->facts, "installed") != NULL,
            .leads_to_known = strstr(row->facts, "known") != NULL,
        };

        if (restore_decide_fate(&facts) != row->fate)
            fail_msg("%s (%s, %s): fate %d, not %d", row->path, row->kinds, row->facts,
                     restore_decide_fate(&facts), row->fate);
    }
}

static void check_paths(const char *const *paths, restore_fate fate)
{
    for (; *paths != NULL; paths++)
        check_rows((const struct row[]){{*paths, "f-", "", fate}, {*paths, "ff", "service", fate}},
                   2);
}

#define PATHS(...) ((const char *const[]){__VA_ARGS__, NULL})
#define ROWS(...)  (const struct row[]){__VA_ARGS__}, CX_COUNT(((const struct row[]){__VA_ARGS__}))

static void the_new_machine_stays_itself(void **state)
{
    (void)state;
    check_paths(
        PATHS("boot/grub/grub.cfg", "boot/initrd.img-6.1.0-30-amd64",
              "boot/efi/EFI/debian/grub.cfg", "vmlinuz", "initrd.img.old",
              "usr/lib/modules/6.1.0-30-amd64/modules.dep", "etc/default/grub",
              "etc/default/grub.d/10_cloud.cfg", "etc/initramfs-tools/conf.d/resume",
              "etc/modprobe.d/blacklist.conf", "etc/fstab", "etc/crypttab", "etc/mdadm/mdadm.conf",
              "etc/lvm/backup/vg0", "etc/systemd/system/srv-data.mount",
              "etc/systemd/system/local-fs.target.wants/srv-data.mount", "etc/hostname",
              "etc/hosts", "etc/resolv.conf", "etc/network/interfaces",
              "etc/network/interfaces.d/50-cloud-init", "etc/netplan/50-cloud-init.yaml",
              "etc/systemd/network/10-eth0.network", "etc/udev/rules.d/70-persistent-net.rules",
              "etc/systemd/system/systemd-networkd.service",
              "etc/systemd/system/multi-user.target.wants/networking.service", "etc/machine-id",
              "etc/os-release", "var/lib/snapd/state.json", "var/snap/amazon-ssm-agent/common/id",
              "var/lib/dbus/machine-id", "etc/systemd/system/sockets.target.wants/ssh.socket",
              "etc/cloud/cloud.cfg", "var/lib/cloud/data/instance-id",
              "opt/digitalocean/bin/droplet-agent",
              "etc/systemd/system/cloud-init.target.wants/cloud-final.service"),
        ASIDE);
}

static void what_a_program_owns_is_not_copied(void **state)
{
    (void)state;
    check_paths(PATHS("etc/passwd", "etc/shadow-", "etc/subuid", "var/lib/dpkg/status",
                      "var/lib/apt/extended_states", "var/lib/docker/overlay2/a/diff/b",
                      "var/lib/docker/volumes/backingFsBlockDev", "etc/apt/sources.list",
                      "etc/apt/sources.list.d/debian.sources", "etc/alternatives/editor",
                      "etc/ld.so.cache", "var/lib/systemd/random-seed",
                      "usr/lib/locale/locale-archive"),
                ASIDE);
    check_paths(PATHS("etc/caxton/backup/identity.txt", "var/lib/caxton-settings/trust/ca.crt",
                      "home/ada/.config/caxton/operator.key", "etc/systemd/system/cx-backup.timer",
                      "etc/systemd/system/timers.target.wants/cx-backup.timer", "tmp/a",
                      "usr/lib/python3/dist-packages/flask/json/__pycache__/tag.cpython-311.pyc"),
                NONE);
}

static void what_people_have_made_comes_back(void **state)
{
    (void)state;
    check_paths(PATHS("etc/wireguard/wg0.conf", "etc/openvpn/server/a.conf",
                      "etc/ssh/ssh_host_ed25519_key", "etc/letsencrypt/archive/a/privkey1.pem",
                      "etc/dhcp/dhcpd.conf", "etc/cloudflared/config.yml", "etc/networks",
                      "etc/passwd.nginx", "etc/apt/sources.list.d/pgdg.list",
                      "etc/systemd/system/cloud-sync.service",
                      "etc/systemd/system/caxton-report.service",
                      "etc/systemd/system/timers.target.wants/cx-offsite.timer",
                      "etc/systemd/system/multi-user.target.wants/wg-quick@wg0.service",
                      "var/spool/cron/crontabs/root", "var/lib/systemd/linger/ada",
                      "var/lib/docker/volumes/a/_data/b", "usr/local/bin/deploy",
                      "usr/local/lib/python3.11/__pycache__/a.pyc", "srv/a/boot/b", "bootstrap.sh",
                      "srv/db/000003.log", "home/ada/.config/systemd/user/a.service"),
                BACK);
}

static void nobody_is_locked_out(void **state)
{
    (void)state;
    check_paths(PATHS("etc/ssh/sshd_config", "etc/ssh/sshd_config.d/10-own.conf", "etc/pam.d/sshd",
                      "etc/security/access.conf", "etc/hosts.deny", "etc/sysctl.d/90-own.conf",
                      "etc/sudoers", "etc/sudoers.d/ada", "etc/nftables.conf",
                      "etc/iptables/rules.v4", "etc/ufw/user.rules"),
                TRIED);
    check_rows(ROWS({"home/ada/.ssh/authorized_keys", "ff", "", ASIDE},
                    {"home/ada/.ssh/authorized_keys", "f-", "", BACK},
                    {"etc/sudoers.d/90-cloud-init-users", "-f", "installed", NONE},
                    {"etc/pam.d/sshd", "ff", "old-package new-package", RIGHTS},
                    {"etc/sudoers.d", "dd", "", BACK}, {"home", "ld", "", UNFIT},
                    {"srv", "ld", "", BACK}));
}

static void packages_are_treated_as_an_upgrade_would(void **state)
{
    (void)state;
    check_rows(ROWS({"etc/nginx/nginx.conf", "ff", "old-package new-package changed newer", BACK},
                    {"etc/nginx/nginx.conf", "ff", "old-package new-package newer", RIGHTS},
                    {"etc/nginx/nginx.conf", "ff", "old-package new-package service", BACK},
                    {"etc/gone.conf", "f-", "old-package", ASIDE},
                    {"usr/bin/su", "ff", "old-package new-package", RIGHTS},
                    {"usr/bin/ping", "ff", "old-package new-package newer", NONE},
                    {"usr/lib/libz.so.1", "ll", "old-package new-package", NONE},
                    {"usr/share/a/b.php", "ff", "old-package new-package changed same", BACK},
                    {"usr/share/a/b.php", "ff", "old-package new-package changed", UNFIT},
                    {"usr/bin/own", "f-", "", BACK}, {"usr/bin/own", "ff", "new-package", UNFIT},
                    {"usr/share/info/dir", "ff", "", ASIDE},
                    {"etc/ssl/certs/ca-certificates.crt", "ff", "", ASIDE},
                    {"etc/ssl/certs/ssl-cert-snakeoil.pem", "ff", "", BACK},
                    {"etc/ssl/certs/own.pem", "f-", "", BACK},
                    {"usr/lib/postgresql/15", "d-", "old-package newer", NONE},
                    {"var/lib/redis", "d-", "old-package", BACK},
                    {"etc/apache2/mods-enabled/php8.2.load", "l-", "dead newer", UNFIT},
                    {"var/www", "ld", "new-package", BACK}));
}

static void what_the_old_host_had_removed_goes(void **state)
{
    (void)state;
    check_rows(
        ROWS({"etc/nginx/sites-enabled/default", "-l", "known", REMOVED},
             {"etc/systemd/system/multi-user.target.wants/apache2.service", "-l", "known installed",
              REMOVED},
             {"etc/systemd/system/multi-user.target.wants/chrony.service", "-l", "known", NONE},
             {"etc/apache2/mods-enabled/php8.4.load", "-l", "installed newer", NONE},
             {"var/www/html/index.html", "-f", "installed newer", REMOVED},
             {"var/www/html/index.html", "-f", "", NONE},
             {"etc/cron.daily/a", "-f", "old-package new-package installed", REMOVED},
             {"etc/cron.daily/a", "-f", "new-package installed", NONE},
             {"etc/dovecot/conf.d/new.conf", "-f", "installed newer", NONE},
             {"var/lib/a/schema", "-f", "old-package new-package installed", NONE},
             {"var/lib/mysql/ibdata1", "-f", "installed left-out", NONE},
             {"etc/resolv.conf", "-f", "installed", NONE}, {"usr/share/a", "-f", "installed", NONE},
             {"home/admin/a", "-f", "installed", NONE}));
}

static void the_caller_has_the_last_word(void **state)
{
    (void)state;
    check_rows(ROWS(
        {"srv/data/a", "ff", "untouched", NONE}, {"srv/data/a", "-f", "untouched installed", NONE},
        {"etc/cron.d/a", "f-", "aside", ASIDE}, {"usr/bin/a", "ff", "old-package aside", ASIDE},
        {"etc/caxton/backup/sign.key", "f-", "aside", NONE},
        {"etc/timezone", "ff", "mounted", ASIDE}));
}

/* Without `placed`, the first four would be taken for the new host's own. */
static void a_move_replaces_what_it_has_placed(void **state)
{
    (void)state;
    check_rows(ROWS({"etc/nginx/nginx.conf", "ff", "old-package new-package placed", BACK},
                    {"home/ada/.ssh/authorized_keys", "ff", "placed", BACK},
                    {"etc/ssl/certs/own.pem", "ff", "placed", BACK},
                    {"usr/bin/own", "ff", "new-package placed", BACK},
                    {"etc/ssh/sshd_config.d/10-own.conf", "ff", "placed", TRIED},
                    {"etc/pam.d/sshd", "ff", "old-package new-package placed", TRIED},
                    {"etc/fstab", "ff", "placed", ASIDE},
                    {"etc/cron.d/a", "ff", "aside placed", ASIDE},
                    {"etc/timezone", "ff", "mounted placed", ASIDE},
                    {"srv/data/a", "ff", "untouched placed", NONE}));
}

static void directories_of_every_host_are_shared(void **state)
{
    (void)state;
    for (const char *const *path =
             PATHS("", "etc", "home", "home/ada", "root", "opt", "usr/local", "usr/local/bin",
                   "var", "var/lib", "etc/ssh", "etc/sudoers.d", "etc/systemd/system", "root/.ssh");
         *path != NULL; path++)
        assert_true(restore_is_shared(*path));
    for (const char *const *path =
             PATHS("etc/nginx", "var/lib/redis", "var/www", "home/ada/site", "srv/shop");
         *path != NULL; path++)
        assert_false(restore_is_shared(*path));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_new_machine_stays_itself),
        cmocka_unit_test(what_a_program_owns_is_not_copied),
        cmocka_unit_test(what_people_have_made_comes_back),
        cmocka_unit_test(nobody_is_locked_out),
        cmocka_unit_test(packages_are_treated_as_an_upgrade_would),
        cmocka_unit_test(what_the_old_host_had_removed_goes),
        cmocka_unit_test(the_caller_has_the_last_word),
        cmocka_unit_test(a_move_replaces_what_it_has_placed),
        cmocka_unit_test(directories_of_every_host_are_shared),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
