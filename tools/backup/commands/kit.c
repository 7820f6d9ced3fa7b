/* kit: what recovery needs, in one sealed file that is kept elsewhere. */
#include "backup/kit/kit.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/own_ca.h"
#include "backup/common/backup.h"
#include "backup/keys/key_record.h"
#include "backup/records/records.h"
#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "command/kit_note.h"
#include "config/settings.h"
#include "config/share.h"
#include "repo/files/beneath.h"
#include "repo/files/snapshot.h"
#include "repo/files/tar.h"
#include "repo/files/walk.h"
#include "seal/sha256.h"

enum { ROOTS_MAX = 20, WAIT_MS = 60000 };

struct kit_options {
    const char *output;
    const char *passphrase_file;
    const char *identity;
    const char *trusted_key;
    const char *ca_dir;
    const char *recipients_file;
    cx_list repos;
    const char *from;
    const char *from_passphrase_file;
    const char *ca_passphrase_file;
    bool retire_old;
    bool yes;
};

static const cx_option kit_options[] = {
    {"output", CX_TEXT(struct kit_options, output), "FILE", NULL,
     "the kit; default: recovery-kit.age, unless that exists"},
    {"passphrase-file", CX_TEXT(struct kit_options, passphrase_file), "FILE", NULL,
     "file with the kit's passphrase in its first line; at least 8 bytes; default: ask twice"},
    {"identity", CX_TEXT(struct kit_options, identity), "FILE", NULL,
     "age identity that opens the backups; default: identity.txt of the node's keys"},
    {"trusted-key", CX_TEXT(struct kit_options, trusted_key), "FILE", NULL,
     "minisign public key; default: sign.pub of the node's keys"},
    {"recipients-file", CX_TEXT(struct kit_options, recipients_file), "FILE", NULL,
     "whom the backups are for; default: recipients.txt of the node's keys, else beside the "
     "identity"},
    {"repo", CX_LIST(struct kit_options, repos), "DEST", NULL,
     "try the keys on the newest backup there; default: the storage locations of the host's "
     "policy. A kit for the cluster takes it as one more storage location"},
    {"ca-dir", CX_TEXT(struct kit_options, ca_dir), "DIR", NULL,
     "the CA's directory (default: ca_dir of the configuration)"},
    {"ca-passphrase-file", CX_TEXT(struct kit_options, ca_passphrase_file), "FILE", NULL,
     "passphrase of the CA's key; only needed without an owner's certificate"},
    {"from", CX_TEXT(struct kit_options, from), "FILE", NULL,
     "an earlier kit, whose identities the new one keeps; default: --output, if it opens"},
    {"from-passphrase-file", CX_TEXT(struct kit_options, from_passphrase_file), "FILE", NULL,
     "passphrase of the earlier kit, if it is another one"},
    {"retire-old", CX_FLAG(struct kit_options, retire_old), NULL, NULL,
     "make a new recovery identity, and encrypt no further backup for earlier kits of the cluster"},
    {"yes", CX_FLAG(struct kit_options, yes), NULL, NULL,
     "if the cluster has ten kits already, retire the oldest without asking"},
    {0},
};

struct kit {
    cx_walk_root roots[ROOTS_MAX];
    size_t root_count;
    char *paths[ROOTS_MAX]; /* of the roots; owned */
    json_t *files;          /* the inventory */
    json_t *missing;
    json_t *cx;         /* of kit.json */
    char *earlier_path; /* where the file that was at the output is kept; or NULL */
    cx_buffer stream;
    cx_tar_writer *tar; /* of the stream */
    const char *ca_dir;
    bool is_for_cluster;
    int backup_format;
    kit_cluster cluster;
};

static void free_kit(struct kit *kit)
{
    for (size_t i = 0; i < kit->root_count; i++)
        cx_free(&kit->paths[i]);
    cx_json_free(&kit->files);
    cx_json_free(&kit->missing);
    cx_json_free(&kit->cx);
    cx_free(&kit->earlier_path);
    cx_tar_end(&kit->tar);
    cx_kit_wipe(&kit->stream);
    kit_cluster_free(&kit->cluster);
}

/* Takes the path. What is not on this host is told as missing. */
static void add_root(struct kit *kit, char *path, const char *name, const char *word)
{
    kit->paths[kit->root_count] = path;
    kit->roots[kit->root_count++] = (cx_walk_root){.path = path, .name = name, .optional = true};
    if (word != NULL && !cx_exists(path))
        json_array_append_new(kit->missing, json_string(word));
}

