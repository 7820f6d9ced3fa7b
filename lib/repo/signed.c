/* The signed copies of a manifest: reading, storing and mending them. Part of repo.h. */
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "base/interrupt.h"
#include "base/time.h"
#include "repo/search.h"

static const char spare_name[] = "spare", text_name[] = "manifest.json",
                  signature_name[] = "manifest.json.minisig";

/* The spare is one object, with the manifest's line and then its signature. The pair is two. Format 1 has only the pair. */
enum form { SPARE, PAIR };

struct copy {
    enum form form;
    int format;
    cx_buffer bytes; /* as in the spare */
    size_t text_size;
    cx_manifest *manifest;
};

static void free_copy(struct copy *copy)
{
    cx_buffer_free(&copy->bytes);
    cx_manifest_free(&copy->manifest);
}

static cx_bytes text_of(const struct copy *copy)
{
    return (cx_bytes){copy->bytes.data, copy->text_size};
}

static cx_bytes signature_of(const struct copy *copy)
{
    if (copy->bytes.size == 0)
        return cx_bytes_of("");
    return (cx_bytes){copy->bytes.data + copy->text_size, copy->bytes.size - copy->text_size};
}

static bool is_same(cx_bytes a, cx_bytes b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

/* ---- who has signed */

/* The time in the id survives a copy of the storage. The arrival helps where the lost host's clock was ahead. */
static bool is_from_before(cx_repo *repo, const char *id, const char *key, int64_t wall_ms)
{
    int64_t created_ms;
    cx_object object;
    cx_err ignored;

    return (cx_backup_id_time(id, &created_ms) && created_ms <= wall_ms) ||
           (cx_dest_stat(repo->dest, key, &object, &ignored) && object.arrived_ms <= wall_ms);
}

static bool check_listed(const cx_earlier_key *earlier, const char *id, cx_bytes text, cx_err *err)
{
    if (earlier == NULL || cx_earlier_key_has_listed(earlier, text))
        return true;
    cx_fail(err, CX_PERMISSION,
            "backup %s is signed by a key that the node's user had, not by the trusted key, and "
            "was not there when root replaced that key",
            id);
    return cx_hint(
        err,
        "if you know that it is genuine, give --trusted-key the first two lines of "
        "backup/earlier-keys/listed-*.pub; else sudo caxton backup prune --discard removes it");
}

/* *sign_key becomes the earlier key that has signed it, if there is one. */
static bool check_signature(cx_repo *repo, const char *id, const char *signature_key,
                            const cx_minisign_public **sign_key, cx_bytes text, cx_bytes signature,
                            cx_err *err)
{
    repo->has_used_earlier_key = false;
    if (cx_minisign_verify(*sign_key, text, signature, NULL, err))
        return check_listed(cx_earlier_keys_find(&repo->earlier_keys, *sign_key), id, text, err);
    for (size_t i = 0; repo->accepts_earlier_keys && i < repo->earlier_keys.count; i++) {
        const cx_earlier_key *earlier = &repo->earlier_keys.items[i];
        cx_err why;

        if (cx_minisign_verify(&earlier->key, text, signature, NULL, &why)) {
            *sign_key = &earlier->key;
            if (earlier->manifests != NULL)
                return repo->has_used_earlier_key = check_listed(earlier, id, text, err);
            if (is_from_before(repo, id, signature_key, earlier->replaced_ms))
                return repo->has_used_earlier_key = true;
            return cx_wrap(err,
                           "the lost host has made this backup after it was replaced: switch that "
                           "host off, then run `sudo caxton backup prune --discard %s`",
                           id);
        } else if (!cx_minisign_is_other_key(&why)) {
            *err = why;
        }
    }
    return cx_wrap(err, "%s", signature_key);
}

static const cx_minisign_public *find_signer(const cx_earlier_keys *keys, const struct copy *copy)
{
    cx_err ignored;

    for (size_t i = 0; i < keys->count; i++)
        if (cx_minisign_verify(&keys->items[i].key, text_of(copy), signature_of(copy), NULL,
                               &ignored))
            return &keys->items[i].key;
    return NULL;
}

/* ---- reading */

/* sign_key: that has signed it; NULL: not checked. */
static bool parse_manifest(const cx_repo *repo, const char *id, const char *key, int format,
                           const cx_minisign_public *sign_key, cx_bytes text,
                           cx_manifest **manifest, cx_err *err)
{
    CX_AUTO(cx_manifest_free) cx_manifest *parsed = NULL;

    if (!cx_manifest_parse(text, key, &parsed, err))
        return false;
    if (strcmp(parsed->id, id) != 0 || strcmp(parsed->node_id, repo->node_id) != 0 ||
        strcmp(parsed->cluster, repo->cluster) != 0)
        return cx_fail(err, CX_CORRUPT, "%s is the manifest of %s of node %s of cluster %s", key,
                       parsed->id, parsed->node_id, parsed->cluster);
    if (parsed->format != format)
        return cx_fail(err, CX_CORRUPT, "%s has format %d, which does not belong there", key,
                       parsed->format);
    parsed->has_signer = sign_key != NULL;
    if (sign_key != NULL)
        parsed->signer = *sign_key;
    *manifest = CX_TAKE(parsed);
    return true;
}

static bool append_object(cx_repo *repo, const char *id, const char *name, size_t size_max,
                          struct copy *copy, cx_err *err)
{
    CX_AUTO(cx_free) char *key = cx_repo_backup_key(repo, copy->format, id, name);

    return cx_repo_get(repo, key, size_max, &copy->bytes, err);
}

/* Tells whether a trusted key has signed any manifest of format 1 with this id. */
static bool has_genuine_signature(cx_repo *repo, const char *id, const cx_minisign_public *key)
{
    CX_AUTO(cx_free) char *comment = cx_format("cx-backup %s", id);
    CX_AUTO(free_copy) struct copy copy = {.format = 1};
    cx_err ignored;

    if (!append_object(repo, id, signature_name, CX_MINISIGN_FILE_MAX, &copy, &ignored))
        return false;
    for (size_t i = 0; i < repo->earlier_keys.count; i++)
        if (cx_minisign_has_comment(&repo->earlier_keys.items[i].key, signature_of(&copy), comment))
            return true;
    return key != NULL && cx_minisign_has_comment(key, signature_of(&copy), comment);
}

/* Anybody who can write to the storage chooses this size. Only a manifest that 0.1.0 has stored can exceed the usual limit. */
static bool append_text(cx_repo *repo, const char *id, const cx_minisign_public *key,
                        struct copy *copy, cx_err *err)
{
    return append_object(repo, id, text_name, CX_JSON_DOCUMENT_MAX, copy, err) ||
           (err->code == CX_TOO_LARGE && copy->format == 1 &&
            has_genuine_signature(repo, id, key) &&
            append_object(repo, id, text_name, CX_MANIFEST_MAX, copy, err));
}

/* Gets the bytes of a copy. A signature that is missing is left empty. */
static bool fetch_copy(cx_repo *repo, const char *id, const cx_minisign_public *key, enum form form,
                       struct copy *copy, cx_err *err)
{
    free_copy(copy);
    *copy = (struct copy){.form = form, .format = CX_MANIFEST_FORMAT};
    if (form == SPARE) {
        if (!append_object(repo, id, spare_name, CX_JSON_DOCUMENT_MAX + CX_MINISIGN_FILE_MAX, copy,
                           err))
            return false;

        const uint8_t *end =
            copy->bytes.size > 0 ? memchr(copy->bytes.data, '\n', copy->bytes.size) : NULL;

        copy->text_size = end != NULL ? (size_t)(end + 1 - copy->bytes.data) : copy->bytes.size;
        return true;
    }
    while (!append_text(repo, id, key, copy, err)) {
        if (err->code != CX_NOT_FOUND)
            return false;
        if (--copy->format == 0)
            return cx_fail(err, CX_NOT_FOUND, "%s has no backup %s of node %s",
                           cx_dest_name(repo->dest), id, repo->node_id);
    }
    copy->text_size = copy->bytes.size;
    return append_object(repo, id, signature_name, CX_MINISIGN_FILE_MAX, copy, err) ||
           err->code == CX_NOT_FOUND;
}

static char *make_signature_key(const cx_repo *repo, const char *id, const struct copy *copy)
{
    return cx_repo_backup_key(repo, copy->format, id,
                              copy->form == SPARE ? spare_name : signature_name);
}

/* Checks the signature before anything of the document is parsed. */
static bool read_copy(cx_repo *repo, const char *id, const cx_minisign_public *key, enum form form,
                      struct copy *copy, cx_err *err)
{
    if (!fetch_copy(repo, id, key, form, copy, err))
        return false;

    CX_AUTO(cx_free) char *signature_key = make_signature_key(repo, id, copy);
    CX_AUTO(cx_free)
    char *text_key =
        cx_repo_backup_key(repo, copy->format, id, form == SPARE ? spare_name : text_name);

    if (key == NULL) {
        key = find_signer(&repo->stated_keys, copy);
        key = key != NULL ? key : find_signer(&repo->earlier_keys, copy);
    } else if (signature_of(copy).size == 0) {
        return cx_fail(err, form == SPARE ? CX_CORRUPT : CX_NOT_FOUND,
                       "%s has lost its signature, or never got one", text_key);
    } else if (!check_signature(repo, id, signature_key, &key, text_of(copy), signature_of(copy),
                                err)) {
        return false;
    }
    return parse_manifest(repo, id, text_key, copy->format, key, text_of(copy), &copy->manifest,
                          err);
}

static bool is_out_of_reach(const cx_err *err)
{
    return err->code == CX_UNAVAILABLE || err->code == CX_TIMEOUT || err->code == CX_INTERRUPTED;
}

/* Tries the spare first, since that takes one request. */
static bool read_any_copy(cx_repo *repo, const char *id, const cx_minisign_public *key,
                          struct copy *copy, cx_err *err)
{
    cx_err of_spare;

    if (key == NULL && repo->stated_keys.count == 0)
        repo->is_known = false; /* so that repo.json is read */
    if (!cx_check_backup_id(id, err) || !cx_repo_check_format(repo, err))
        return false;
    if (read_copy(repo, id, key, SPARE, copy, err))
        return copy->manifest->has_signer || read_copy(repo, id, key, PAIR, copy, err) ||
               read_copy(repo, id, key, SPARE, copy, err);
    if (is_out_of_reach(err))
        return false;
    of_spare = *err;
    if (read_copy(repo, id, key, PAIR, copy, err))
        return true;
    /* Damage of one copy must not hide that the other may be intact. */
    if (of_spare.code != CX_NOT_FOUND && cx_repo_is_damage(err) && err->code != CX_PERMISSION &&
        (err->code == CX_NOT_FOUND || of_spare.code == CX_PERMISSION ||
         !cx_repo_is_damage(&of_spare)))
        *err = of_spare;
    return false;
}

bool cx_repo_manifest(cx_repo *repo, const char *id, const cx_minisign_public *key,
                      cx_manifest **manifest, cx_buffer *text, cx_err *err)
{
    CX_AUTO(free_copy) struct copy copy = {0};

    if (!read_any_copy(repo, id, key, &copy, err))
        return false;
    if (text != NULL)
        cx_buffer_add(text, copy.bytes.data, copy.text_size);
    *manifest = CX_TAKE(copy.manifest);
    return true;
}

bool cx_repo_had_manifest(cx_repo *repo, const char *id, const cx_minisign_public *key,
                          cx_bytes text, int64_t before_ms)
{
    for (enum form form = SPARE; form <= PAIR; form++) {
        CX_AUTO(free_copy) struct copy copy = {0};
        CX_AUTO(cx_free) char *signature_key = NULL;
        cx_object object;
        cx_err ignored;

        if (!read_copy(repo, id, key, form, &copy, &ignored) || !is_same(text_of(&copy), text))
            continue;
        signature_key = make_signature_key(repo, id, &copy);
        if (cx_dest_stat(repo->dest, signature_key, &object, &ignored) &&
            object.arrived_ms < before_ms)
            return true;
    }
    return false;
}

/* ---- storing */

static bool put_object(cx_repo *repo, const char *id, const char *name, const struct copy *copy,
                       cx_err *err)
{
    CX_AUTO(cx_free) char *key = cx_repo_backup_key(repo, copy->format, id, name);
    const cx_bytes bytes = name == spare_name  ? cx_buffer_bytes(&copy->bytes)
                           : name == text_name ? text_of(copy)
                                               : signature_of(copy);

    return cx_dest_put(repo->dest, key, bytes, name == spare_name ? CX_PUT_REPLACE : CX_PUT_WHOLE,
                       err);
}

/* Stores the spare first: wherever the writer is killed, the backup is either signed or not there. */
static bool put_copies(cx_repo *repo, const char *id, const struct copy *copy, cx_err *err)
{
    return (copy->format == 1 || put_object(repo, id, spare_name, copy, err)) &&
           put_object(repo, id, text_name, copy, err) &&
           put_object(repo, id, signature_name, copy, err) && cx_dest_flush(repo->dest, err);
}

/* Where arrivals can't order the backups of one second, the next backup must begin in the next second. An interim backup need not
 * wait for that: it is sorted before the others of its second. */
static void keep_order(const cx_repo *repo, const char *id)
{
    int64_t created_ms;

    if (cx_dest_has_whole_seconds(repo->dest) && cx_backup_id_time(id, &created_ms))
        while (cx_wall_ms() / 1000 == created_ms / 1000)
            poll(NULL, 0, 20);
}

bool cx_repo_put_manifest(cx_repo *repo, const cx_manifest *manifest,
                          const cx_minisign_secret *sign_key, cx_err *err)
{
    CX_AUTO(cx_free) char *comment = cx_format("cx-backup %s", manifest->id);
    CX_AUTO(cx_json_free) json_t *json = cx_manifest_to_json(manifest, false);
    CX_AUTO(cx_free) char *line = cx_json_line(json);
    CX_AUTO(cx_free) char *signature = NULL;
    CX_AUTO(free_copy) struct copy copy = {.format = manifest->format};

    cx_buffer_addf(&copy.bytes, "%s\n", line);
    copy.text_size = copy.bytes.size;
    signature = cx_minisign_sign(sign_key, text_of(&copy), comment);
    cx_buffer_add_text(&copy.bytes, signature);
    if (!cx_manifest_parse(text_of(&copy), text_name, &copy.manifest, err))
        return cx_wrap(err, "no restore could read this backup");
    if (!put_copies(repo, manifest->id, &copy, err))
        return false;
    if (!manifest->is_interim)
        keep_order(repo, manifest->id);
    return true;
}

bool cx_repo_copy_manifest(cx_repo *from, cx_repo *to, const char *id,
                           const cx_minisign_public *key, cx_err *err)
{
    CX_AUTO(free_copy) struct copy copy = {0};

    return read_any_copy(from, id, key, &copy, err) && put_copies(to, id, &copy, err);
}

/* ---- mending */

bool cx_repo_mend_manifest(cx_repo *repo, const char *id, const cx_minisign_public *key,
                           bool dry_run, cx_manifest_flaw *flaw, cx_err *err)
{
    CX_AUTO(free_copy) struct copy good = {0};
    CX_AUTO(free_copy) struct copy other = {0};

    *flaw = (cx_manifest_flaw){0};
    if (!read_any_copy(repo, id, key, &good, err))
        return false;
    if (good.format == 1 || key == NULL ||
        read_copy(repo, id, key, good.form == SPARE ? PAIR : SPARE, &other, err))
        return true;
    if (is_out_of_reach(err))
        return false;

    const char *name = other.form == SPARE                        ? spare_name
                       : is_same(text_of(&good), text_of(&other)) ? signature_name
                                                                  : text_name;
    CX_AUTO(cx_free) char *object = cx_repo_backup_key(repo, good.format, id, name);

    snprintf(flaw->object, sizeof flaw->object, "%s", object);
    flaw->reason = *err;
    if (err->code == CX_NOT_FOUND)
        cx_fail(&flaw->reason, CX_NOT_FOUND, "%s is missing", object);
    return dry_run || (put_object(repo, id, name, &good, err) &&
                       (name != text_name || is_same(signature_of(&good), signature_of(&other)) ||
                        put_object(repo, id, signature_name, &good, err)) &&
                       cx_dest_flush(repo->dest, err));
}

static bool has_equal_copies(cx_repo *repo, const cx_stored_backup *stored)
{
    CX_AUTO(free_copy) struct copy spare = {0};
    CX_AUTO(free_copy) struct copy pair = {0};
    cx_err ignored;

    if (stored->spare_bytes != stored->pair_bytes)
        return false;
    return cx_dest_folder(repo->dest) == NULL ||
           (fetch_copy(repo, stored->id, NULL, SPARE, &spare, &ignored) &&
            fetch_copy(repo, stored->id, NULL, PAIR, &pair, &ignored) &&
            is_same(cx_buffer_bytes(&spare.bytes), cx_buffer_bytes(&pair.bytes)));
}

void cx_repo_mend_manifests(cx_repo *repo, const cx_stored_backups *stored,
                            const cx_minisign_public *key)
{
    for (size_t i = 0; i < stored->count && !cx_interrupted(); i++) {
        const cx_stored_backup *backup = &stored->items[i];
        cx_manifest_flaw flaw;
        cx_err err;

        if (backup->format > 1 && backup->is_complete && !backup->is_removed &&
            cx_repo_has_name(repo, backup) && !has_equal_copies(repo, backup) &&
            !cx_repo_mend_manifest(repo, backup->id, key, false, &flaw, &err) &&
            is_out_of_reach(&err))
            return;
    }
}
