#include "survey.h"

#include <stdlib.h>
#include <string.h>

#include "backup/keys/key_record.h"
#include "backup/kit/kit.h"
#include "base/io.h"
#include "base/text.h"
#include "config/settings.h"
#include "repo/read/content.h"
#include "survey_private.h"

enum {
    TIMEOUT_MS = 30 * 1000, /* for the first answer of a destination */
    NODES_MAX = 10000,
    SKIPPED_MAX = 10,
    PARTIAL_BEHIND_MS = 7 * 86400 * 1000,
};

struct survey survey_begin(const backup_survey_spec *spec)
{
    return (struct survey){.spec = spec,
                           .revoked = json_object(),
                           .recorded = json_object(),
                           .taken = json_object(),
                           .crls = json_array(),
                           .settings = json_array(),
                           .unreachable = json_array()};
}

void survey_free(struct survey *survey)
{
    for (size_t i = 0; i < survey->host_count; i++) {
        for (size_t j = 0; j < survey->hosts[i].proof_count; j++)
            cx_json_free(&survey->hosts[i].proofs[j].record.fields);
        for (size_t j = 0; j < survey->hosts[i].earlier_count; j++)
            cx_buffer_free(&survey->hosts[i].earlier_records[j].bytes);
        for (size_t j = 0; j < survey->hosts[i].mark_count; j++) {
            cx_free(&survey->hosts[i].marks[j].name);
            cx_buffer_free(&survey->hosts[i].marks[j].bytes);
        }
        cx_free(&survey->hosts[i].marks);
        cx_free(&survey->hosts[i].earlier_records);
        cx_earlier_keys_free(&survey->hosts[i].earlier_keys);
        cx_free(&survey->hosts[i].proofs);
        cx_free(&survey->hosts[i].node_id);
    }
    cx_free(&survey->hosts);
    cx_certs_free(&survey->authorities);
    cx_trust_close(&survey->trust);
    backup_close_repos(&survey->repos);
    cx_json_free(&survey->revoked);
    cx_json_free(&survey->recorded);
    cx_json_free(&survey->retired);
    cx_json_free(&survey->taken);
    cx_json_free(&survey->crls);
    cx_json_free(&survey->settings);
    cx_json_free(&survey->unreachable);
    cx_json_free(&survey->inventory);
    cx_list_free(&survey->clusters);
}

void survey_note_unreachable(struct survey *survey, const char *name, const cx_err *err)
{
    const json_t *known;
    size_t at;

    json_array_foreach (survey->unreachable, at, known)
        if (cx_json_has_text(known, "repo", name))
            return;
    json_array_append_new(survey->unreachable, json_pack("{s:o, s:o}", "repo", cx_json_text(name),
                                                         "reason", cx_json_text(err->message)));
}

json_t *survey_add_once(json_t *list, const char *text)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        if (strcmp(json_string_value(json_array_get(list, i)), text) == 0)
            return json_array_get(list, i);
    json_array_append_new(list, cx_json_text(text));
    return json_array_get(list, json_array_size(list) - 1);
}

bool survey_save_file(const struct survey *survey, const char *kind, const char *suffix,
                      cx_bytes bytes, json_t *list, json_t **path, cx_err *err)
{
    const char *output = survey->spec->output;
    size_t count = json_array_size(list);
    uint8_t digest[CX_SHA256_SIZE];

    cx_sha256(bytes, digest);

    CX_AUTO(cx_free) char *hex = cx_hex((cx_bytes){digest, sizeof digest});
    CX_AUTO(cx_free)
    char *file = cx_format("%s/%s-%.32s.%s", output != NULL ? output : ".", kind, hex, suffix);
    json_t *listed = survey_add_once(list, file);

    if (path != NULL)
        *path = listed;
    return output == NULL || json_array_size(list) == count || cx_replace(file, 0600, bytes, err);
}

/* ---- backups */

/* Why a key that is known, and has signed a backup, does not count for it. */
enum refusal { NOT_REFUSED, NOT_RECORDED, NOT_LISTED, TOO_LATE, TAKEN_BACK };