/* The CA's files alone: its folder may hold the whole configuration. */
static void add_ca(struct kit *kit, const char *folder)
{
    add_root(kit, cx_path_join(folder, "ca.key"), "ca/ca.key", "ca");
    add_root(kit, cx_path_join(folder, "ca.crt"), "ca/ca.crt", NULL);
    add_root(kit, cx_path_join(folder, "ca.db"), "ca/ca.db", NULL);
    add_root(kit, cx_path_join(folder, "audit.log"), "ca/audit.log", NULL);
    add_root(kit, cx_path_join(folder, "crl.pem"), "ca/crl.pem", NULL);
}

static char *find_identity(const cx_run *run, const struct kit_options *option)
{
    return option->identity != NULL ? cx_strdup(option->identity)
                                    : backup_key_path(run, backup_identity_file);
}

static char *find_recipients(const cx_run *run, const struct kit_options *option)
{
    CX_AUTO(cx_free) char *own = backup_key_path(run, backup_recipients_file);

    if (option->recipients_file != NULL)
        return cx_strdup(option->recipients_file);
    return cx_exists(own) || option->identity == NULL
               ? CX_TAKE(own)
               : backup_sibling_path(option->identity, backup_recipients_file);
}

static void lay_out(const cx_run *run, const cx_config *config, const struct kit_options *option,
                    struct kit *kit)
{
    CX_AUTO(cx_free) char *version = cx_settings_current_id(config);
    CX_AUTO(cx_free) char *tree = version != NULL ? cx_path_join("trees", version) : NULL;

    if (!kit->is_for_cluster)
        add_root(kit, find_identity(run, option), "identity.txt", "identity");
    add_root(kit,
             option->trusted_key != NULL ? cx_strdup(option->trusted_key)
                                         : backup_key_path(run, backup_trusted_file),
             "sign.pub", kit->is_for_cluster ? NULL : "trusted_key");
    add_ca(kit, kit->ca_dir);
    add_root(kit, cx_config_cert(config, "gossip.keys"), "gossip.keys", "gossip_keys");
    add_root(kit, cx_strdup(config->path[0] != '\0' ? config->path : run->config_path),
             "config.yaml", "config");
    add_root(kit, cx_strdup(config->policy_dir), "policies", NULL);
    if (version != NULL) /* it says where the backups are, and has the bucket's keys */
        add_root(kit, cx_settings_path(config, tree), "cluster-settings", NULL);
    add_root(kit, backup_key_path(run, backup_sign_file), "backup/sign.key", NULL);
    add_root(kit, backup_key_path(run, cx_naming_file), "backup/naming.key", NULL);
    add_root(kit, backup_key_path(run, cx_names_file), "backup/names.key", NULL);
    add_root(kit, backup_key_path(run, backup_recorded_file), CX_KIT_RECORDED_KEYS, NULL);
    add_root(kit, find_recipients(run, option), "backup/recipients.txt", NULL);
    add_root(kit, cx_share_path("restore-by-hand.md"), "restore-by-hand.md", NULL);
    add_root(kit, cx_share_path(KIT_SCRIPT), KIT_SCRIPT, "restore_by_hand");
    kit->backup_format = cx_exists(kit->paths[kit->root_count - 1]) ? KIT_BACKUP_FORMAT : 1;
}

static bool add_content(struct kit *kit, const cx_file_entry *entry, cx_bytes content, cx_err *err)
{
    uint8_t digest[CX_SHA256_SIZE];
    CX_AUTO(cx_free) char *hex = NULL;

    if (content.size > CX_KIT_MAX - kit->stream.size)
        return cx_fail(err, CX_TOO_LARGE, "a kit has at most %d bytes", CX_KIT_MAX);
    cx_sha256_bulk(content, digest);
    hex = cx_hex((cx_bytes){digest, sizeof digest});
    json_array_append_new(kit->files,
                          json_pack("{s:o, s:I, s:s}", "path", cx_json_text(entry->path), "size",
                                    (json_int_t)content.size, "sha256", hex));
    return cx_tar_add(kit->tar, entry, content, err);
}

