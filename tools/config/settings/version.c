#include "version.h"

#include <string.h>

#include <sodium.h>

#include "base/formats.h"
#include "base/text.h"
#include "base/time.h"
#include "config/settings.h"
#include "pki/order.h"

enum { FORMAT = CX_FORMAT_SETTINGS, SALT_SIZE = crypto_auth_hmacsha256_KEYBYTES };

/* Leaves room to count on, and is exact in every JSON parser. */
static const int64_t count_max = (int64_t)1 << 52;

#define ALPHANUMERIC "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

static bool is_id(const char *text)
{
    return strlen(text) == SETTINGS_ID_SIZE - 1 && text[strspn(text, "0123456789abcdef")] == '\0';
}

static char *digest_file(const settings_file *file, const uint8_t salt[SALT_SIZE])
{
    cx_bytes content = cx_buffer_bytes(&file->content);
    uint8_t digest[CX_SHA256_SIZE];

    if (settings_is_secret(file->path))
        crypto_auth_hmacsha256(digest, content.data, content.size, salt);
    else
        cx_sha256(content, digest);
    return cx_hex((cx_bytes){digest, sizeof digest});
}

static bool parse_manifest(const char *text, settings_version *version, cx_err *err)
{
    const char *ignored;
    int64_t format = 0;

    if (!cx_json_parse(cx_bytes_of(text), CX_ORDER_TEXT_MAX, "manifest", &version->manifest, err))
        return false;

    const json_t *manifest = version->manifest, *files = json_object_get(manifest, "files");

    if (!cx_json_has_text(manifest, "kind", "settings"))
        return cx_fail(err, CX_INVALID, "the order is not a version of the settings");
    if (!cx_json_need_int(manifest, "manifest", "format", 1, count_max, &format, err))
        return false;
    if (format != FORMAT)
        return cx_fail(err, CX_INVALID, "the settings have format %lld: upgrade cx on this host",
                       (long long)format);
    version->parent = "";
    if (!cx_json_need_text(manifest, "manifest", "cluster", &ignored, err) ||
        !cx_json_need_text(manifest, "manifest", "by", &ignored, err) ||
        !cx_json_need_text(manifest, "manifest", "at", &ignored, err) ||
        !cx_json_get_text(manifest, "manifest", "message", &ignored, err) ||
        !cx_json_get_text(manifest, "manifest", "parent", &version->parent, err) ||
        !cx_json_need_int(manifest, "manifest", "epoch", 0, count_max, &version->epoch, err) ||
        !cx_json_need_int(manifest, "manifest", "fence", 1, count_max, &version->fence, err) ||
        !cx_json_need_int(manifest, "manifest", "version", 1, count_max, &version->number, err))
        return false;
    if (version->parent[0] != '\0' && !is_id(version->parent))
        return cx_fail(err, CX_INVALID, "manifest: parent: not the id of a version");
    return (json_is_array(files) && json_array_size(files) <= SETTINGS_FILES_MAX) ||
           cx_fail(err, CX_INVALID, "manifest: files: not a list of at most %d files",
                   SETTINGS_FILES_MAX);
}

/* salt: NULL if the package has none. */
static bool parse_file(const json_t *entry, const json_t *contents, const uint8_t *salt,
                       int64_t *left_bytes, settings_files *files, cx_err *err)
{
    const char *path = NULL, *signed_digest = NULL, *base64 = NULL;
    int64_t size = 0;

    if (!cx_json_need_text(entry, "manifest: files", "path", &path, err) ||
        !settings_check_path(path, err) ||
        !cx_json_need_text(entry, path, "sha256", &signed_digest, err) ||
        !cx_json_need_int(entry, path, "size", 0, count_max, &size, err) ||
        (contents != NULL && !cx_json_get_text(contents, "files", path, &base64, err)))
        return false;
    if (settings_files_find(files, path) != NULL)
        return cx_fail(err, CX_INVALID, "manifest: %s is listed twice", path);
    if (size > *left_bytes)
        return cx_fail(err, CX_TOO_LARGE, "the files have more than 4 MiB");
    *left_bytes -= size;

    settings_file *file = settings_files_add(files, path);

    file->is_executable = json_is_true(json_object_get(entry, "executable"));
    file->is_withheld = base64 == NULL;
    if (file->is_withheld)
        return true;
    if (salt == NULL && settings_is_secret(path))
        return cx_fail(err, CX_INVALID, "the package has a secret, but no salt");
    if (!cx_from_base64(base64, (size_t)size, &file->content, err))
        return cx_wrap(err, "%s", path);

    CX_AUTO(cx_free) char *digest = digest_file(file, salt);

    return (file->content.size == (size_t)size && strcmp(digest, signed_digest) == 0) ||
           cx_fail(err, CX_CORRUPT, "%s is not the file that was signed", path);
}