static const char *const refusals[] = {
    [NOT_RECORDED] =
        "only the node vouches for the key that signed it, and the CA has recorded another. "
        "If root had that key",
    [NOT_LISTED] =
        "root did not find it when it took the key that signed it from the node's user. If "
        "it was elsewhere then",
    [TOO_LATE] =
        "it arrived after the host's certificate was revoked, or its CA replaced. If a second "
        "cluster did that, or the storage is a later copy",
    [TAKEN_BACK] = "it is of the new server of a move that was taken back. If you want that",
};

static enum refusal judge_signer(const struct host *host, cx_repo *repo,
                                 const cx_minisign_public *key, const cx_stored_backup *backup,
                                 cx_bytes manifest)
{
    const cx_earlier_key *earlier = cx_earlier_keys_find(&host->earlier_keys, key);
    const int64_t until_ms = survey_key_valid_until(host, key);

    if (until_ms == 0)
        return survey_is_taken_back(host, key) ? TAKEN_BACK : NOT_RECORDED;
    if (earlier != NULL && !cx_earlier_key_has_listed(earlier, manifest))
        return NOT_LISTED;
    if (until_ms != INT64_MAX && !cx_repo_had_manifest(repo, backup->id, key, manifest, until_ms))
        return TOO_LATE;
    return NOT_REFUSED;
}

static bool read_signed_manifest(const struct host *host, cx_repo *repo,
                                 const cx_stored_backup *backup, cx_manifest **manifest,
                                 const cx_minisign_public **key, enum refusal *refusal, cx_err *err)
{
    cx_fail(err, CX_PERMISSION, "the storage has no proof of this host's signing key");
    for (size_t i = host->proof_count; i-- > 0;) {
        const cx_minisign_public *candidate = &host->proofs[i].record.sign_key;
        bool is_tried = false;

        for (size_t j = i + 1; j < host->proof_count; j++)
            is_tried |= memcmp(&host->proofs[j].record.sign_key, candidate, sizeof *candidate) == 0;
        if (is_tried)
            continue;

        CX_AUTO(cx_buffer_free) cx_buffer text = {0};

        if (!cx_repo_manifest(repo, backup->id, candidate, manifest, &text, err)) {
            if (!cx_minisign_is_other_key(err))
                return false;
            cx_fail(err, CX_PERMISSION, "the storage has no proof of the key that signed it");
            continue;
        }

        CX_AUTO(cx_free) char *line = cx_repo_key_line(candidate);

        *refusal = judge_signer(host, repo, candidate, backup, cx_buffer_bytes(&text));
        *key = *refusal == NOT_REFUSED ? candidate : NULL;
        return *refusal == NOT_REFUSED ||
               cx_fail(err, CX_PERMISSION, "%s, give --trusted-key a file with the line %s",
                       refusals[*refusal], line);
    }
    return false;
}

static bool is_same_entry(const cx_content_entry *entry, void *wanted)
{
    return entry == wanted;
}

/* Lists the backup, and reads its smallest file: in a backup of 0.1.0, the list and the content may have different recipients. */
static bool try_to_open(const struct survey *survey, cx_repo *repo, const cx_manifest *manifest,
                        cx_err *err)
{
    const cx_age_identities *identities = survey->spec->identities;
    CX_AUTO(cx_content_index_free) cx_content_index index = {0};
    cx_content_entry *smallest = NULL;

    if (manifest->recipients.count > 0 && !backup_identity_fits(identities, &manifest->recipients))
        return cx_fail(err, CX_PERMISSION, "it is not encrypted for this kit");
    if (!cx_content_load_index(repo, manifest, identities, &index, err))
        return false;
    if (index.gap_count > 0) {
        *err = index.gaps[0].reason;
        return false;
    }
    for (size_t i = 0; i < index.count; i++)
        if (index.entries[i].kind == CX_ENTRY_FILE && index.entries[i].size > 0 &&
            (smallest == NULL || index.entries[i].size < smallest->size))
            smallest = &index.entries[i];

    const cx_manifest_component *component =
        smallest != NULL ? cx_manifest_find(manifest, smallest->component) : NULL;

    return component == NULL || cx_content_read(&(cx_content_spec){.repo = repo,
                                                                   .manifest = manifest,
                                                                   .index = &index,
                                                                   .identities = identities,
                                                                   .filter = is_same_entry,
                                                                   .filter_arg = smallest},
                                                component, err);
}