static bool add_file(struct kit *kit, const cx_walk *walk, const cx_walk_entry *walked,
                     const char *scratch, cx_file_entry *entry, cx_err *err)
{
    CX_AUTO(cx_free) char *known_as = cx_walk_path(kit->roots, walked);
    const char *name = NULL;
    CX_AUTO(cx_fd_close)
    int fd = walked->is_database ? cx_walk_open_folder(walk, walked, &name)
                                 : cx_walk_open(walk, walked, O_RDONLY | O_NONBLOCK | O_NOCTTY);
    CX_AUTO(cx_free) char *path = cx_beneath_path(fd, name);
    CX_AUTO(cx_kit_wipe) cx_buffer content = {0};
    bool read;

    if (fd < 0)
        return cx_fail_errno(err, "open %s", known_as);
    /* The CA's state, which a `serve` may be writing. */
    if (walked->is_database) {
        unlink(scratch);
        read = cx_snapshot_take(path, scratch, err) &&
               cx_read_file(scratch, CX_KIT_MAX, &content, err);
        unlink(scratch);
    } else {
        read = cx_read_file(path, CX_KIT_MAX, &content, err);
    }
    if (read)
        return add_content(kit, entry, cx_buffer_bytes(&content), err);
    cx_beneath_explain(path, known_as, err);
    return false;
}

static bool add_files(struct kit *kit, const char *output, cx_err *err)
{
    CX_AUTO(cx_walk_free) cx_walk walk = {0};
    CX_AUTO(cx_free) char *scratch = cx_format("%s.snapshot", output);

    if (!cx_walk_all(kit->roots, kit->root_count, &walk, err))
        return false;
    for (size_t i = 0; i < walk.count; i++) {
        const cx_walk_entry *walked = &walk.entries[i];
        cx_file_entry entry = {
            .kind = walked->kind,
            .path = walked->path,
            .target = walked->target,
            .mode = walked->identity.mode & 0700, /* secrets all */
            .mtime_seconds = walked->identity.mtime.tv_sec,
        };

        if (!(walked->kind == CX_ENTRY_FILE ? add_file(kit, &walk, walked, scratch, &entry, err)
                                            : cx_tar_add(kit->tar, &entry, (cx_bytes){0}, err)))
            return false;
    }
    return true;
}

static bool add_made(struct kit *kit, const char *path, mode_t mode, cx_bytes content, cx_err *err)
{
    cx_file_entry entry = {
        .kind = CX_ENTRY_FILE, .path = path, .mode = mode, .mtime_seconds = cx_wall_ms() / 1000};

    return add_content(kit, &entry, content, err);
}

static bool add_all_made(struct kit *kit, const cx_kit_content *made, cx_err *err)
{
    for (size_t i = 0; i < made->count; i++) {
        const cx_kit_file *file = &made->files[i];

        if (!add_made(kit, file->path, file->mode, cx_buffer_bytes(&file->content), err))
            return false;
    }
    return true;
}

static bool add_start(const cx_run *run, const cx_config *config, struct kit *kit, cx_err *err)
{
    CX_AUTO(cx_kit_content_free) cx_kit_content start = {0};

    if (!kit_make_start(config->node_id, !cx_json_list_has(kit->missing, "ca"), &start, &kit->cx,
                        err))
        return false;
    kit->cluster.cx = kit->cx;
    if (!json_is_true(json_object_get(kit->cx, "has_package")))
        cx_remark(run, "the kit has no package of cx: %s",
                  cx_json_text_or_empty(kit->cx, "reason"));
    return add_all_made(kit, &start, err);
}

static void put_cluster(const struct kit *kit, json_t *document)
{
    if (!kit->is_for_cluster)
        return;
    json_object_set_new(document, "recovery_recipient", json_string(kit->cluster.recipient));
    json_object_set_new(document, "destinations", cx_json_texts(&kit->cluster.destinations));
}

static bool add_inventory(struct kit *kit, const cx_config *config, cx_err *err)
{
    CX_AUTO(cx_json_free)
    json_t *inventory = json_pack(
        "{s:i, s:o, s:s, s:s, s:O, s:O, s:o*}", "format", kit->is_for_cluster ? CX_KIT_FORMAT : 1,
        "created_at", cx_json_time(cx_wall_ms()), "cluster", config->cluster, "node_id",
        config->node_id, "missing", kit->missing, "files", kit->files, "repos",
        kit->is_for_cluster ? cx_json_texts(&kit->cluster.repos) : NULL);

    json_object_set_new(inventory, "backup_format", json_integer(kit->backup_format));
    json_object_set(inventory, "cx", kit->cx);
    if (kit->is_for_cluster)
        json_object_set_new(inventory, "members", record_list_members(config, NULL));
    put_cluster(kit, inventory);

    CX_AUTO(cx_free) char *line = cx_json_line(inventory);
    CX_AUTO(cx_free) char *text = cx_format("%s\n", line);

    return add_made(kit, CX_KIT_INVENTORY, 0600, cx_bytes_of(text), err);
}

