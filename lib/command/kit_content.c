#include "command/kit_content.h"

#include <dirent.h>
#include <string.h>
#include <sys/stat.h>

#include <sodium.h>

#include "base/io.h"
#include "base/text.h"
#include "command/kit_keys.h"
#include "config/settings.h"
#include "policy/policy.h"
#include "repo/files/tar.h"
#include "repo/store/sftp.h"

static bool give_once(void *arg, cx_bytes *piece, cx_err *err)
{
    cx_bytes *rest = arg;

    (void)err;
    *piece = *rest;
    *rest = (cx_bytes){0};
    return true;
}

static bool read_files(cx_bytes stream, cx_kit_content *kit, cx_err *err)
{
    CX_AUTO(cx_tar_close) cx_tar_reader *tar = cx_tar_open(give_once, &stream);
    cx_file_entry entry;
    bool found = false;

    while (cx_tar_next(tar, &entry, &found, err)) {
        if (!found)
            return true;
        if (entry.kind != CX_ENTRY_FILE)
            continue;
        if (cx_kit_find(kit, entry.path) != NULL)
            return cx_fail(err, CX_CORRUPT, "the kit has %s twice", entry.path);

        cx_kit_file *file = cx_kit_add(kit, entry.path);
        cx_bytes piece;

        file->mode |= entry.mode & 0100;
        do {
            if (!cx_tar_content(tar, &piece, err))
                return false;
            cx_buffer_add(&file->content, piece.data, piece.size);
        } while (piece.size > 0);
    }
    return false;
}

/* Checks that every file of the inventory is there and unchanged. */
static bool read_inventory(cx_kit_content *kit, cx_err *err)
{
    const cx_kit_file *file = cx_kit_find(kit, CX_KIT_INVENTORY);
    const json_t *listed;
    size_t at;

    if (file == NULL)
        return cx_fail(err, CX_CORRUPT, "the kit has no " CX_KIT_INVENTORY);
    if (!cx_json_parse(cx_buffer_bytes(&file->content), CX_KIT_MAX, file->path, &kit->inventory,
                       err))
        return false;
    if (!json_is_object(kit->inventory))
        return cx_fail(err, CX_CORRUPT, "the kit's " CX_KIT_INVENTORY " is not a JSON object");
    if (cx_json_int_or_zero(kit->inventory, "format") > CX_KIT_FORMAT)
        return cx_fail(err, CX_INVALID, "a later release has made the kit: upgrade cx") ||
               cx_hint(err, "its package: age -d KIT | tar -xv start-here");
    json_array_foreach (json_object_get(kit->inventory, "files"), at, listed) {
        const char *path = cx_json_text_or_empty(listed, "path");
        uint8_t expected[CX_SHA256_SIZE], found[CX_SHA256_SIZE];

        if ((file = cx_kit_find(kit, path)) == NULL)
            return cx_fail(err, CX_CORRUPT, "the kit's %s is missing", path);
        if (!cx_from_hex(cx_json_text_or_empty(listed, "sha256"), expected, sizeof expected, err))
            return false;
        cx_sha256(cx_buffer_bytes(&file->content), found);
        if (memcmp(found, expected, sizeof found) != 0)
            return cx_fail(err, CX_CORRUPT, "the kit's %s is not the file that was put in", path);
    }
    return true;
}

static bool is_empty(const char *path)
{
    DIR *directory = opendir(path);
    int entries = 0;

    if (directory == NULL)
        return false;
    while (entries <= 2 && readdir(directory) != NULL)
        entries++;
    closedir(directory);
    return entries <= 2; /* . and .. */
}

void cx_kit_wipe(cx_buffer *secret)
{
    if (secret->data != NULL)
        sodium_memzero(secret->data, secret->capacity);
    cx_buffer_free(secret);
}

void cx_kit_content_free(cx_kit_content *kit)
{
    for (size_t i = 0; i < kit->count; i++) {
        cx_free(&kit->files[i].path);
        cx_kit_wipe(&kit->files[i].content);
    }
    cx_free(&kit->files);
    cx_json_free(&kit->inventory);
    kit->count = 0;
}

bool cx_kit_parse(cx_bytes stream, cx_kit_content *kit, cx_err *err)
{
    return read_files(stream, kit, err) && read_inventory(kit, err);
}

bool cx_kit_read(const char *path, const char *passphrase, const char *untrimmed,
                 cx_kit_content *kit, cx_err *err)
{
    CX_AUTO(cx_kit_wipe) cx_buffer stream = {0};

    if (!cx_kit_unseal(path, passphrase, untrimmed, &stream, err))
        return false;
    return cx_kit_parse(cx_buffer_bytes(&stream), kit, err) || cx_wrap(err, "%s", path);
}