/* A list goes with its key. */
static bool save_key(const struct survey *survey, const struct host *host,
                     const cx_minisign_public *key, json_t *keys, json_t **path, cx_err *err)
{
    const cx_earlier_key *earlier = cx_earlier_keys_find(&host->earlier_keys, key);
    CX_AUTO(cx_free) char *line = cx_repo_key_line(key);
    CX_AUTO(cx_free)
    char *text = earlier != NULL && earlier->manifests != NULL
                     ? cx_earlier_key_text(earlier)
                     : cx_format("untrusted comment: minisign public key\n%s\n", line);

    return survey_save_file(survey, "key", "pub", cx_bytes_of(text), keys, path, err);
}

/* The later backup wins, and one from the future loses to all others. A backup of only
 * some of the node's components counts as a week older: it was made by hand, unless there is no whole one in that week. */
static int64_t rank_backup(const cx_stored_backup *backup, const cx_manifest *manifest)
{
    if (backup->is_future)
        return INT64_MIN / 2 + backup->created_ms;
    for (size_t i = 0;
         manifest != NULL && backup->name == NULL && backup_needed_components[i] != NULL; i++)
        if (cx_manifest_find(manifest, backup_needed_components[i]) == NULL)
            return backup->created_ms - PARTIAL_BEHIND_MS;
    return backup->created_ms;
}

enum { RUN_GAP_MAX_MS = 65 * 60 * 1000 };

/* The files that the rows of a dump name are saved later in its run. If that run was cut off, the dump ranks behind that of the run
 * before, unless that one was cut off too, or is over an hour older. Returns the rank. */
static int64_t rank_dump(const struct survey *survey, const cx_stored_backups *stored, size_t at,
                         const char *followed_by, int64_t rank)
{
    bool has_earlier_files = false;

    for (size_t i = stored->count; i-- > 0;) {
        const cx_stored_backup *other = &stored->items[i];

        if (!other->is_complete || other->is_removed ||
            (survey->spec->at_ms != 0 && other->created_ms > survey->spec->at_ms))
            continue;
        if (cx_stored_has_name(other, followed_by) &&
            other->created_ms >= stored->items[at].created_ms)
            return rank;
        has_earlier_files |= cx_stored_has_name(other, followed_by);
        if (i < at && cx_stored_has_name(other, stored->items[at].name))
            return has_earlier_files &&
                           stored->items[at].created_ms - other->created_ms <= RUN_GAP_MAX_MS
                       ? other->created_ms - 1
                       : rank;
    }
    return rank;
}

/* Tells whether the backup was made later in the second of --at, as that of the next run can be. A whole second counts to its end. */
static bool is_after_fraction(const struct survey *survey, const cx_manifest *manifest)
{
    return survey->spec->at_ms % 1000 != 0 && manifest->created_ms > survey->spec->at_ms;
}

static bool is_better(const struct survey *survey, const json_t *best, int64_t rank, bool opens)
{
    if (best == NULL)
        return true;
    if (!survey->spec->only_newest && opens != json_is_true(json_object_get(best, "opens")))
        return opens;
    return rank > cx_json_int_or_zero(best, "rank");
}

/* Takes the entry. */
static void add_skipped(json_t *skipped, const char *name, json_t *entry)
{
    if (json_object_get(skipped, name) == NULL)
        json_object_set_new(skipped, name, json_array());
    if (json_array_size(json_object_get(skipped, name)) < SKIPPED_MAX)
        json_array_append(json_object_get(skipped, name), entry);
    json_decref(entry);
}