static bool parse_files(const json_t *package, settings_version *version, cx_err *err)
{
    const json_t *contents = json_object_get(package, "files");
    const json_t *entries = json_object_get(version->manifest, "files");
    const char *salt_text = NULL;
    uint8_t salt[SALT_SIZE];
    int64_t left_bytes = SETTINGS_BYTES_MAX;
    size_t present = 0;

    if (contents != NULL && !json_is_object(contents))
        return cx_fail(err, CX_INVALID, "package: files: not an object");
    if (!cx_json_get_text(package, "package", "salt", &salt_text, err))
        return false;
    if (salt_text != NULL && !cx_from_hex(salt_text, salt, sizeof salt, err))
        return cx_wrap(err, "package: salt");
    for (size_t i = 0; i < json_array_size(entries); i++)
        if (!parse_file(json_array_get(entries, i), contents, salt_text != NULL ? salt : NULL,
                        &left_bytes, &version->files, err))
            return false;
    for (size_t i = 0; i < version->files.count; i++)
        present += !version->files.items[i].is_withheld;
    version->is_whole = present == version->files.count;
    return present == json_object_size(contents) ||
           cx_fail(err, CX_INVALID, "the package has a file that its manifest does not name");
}

static void add_change(json_t *changes, const char *path, const char *change)
{
    json_array_append_new(changes, json_pack("{s:s, s:s}", "path", path, "change", change));
}

bool settings_check_path(const char *path, cx_err *err)
{
    static const char *const directories[] = {"policies/", "services/", "secrets/",
                                              "files/runbooks/", "files/"};

    for (size_t i = 0; i < CX_COUNT(directories); i++) {
        if (!cx_starts_with(path, directories[i]))
            continue;

        const char *name = path + strlen(directories[i]);
        size_t size = strlen(name);

        if (strspn(name, ALPHANUMERIC "_") == 0 || strspn(name, ALPHANUMERIC "._-@+") != size ||
            size > SETTINGS_NAME_MAX || strstr(name, "..") != NULL)
            return cx_fail(err, CX_INVALID,
                           "%s: a name has at most %d letters, digits and . _ - @ +, begins with a "
                           "letter, a digit or _, and has no \"..\"",
                           path, SETTINGS_NAME_MAX);
        if (i < 2 && (size <= 5 || strcmp(name + size - 5, ".yaml") != 0))
            return cx_fail(err, CX_INVALID, "%s: the name of a file in %s ends with .yaml", path,
                           directories[i]);
        return strcmp(path, "files/runbooks") != 0 ||
               cx_fail(err, CX_INVALID, "files/runbooks must be a directory");
    }
    return cx_fail(err, CX_INVALID, "%s is not in policies/, services/, secrets/ or files/", path);
}

bool settings_is_secret(const char *path)
{
    return cx_starts_with(path, "secrets/");
}

settings_file *settings_files_add(settings_files *files, const char *path)
{
    size_t at = files->count++;

    files->items = cx_realloc(files->items, files->count, sizeof *files->items);
    for (; at > 0 && strcmp(files->items[at - 1].path, path) > 0; at--)
        files->items[at] = files->items[at - 1];
    files->items[at] = (settings_file){.path = cx_strdup(path)};
    return &files->items[at];
}

const settings_file *settings_files_find(const settings_files *files, const char *path)
{
    for (size_t i = 0; i < files->count; i++)
        if (strcmp(files->items[i].path, path) == 0)
            return &files->items[i];
    return NULL;
}

void settings_files_free(settings_files *files)
{
    for (size_t i = 0; i < files->count; i++) {
        settings_file *file = &files->items[i];

        if (file->content.data != NULL)
            sodium_memzero(file->content.data, file->content.size);
        cx_buffer_free(&file->content);
        cx_free(&file->path);
    }
    cx_free(&files->items);
    files->count = 0;
}

json_t *settings_files_changes(const settings_files *before, const settings_files *after)
{
    json_t *changes = json_array();

    for (size_t i = 0; i < after->count; i++) {
        const settings_file *new = &after->items[i], *old = settings_files_find(before, new->path);

        if (old == NULL)
            add_change(changes, new->path, "added");
        else if (old->is_withheld || new->is_withheld || old->is_executable != new->is_executable ||
                 !cx_bytes_equal(cx_buffer_bytes(&old->content), cx_buffer_bytes(&new->content)))
            add_change(changes, new->path, "changed");
    }
    for (size_t i = 0; i < before->count; i++)
        if (settings_files_find(after, before->items[i].path) == NULL)
            add_change(changes, before->items[i].path, "removed");
    return changes;
}