/* Notes the kit for the check backup_age, which warns until a kit can open the backups. */
static bool write_note(const cx_config *config, const struct kit *kit, const char *output,
                       cx_err *err)
{
    CX_AUTO(cx_age_identities_free) cx_age_identities *identities = NULL;
    cx_age_recipients recipients = {0};
    CX_AUTO(cx_free) char *folder = backup_cache_dir(config);
    CX_AUTO(cx_free) char *held = NULL;
    CX_AUTO(cx_free) char *path = NULL;
    CX_AUTO(cx_fd_close) int fd = -1;
    CX_AUTO(cx_json_free)
    json_t *note =
        json_pack("{s:o, s:o, s:i, s:O}", "made_at", cx_json_time(cx_wall_ms()), "output",
                  cx_json_text(output), "backup_format", kit->backup_format, "cx", kit->cx);
    CX_AUTO(cx_free) char *line = NULL;
    CX_AUTO(cx_free) char *text = NULL;

    if (!cx_exists(config->data_dir))
        return true;
    if (!cx_age_read_identities(kit->paths[0], &identities, err))
        return false;
    cx_age_recipients_of(identities, &recipients);
    json_object_set_new(note, "recipients", cx_recipients_to_json(&recipients));
    line = cx_json_line(note);
    text = cx_format("%s\n", line);
    if (!cx_make_folders(folder, 0700, NULL, err) || !cx_hold_folder(folder, &fd, &held, err))
        return false;
    path = cx_path_join(held, CX_KIT_INVENTORY);
    if (cx_replace(path, 0600, cx_bytes_of(text), err))
        return true;
    cx_beneath_explain(held, folder, err);
    return false;
}

/* An earlier kit at the output may have the only identity that opens some backups, so it gets a second name. */
static bool keep_earlier(const cx_run *run, const cx_config *config, const char *output,
                         struct kit *kit, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer sealed = {0};
    CX_AUTO(cx_free) char *path = NULL;

    if (run->dry_run || !cx_exists(output))
        return true;
    if (!cx_read_file(output, 2 * CX_KIT_MAX, &sealed, err))
        return false;
    if (sealed.size == 0)
        return true;
    for (int number = 1; path == NULL || cx_exists(path); number++) {
        cx_free(&path);
        path = cx_format("%s.old-%d", output, number);
    }
    cx_remark(run, "the new kit lacks the identities of the earlier %s, which is kept as %s",
              output, path);
    if (!cx_create(path, 0600, cx_buffer_bytes(&sealed), err))
        return false;
    kit_give_to_caller(path);
    cx_kit_note_written(config, path);
    kit->earlier_path = CX_TAKE(path);
    return true;
}

static bool read_earlier(const cx_run *run, const cx_config *config,
                         const struct kit_options *option, const char *passphrase,
                         cx_kit_content *old, cx_err *err)
{
    const char *path = option->from ?: option->output;
    CX_AUTO(cx_free_secret) char *other = NULL;
    CX_AUTO(cx_free_secret) char *untrimmed = NULL;

    if ((option->from_passphrase_file != NULL &&
         !cx_kit_read_passphrase(option->from_passphrase_file, &other, &untrimmed, err)) ||
        !cx_kit_read(path, other ?: passphrase, untrimmed, old, err))
        return false;
    cx_kit_note_given(run, path, option->from_passphrase_file);

    const char *cluster = cx_json_text_or_empty(old->inventory, "cluster");

    return strcmp(cluster, config->cluster) == 0 ||
           cx_fail(err, CX_INVALID, "%s is a kit of the cluster %s, not %s", path, cluster,
                   config->cluster);
}

static bool prepare_for_cluster(const cx_run *run, const cx_config *config,
                                const struct kit_options *option, const char *passphrase,
                                struct kit *kit, cx_err *err)
{
    CX_AUTO(cx_kit_content_free) cx_kit_content old = {0};
    CX_AUTO(cx_free) char *identity = find_identity(run, option);
    bool has_old = read_earlier(run, config, option, passphrase, &old, err);