/* found: {NAME: the best backup so far}. skipped: {NAME: the backups that did not open}. */
static bool read_backups(struct survey *survey, struct host *host, cx_repo *repo, json_t *keys,
                         json_t *found, json_t *skipped, cx_err *err)
{
    CX_AUTO(cx_stored_backups_free) cx_stored_backups stored = {0};
    const char *dest = cx_dest_name(repo->dest);
    cx_err why;

    if (!cx_repo_all_backups(repo, &stored, &why)) {
        survey_note_unreachable(survey, dest, &why);
        return true;
    }
    survey_note_backups(host, &stored);
    for (size_t i = stored.count; i-- > 0;) {
        const cx_stored_backup *backup = &stored.items[i];
        const char *name = backup->name != NULL ? backup->name : "";
        CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
        const cx_minisign_public *key = NULL;
        json_t *key_file = NULL;
        enum refusal refusal = NOT_REFUSED;

        if (!backup->is_complete || backup->is_removed ||
            (survey->spec->at_ms != 0 && backup->created_ms > survey->spec->at_ms) ||
            (name[0] != '\0' && !cx_check_id("name", name, &why)))
            continue;
        if (!is_better(survey, json_object_get(found, name), rank_backup(backup, NULL), true)) {
            if (backup->is_future)
                add_skipped(skipped, name,
                            json_pack("{s:s, s:s, s:b, s:I}", "id", backup->id, "reason",
                                      "it is dated in the future: check this host's clock",
                                      "signer_refused", true, "rank",
                                      (json_int_t)backup->created_ms));
            continue;
        }

        bool opens = read_signed_manifest(host, repo, backup, &manifest, &key, &refusal, &why) &&
                     try_to_open(survey, repo, manifest, &why);
        int64_t rank = rank_backup(backup, manifest);

        if (refusal == TAKEN_BACK || (manifest != NULL && is_after_fraction(survey, manifest)))
            continue;
        if (opens && manifest->followed_by != NULL && !backup->is_future &&
            !survey->spec->only_newest)
            rank = rank_dump(survey, &stored, i, manifest->followed_by, rank);
        if (!opens && (why.code == CX_UNAVAILABLE || why.code == CX_TIMEOUT || cx_interrupted())) {
            survey_note_unreachable(survey, dest, &why);
            return true;
        }
        survey->has_trace |= key != NULL;
        if (key != NULL && !save_key(survey, host, key, keys, &key_file, err))
            return false;

        CX_AUTO(cx_json_free)
        json_t *entry =
            json_pack("{s:s?, s:s, s:o, s:o, s:O?, s:b, s:o*, s:I}", "name", backup->name, "id",
                      backup->id, "created_at", cx_json_time(backup->created_ms), "repo",
                      cx_json_text(repo->dest_text), "trusted_key", key_file, "opens", opens,
                      "reason", opens ? NULL : cx_json_text(why.message), "rank", (json_int_t)rank);

        if (manifest != NULL)
            json_object_set_new(entry, "format", json_integer(manifest->format));
        if (opens)
            json_object_set_new(entry, "version", cx_json_text(manifest->version));
        if (!opens)
            json_object_set_new(entry, "signer_refused", json_boolean(refusal != NOT_REFUSED));
        if (refusal == NOT_RECORDED || refusal == NOT_LISTED)
            json_object_set_new(entry, "not_by_root", json_true());
        if (!opens)
            add_skipped(skipped, name, json_copy(entry));
        if (is_better(survey, json_object_get(found, name), rank, opens))
            json_object_set(found, name, entry);
    }
    return true;
}

static json_t *backups_to_json(json_t *found, const json_t *skipped)
{
    json_t *backups = json_array(), *best, *other;
    const char *name;
    size_t i;

    json_object_foreach (found, name, best) {
        json_t *newer = json_array();

        json_array_foreach (json_object_get(skipped, name), i, other)
            if (json_is_true(json_object_get(best, "opens")) &&
                cx_json_int_or_zero(other, "rank") >= cx_json_int_or_zero(best, "rank"))
                json_array_append_new(
                    newer, json_pack("{s:O, s:O, s:O, s:O*}", "id", json_object_get(other, "id"),
                                     "reason", json_object_get(other, "reason"), "signer_refused",
                                     json_object_get(other, "signer_refused"), "not_by_root",
                                     json_object_get(other, "not_by_root")));
        json_object_del(best, "rank");
        json_object_set_new(best, "skipped", newer);
        json_array_insert(backups, name[0] == '\0' ? 0 : json_array_size(backups), best);
    }
    return backups;
}