bool settings_version_parse(const json_t *package, settings_version *version, cx_err *err)
{
    static const char *const fields[] = {"order", "countersignature", "salt", "files"};
    const char *text = NULL;

    if (!cx_order_text(json_object_get(package, "order"), &text, err) ||
        !parse_manifest(text, version, err) || !parse_files(package, version, err))
        return false;
    cx_order_id(text, version->id);
    version->package = json_object();
    for (size_t i = 0; i < CX_COUNT(fields); i++) {
        json_t *value = json_object_get(package, fields[i]);

        if (value != NULL && !json_is_null(value))
            json_object_set(version->package, fields[i], value);
    }
    return true;
}

bool settings_version_verify(const settings_version *version, const cx_trust *trust,
                             const char *cluster, int64_t now_ms, cx_err *err)
{
    const json_t *order = json_object_get(version->package, "order");
    const json_t *countersignature = json_object_get(version->package, "countersignature");
    const char *its_cluster = cx_json_text_or_empty(version->manifest, "cluster");
    cx_identity signer;

    if (strcmp(its_cluster, cluster) != 0)
        return cx_fail(err, CX_PERMISSION, "version %lld is of the cluster %s, not %s",
                       (long long)version->number, its_cluster, cluster);
    if (!cx_order_check_countersignature(order, countersignature, trust, &signer, err) &&
        !cx_order_check(order, trust, now_ms, false, &signer, err))
        return cx_wrap(err, "the signer of version %lld", (long long)version->number);
    return signer.is_owner ||
           cx_fail(err, CX_PERMISSION, "version %lld is signed by %s, who is not an owner",
                   (long long)version->number, signer.name);
}

int settings_version_compare(const settings_version *a, const settings_version *b)
{
    return cx_settings_rank_compare((cx_settings_rank){a->epoch, a->fence},
                                    (cx_settings_rank){b->epoch, b->fence});
}

void settings_version_free(settings_version *version)
{
    cx_json_free(&version->package);
    cx_json_free(&version->manifest);
    settings_files_free(&version->files);
    *version = (settings_version){0};
}

bool settings_version_make(const settings_draft *draft, settings_version *version, cx_err *err)
{
    const settings_version *parent = draft->parent;
    int64_t fence = draft->lease_fence > parent->fence ? draft->lease_fence : parent->fence + 1;
    json_t *entries = json_array(), *contents = json_object(), *order = NULL;
    uint8_t salt[SALT_SIZE];

    cx_random(salt, sizeof salt);
    for (size_t i = 0; i < draft->files->count; i++) {
        const settings_file *file = &draft->files->items[i];
        CX_AUTO(cx_free) char *digest = digest_file(file, salt);
        CX_AUTO(cx_free_secret) char *base64 = cx_base64(cx_buffer_bytes(&file->content));

        json_array_append_new(entries, json_pack("{s:s, s:I, s:s, s:b}", "path", file->path, "size",
                                                 (json_int_t)file->content.size, "sha256", digest,
                                                 "executable", file->is_executable));
        json_object_set_new(contents, file->path, json_string(base64));
    }

    CX_AUTO(cx_json_free)
    json_t *manifest = json_pack(
        "{s:s, s:i, s:s, s:I, s:I, s:I, s:o, s:s, s:o, s:o*, s:o, s:o}", "kind", "settings",
        "format", FORMAT, "cluster", draft->cluster, "epoch",
        (json_int_t)parent->epoch + draft->starts_epoch, "version", (json_int_t)parent->number + 1,
        "fence", (json_int_t)fence, "parent", cx_json_text_or_null(parent->id), "by", draft->by,
        "at", cx_json_time(draft->at_ms), "message",
        draft->message != NULL ? cx_json_text(draft->message) : NULL, "files", entries, "changes",
        settings_files_changes(&parent->files, draft->files));
    json_t *recovery = draft->recovery ?: json_object_get(parent->manifest, "recovery");

    if (recovery != NULL)
        json_object_set(manifest, "recovery", recovery);
    if (draft->is_whole)
        json_object_set_new(manifest, "whole", json_true());

    CX_AUTO(cx_free) char *text = cx_json_line(manifest);
    CX_AUTO(cx_free_secret) char *salt_text = cx_hex((cx_bytes){salt, sizeof salt});
    CX_AUTO(cx_json_free)
    json_t *package = json_pack("{s:s, s:o}", "salt", salt_text, "files", contents);

    if (!cx_order_sign(text, draft->cert, draft->key, &order, err))
        return false;
    json_object_set_new(package, "order", order);
    return settings_version_parse(package, version, err);
}