    if (!has_old && (option->from != NULL || option->from_passphrase_file != NULL))
        return false;
    if (!has_old)
        cx_kit_content_free(&old);
    kit->cluster.retires_old = option->retire_old;
    kit->cluster.may_retire = option->yes || run->dry_run;
    kit->cluster.backup_format = kit->backup_format;
    if (!kit_choose_identities(config, &old,
                               option->identity != NULL || cx_exists(identity) ? identity : NULL,
                               &kit->cluster, err) ||
        !kit_describe_cluster(run, config, kit->ca_dir, &option->repos, &kit->cluster, err))
        return false;
    if (kit->cluster.lacks_credentials)
        json_array_append_new(kit->missing, json_string("storage_credentials"));
    return (has_old && strcmp(option->from ?: option->output, option->output) == 0) ||
           keep_earlier(run, config, option->output, kit, err);
}

static bool prepare_for_host(const cx_run *run, const cx_config *config,
                             const struct kit_options *option, struct kit *kit, cx_err *err)
{
    CX_AUTO(cx_free) char *recipients = find_recipients(run, option);
    CX_AUTO(cx_json_free) json_t *recovery = cx_settings_recovery(config);

    if (option->from != NULL || option->from_passphrase_file != NULL || option->retire_old)
        return cx_fail(err, CX_USAGE, "--from and --retire-old are for the cluster's kit") ||
               cx_hint(err, "make that as root on the CA's host, after caxton config opt-in");
    if (!cx_exists(kit->paths[0])) {
        cx_fail(err, CX_NOT_FOUND, "%s: without an identity the kit could not open any backup",
                kit->paths[0]);
        return cx_hint(err, "--identity FILE: identity.txt of caxton backup keygen");
    }
    cx_remark(run,
              "this kit is for the backups of %s alone; one for all hosts is made as root on the "
              "CA's host, after caxton config opt-in",
              config->node_id);
    return backup_check_kit_keys(
               run, config,
               &(backup_kit_keys){kit->paths[0], kit->paths[1], recipients, &option->repos}, err) &&
           (json_array_size(recovery) == 0 || keep_earlier(run, config, option->output, kit, err));
}

/* The recipient is published last: no backup is ever encrypted for an identity that is not in a kit on the disk. */
static bool make_kit(const cx_run *run, const cx_config *config, const struct kit_options *option,
                     struct kit *kit, const char *passphrase, json_t *document, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer sealed = {0};
    CX_AUTO(cx_kit_content_free) cx_kit_content opened = {0};

    kit->tar = cx_tar_begin(&kit->stream);
    if (!add_start(run, config, kit, err) || !add_all_made(kit, &kit->cluster.secrets, err) ||
        !add_files(kit, option->output, err) || !add_inventory(kit, config, err))
        return false;
    if (!run->table)
        json_object_set(document, "cx", kit->cx);
    cx_tar_end(&kit->tar);
    if (!cx_age_seal_passphrase(passphrase, cx_buffer_bytes(&kit->stream), &sealed, err) ||
        !cx_replace(option->output, 0600, cx_buffer_bytes(&sealed), err) ||
        !cx_kit_read(option->output, passphrase, NULL, &opened, err))
        return false;
    kit_give_to_caller(option->output);
    cx_kit_note_written(config, option->output);
    cx_kit_note_given(run, NULL, option->passphrase_file);
    if (!kit->is_for_cluster)
        return kit_check_identity(&opened, err) && write_note(config, kit, option->output, err);
    if (!kit_publish(run, &kit->cluster, kit->ca_dir, option->ca_passphrase_file, err))
        return cx_wrap(err, "%s is written, but the settings lack it, so run this again",
                       option->output);
    put_cluster(kit, document);
    if (!kit_verify(run, &opened, NULL, cx_timeout_for(run, WAIT_MS), true, document, err))
        return false;
    if (!json_is_true(json_object_get(document, "verified")) && kit->cluster.repos.count > 0)
        cx_remark(run,
                  "the kit is not verified yet. After the next backups, run: sudo caxton backup "
                  "kit check %s --passphrase-file FILE",
                  option->output);
    else if (kit->cluster.repos.count == 0)
        cx_remark(run, "the kit knows no storage: make it again when backup.yaml names one");
    return true;
}