/* ---- hosts */

static bool describe_host(struct survey *survey, struct host *host, json_t *hosts, cx_err *err)
{
    CX_AUTO(cx_json_free)
    json_t *keys = json_array(), *found = json_object(), *skipped = json_object(),
           *serials = json_array();
    const struct proof *newest = NULL;
    bool is_revoked = false;

    if (!survey_judge_keys(survey, host, err))
        return false;
    for (size_t i = 0; i < host->proof_count; i++) {
        const struct proof *proof = &host->proofs[i];

        is_revoked |= proof->is_revoked;
        if (proof->record.fields != NULL)
            survey_add_once(serials, proof->record.serial);
        if (proof->is_refused || proof->arrived_ms >= proof->until_ms)
            continue;
        if (!save_key(survey, host, &proof->record.sign_key, keys, NULL, err))
            return false;
        if (proof->record.fields != NULL && survey_is_newer_proof(proof, newest))
            newest = proof;
    }
    for (size_t i = 0; i < survey->repos.count; i++)
        if (strcmp(survey->repos.items[i]->node_id, host->node_id) == 0 &&
            !read_backups(survey, host, survey->repos.items[i], keys, found, skipped, err))
            return false;
    if (newest == NULL && json_object_size(found) == 0)
        return true;

    const json_t *fields = newest != NULL ? newest->record.fields : NULL;

    json_array_append_new(
        hosts,
        json_pack("{s:s, s:O?, s:O?, s:O?, s:b, s:o, s:O?, s:b, s:b, s:O, s:O, s:O*, s:o}",
                  "node_id", host->node_id, "advertise_addr",
                  json_object_get(fields, "advertise_addr"), "api_addr",
                  json_object_get(fields, "api_addr"), "ca_url", json_object_get(fields, "ca_url"),
                  "has_ca", json_is_true(json_object_get(fields, "has_ca")), "tags",
                  fields != NULL ? json_copy(json_object_get(fields, "tags")) : json_object(),
                  "seen_at", json_object_get(fields, "at"), "revoked",
                  newest != NULL ? newest->is_revoked : is_revoked, "key_recorded",
                  json_object_get(survey->recorded, host->node_id) != NULL, "serials", serials,
                  "trusted_keys", keys, "members", json_object_get(fields, "members"), "backups",
                  backups_to_json(found, skipped)));
    return true;
}

/* ---- the whole */

static bool find_nodes(struct survey *survey, const char *text, cx_err *err)
{
    const char *cluster = survey->cluster;
    CX_AUTO(cx_dest_close) cx_dest *dest = NULL;
    CX_AUTO(cx_list_free) cx_list nodes = {0};
    CX_AUTO(cx_free) char *prefix = cx_format("%s/", cluster);
    backup_repos *repos = &survey->repos;
    cx_err ignored;

    if (!cx_dest_open(text, &dest, err))
        return false;
    cx_dest_set_timeout(dest, TIMEOUT_MS);
    if (!cx_dest_folders(dest, prefix, &nodes, err))
        return false;
    cx_list_sort(&nodes);
    if (nodes.count == 0)
        (void)!cx_dest_folders(dest, "", &survey->clusters, &ignored);
    if (nodes.count > NODES_MAX)
        return cx_fail(err, CX_TOO_LARGE, "%s has more than %d nodes", cx_dest_name(dest),
                       NODES_MAX);
    repos->items = cx_realloc(repos->items, repos->count + nodes.count + 1, sizeof(cx_repo *));
    for (size_t i = 0; i < nodes.count; i++)
        repos->count +=
            cx_repo_open(text, &(cx_repo_owner){.cluster = cluster, .node_id = nodes.items[i]},
                         &repos->items[repos->count], &ignored);
    return true;
}