cx_kit_file *cx_kit_add(cx_kit_content *kit, const char *path)
{
    kit->files = cx_realloc(kit->files, kit->count + 1, sizeof *kit->files);
    kit->files[kit->count] = (cx_kit_file){.path = cx_strdup(path), .mode = 0600};
    return &kit->files[kit->count++];
}

const cx_kit_file *cx_kit_find(const cx_kit_content *kit, const char *path)
{
    for (size_t i = 0; i < kit->count; i++)
        if (strcmp(kit->files[i].path, path) == 0)
            return &kit->files[i];
    return NULL;
}

bool cx_kit_unpack(const cx_kit_content *kit, const char *directory, cx_err *err)
{
    if (!cx_make_folders(directory, 0700, NULL, err))
        return false;
    if (!is_empty(directory))
        return cx_fail(err, CX_EXISTS, "%s is not an empty directory", directory);
    if (chmod(directory, 0700) < 0)
        return cx_fail_errno(err, "chmod %s", directory);
    for (size_t i = 0; i < kit->count; i++) {
        const cx_kit_file *file = &kit->files[i];
        CX_AUTO(cx_free) char *path = cx_path_join(directory, file->path);
        CX_AUTO(cx_free) char *parent = cx_strndup(path, (size_t)(strrchr(path, '/') - path));

        if (!cx_make_folders(parent, 0700, NULL, err) ||
            !cx_create(path, file->mode, cx_buffer_bytes(&file->content), err))
            return false;
    }
    return true;
}

/* ---- the storage */

static void add_place(const char *dest, const char *credentials, json_t *places)
{
    /* Of an SFTP server the host keys stay. They stand before the credentials. */
    const char *end = strstr(dest, CX_KIT_CREDENTIALS) ?: strchr(dest, '\0');
    CX_AUTO(cx_free)
    char *canonical = cx_sftp_is_url(dest) ? cx_strndup(dest, (size_t)(end - dest))
                                           : cx_settings_destination(dest);
    const bool has_credentials = strcmp(canonical, dest) != 0;

    json_array_append_new(places,
                          json_pack("{s:o, s:o}", "dest", cx_json_text(canonical), "credentials",
                                    cx_json_text(has_credentials ? credentials : NULL)));
}

/* A policy that can't be read names no storage. The kit's keys are still of use, with --repo. */
static void add_policy_places(const char *directory, const char *name, json_t *places)
{
    CX_AUTO(cx_free) char *path = cx_path_join(directory, name);
    CX_AUTO(cx_json_free) json_t *policy = NULL;
    const json_t *destination;
    cx_err ignored;
    size_t at;

    if (!cx_policy_load("backup", path, NULL, &policy, &ignored))
        return;
    json_array_foreach (json_object_get(json_object_get(policy, "backup"), "destinations"), at,
                        destination) {
        const char *file = strrchr(cx_json_text_or_empty(destination, "credentials_file"), '/');
        CX_AUTO(cx_free) char *secret = cx_format("cluster-settings/secrets%s", file ?: "");

        add_place(cx_json_text_or_empty(destination, "dest"), secret, places);
    }
}

bool cx_kit_read_places(const char *directory, json_t **places, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_path_join(directory, CX_KIT_INVENTORY);
    CX_AUTO(cx_json_free) json_t *inventory = NULL;
    const json_t *repo;
    size_t at;

    if (!cx_json_read_file(path, CX_KIT_MAX, &inventory, err))
        return false;
    *places = json_array();
    json_array_foreach (json_object_get(inventory, "repos"), at, repo) {
        const char *dest = json_string_value(repo) ?: "",
                   *option = strstr(dest, CX_KIT_CREDENTIALS);

        add_place(dest, option != NULL ? option + strlen(CX_KIT_CREDENTIALS) : NULL, *places);
    }
    if (cx_json_int_or_zero(inventory, "format") < 2) {
        add_policy_places(directory, "policies/backup.yaml", *places);
        add_policy_places(directory, "cluster-settings/policies/backup.yaml", *places);
    }
    return true;
}

char *cx_kit_format_repo(const char *dest, const char *credentials_file)
{
    cx_buffer repo = {0};

    cx_buffer_add_text(&repo, dest);
    if (credentials_file != NULL) {
        cx_buffer_add_text(&repo, CX_KIT_CREDENTIALS);
        cx_percent_add(&repo, credentials_file, true);
    }
    return cx_buffer_take_text(&repo);
}