bool kit_of_this_host(const cx_run *run, const char *scratch, cx_kit_content *content, cx_err *err)
{
    const struct kit_options option = {0};
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(free_kit) struct kit kit = {.files = json_array(), .missing = json_array()};

    if (!backup_config(run, &config, err))
        return false;

    CX_AUTO(cx_free) char *ca_key = cx_path_join(config->ca_dir, "ca.key");

    if (!cx_exists(ca_key))
        return cx_fail(err, CX_NOT_FOUND, "this host does not have the CA's key, %s", ca_key);
    kit.ca_dir = config->ca_dir;
    kit.is_for_cluster = true;
    kit.tar = cx_tar_begin(&kit.stream);
    lay_out(run, config, &option, &kit);
    add_root(&kit, find_identity(run, &option), CX_KIT_IDENTITY, "identity");
    if (!kit_describe_cluster(run, config, kit.ca_dir, &option.repos, &kit.cluster, err) ||
        !add_all_made(&kit, &kit.cluster.secrets, err) || !add_files(&kit, scratch, err) ||
        !add_inventory(&kit, config, err))
        return false;
    cx_tar_end(&kit.tar);
    return cx_kit_parse(cx_buffer_bytes(&kit.stream), content, err);
}

static bool kit_run(cx_run *run, const void *parsed, cx_err *err)
{
    struct kit_options chosen = *(const struct kit_options *)parsed;
    const struct kit_options *option = &chosen;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(free_kit) struct kit kit = {.files = json_array(), .missing = json_array()};
    CX_AUTO(cx_free_secret) char *passphrase = NULL;
    CX_AUTO(cx_free) char *ca_key = NULL;
    CX_AUTO(cx_json_free) json_t *document = NULL;
    const char *unproven;

    if (!kit_choose_output(&chosen.output, err) ||
        !kit_read_new_passphrase(run, option->passphrase_file, &passphrase, err))
        return false;
    if (!backup_config(run, &config, err))
        return false;
    kit.ca_dir = option->ca_dir ?: config->ca_dir;
    ca_key = cx_path_join(kit.ca_dir, "ca.key");
    kit.is_for_cluster = cx_exists(ca_key) && cx_settings_opted_in(config);
    if (kit.is_for_cluster && option->ca_dir == NULL && !api_has_own_ca(config, &unproven, err))
        return false;
    lay_out(run, config, option, &kit);
    if (kit.is_for_cluster ? !prepare_for_cluster(run, config, option, passphrase, &kit, err)
                           : !prepare_for_host(run, config, option, &kit, err))
        return false;
    document =
        json_pack("{s:b, s:o, s:s, s:b, s:O}", "changed", !run->dry_run, "output",
                  cx_json_text(option->output), "scope", kit.is_for_cluster ? "cluster" : "host",
                  "verified", !run->dry_run, "missing", kit.missing);
    if (!run->dry_run && !make_kit(run, config, option, &kit, passphrase, document, err))
        return false;
    if (kit.earlier_path != NULL)
        json_object_set_new(document, "earlier_kit", cx_json_text(kit.earlier_path));
    if (!run->table || !kit.is_for_cluster)
        json_object_set(document, "files", kit.files);
    if (json_array_size(kit.missing) > 0)
        cx_remark(run, "some files are not on this host, and so not in the kit: see `missing`");
    return cx_emit(run, document, err);
}

const cx_command backup_kit = {
    .name = "kit",
    .summary = "seal what recovery needs into one file, and open it as a test",
    .description =
        "The age identities, the CA's directory, the gossip key ring, configuration, policies, the "
        "keys of the backups, and a page and a script for restoring without cx, as a tar stream "
        "that age has "
        "sealed with the passphrase: age -d kit.age | tar -x. Its directory start-here has no "
        "secret: a page with the commands of a recovery, and the package of this cx, if a package "
        "has installed it. Keep the kit outside the cluster. On the "
        "CA's host, if that follows the settings, the kit is for the whole cluster: it also has "
        "the "
        "keys of the storage, and every host encrypts its backups for it, also hosts that join "
        "later. The command then waits up to --timeout (default 1m) until the kit has opened a "
        "backup of each host that has one: see `verified`. Elsewhere the kit is for this host "
        "alone, "
        "and is refused unless its identity is among the recipients and opens the newest backup.",
    .options = kit_options,
    .options_size = sizeof(struct kit_options),
    .changes = true,
    .run = kit_run,
};