bool survey_read_kit(struct survey *survey, cx_err *err)
{
    CX_AUTO(cx_free) char *inventory = cx_path_join(survey->spec->kit_dir, CX_KIT_INVENTORY);
    CX_AUTO(cx_free) char *ca_file = cx_path_join(survey->spec->kit_dir, "ca/ca.crt");

    if (!cx_json_read_file(inventory, CX_KIT_MAX, &survey->inventory, err))
        return false;
    survey->cluster = cx_json_text_or_empty(survey->inventory, "cluster");
    if (!cx_check_id("cluster", survey->cluster, err))
        return false;
    return !cx_exists(ca_file) || survey_read_ca(survey, ca_file, err);
}

static bool fail_without_trace(const struct survey *survey, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer names = {0};
    const json_t *failed = json_array_get(survey->unreachable, 0);
    const char *cluster = survey->cluster;

    if (failed != NULL) {
        cx_fail(err, CX_UNAVAILABLE, "the storage can't be read: %s",
                cx_json_text_or_empty(failed, "reason"));
        return cx_hint(err, "if its keys or its place have changed since the kit was made, "
                            "give caxton recover --credentials-file or --repo");
    }
    for (size_t i = 0; i < survey->host_count; i++)
        cx_buffer_addf(&names, "%s%s", i > 0 ? ", " : "", survey->hosts[i].node_id);
    if (names.size > 0)
        return cx_fail(err, CX_NOT_FOUND,
                       "the storage has a cluster %s (%.200s), but nothing there is signed by the "
                       "kit's CA or keys",
                       cluster, (const char *)names.data) ||
               cx_hint(err,
                       "use the kit of that cluster, or one that was made after its CA changed");
    for (size_t i = 0; i < survey->clusters.count; i++)
        if (cx_check_id("cluster", survey->clusters.items[i], err))
            cx_buffer_addf(&names, "%s%s", names.size > 0 ? ", " : "", survey->clusters.items[i]);
    return cx_fail(err, CX_NOT_FOUND, "the storage has nothing of cluster %s; it has %.200s",
                   cluster, names.size > 0 ? (const char *)names.data : "no cluster at all") ||
           cx_hint(err, "--repo names another storage");
}

bool backup_survey_storage(const backup_survey_spec *spec, json_t **document, cx_err *err)
{
    CX_AUTO(survey_free) struct survey survey = survey_begin(spec);
    json_t *hosts = json_array();
    CX_AUTO(cx_json_free)
    json_t *result =
        json_pack("{s:o, s:o, s:O, s:O, s:O}", "cluster", json_null(), "hosts", hosts, "settings",
                  survey.settings, "crls", survey.crls, "unreachable", survey.unreachable);

    if (!survey_read_kit(&survey, err))
        return false;
    json_object_set_new(result, "cluster", cx_json_text(survey.cluster));
    for (size_t i = 0; i < spec->repos->count; i++) {
        CX_AUTO(cx_free) char *name = cx_settings_destination(spec->repos->items[i]);

        if (!find_nodes(&survey, spec->repos->items[i], err))
            survey_note_unreachable(&survey, name, err);
    }
    /* All lists must be known before any key is judged. */
    for (size_t i = 0; i < survey.repos.count && !cx_interrupted(); i++)
        if (!survey_read_records(&survey, survey.repos.items[i], "", err))
            return false;
    if (survey.trust != NULL)
        survey_read_recorded_elsewhere(&survey);
    for (size_t i = 0; i < survey.host_count && !cx_interrupted(); i++)
        if (!describe_host(&survey, &survey.hosts[i], hosts, err))
            return false;
    for (size_t i = 0; i < survey.host_count && !cx_interrupted(); i++)
        json_object_set_new((json_t *)cx_json_find(hosts, "node_id", survey.hosts[i].node_id),
                            "moved", survey_find_move(&survey, &survey.hosts[i]) ?: json_null());
    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED, "interrupted");
    if (!survey.has_trace)
        return fail_without_trace(&survey, err);
    *document = CX_TAKE(result);
    return true;
}
