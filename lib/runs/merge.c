#include "runs/merge.h"

#include <string.h>

#include "base/text.h"
#include "runs/journal.h"

enum proof { HEARSAY, HOST, PROVEN };

static enum proof proof_of(const json_t *run)
{
    return cx_json_has_text(run, "proof", "")       ? PROVEN
           : cx_json_has_text(run, "proof", "host") ? HOST
                                                    : HEARSAY;
}

static int64_t rev_of(const json_t *run)
{
    return cx_json_int_or_zero(run, "rev");
}

static const json_t *author_of(const json_t *run)
{
    return json_object_get(run, "author");
}

static bool is_open(const json_t *run)
{
    return cx_run_has_status(run, "running") || cx_run_is_given_up(run);
}

static bool may_be_removal(const json_t *run)
{
    return !cx_run_is_removed(run) ||
           (proof_of(run) == PROVEN && cx_author_is_owner(author_of(run)));
}

/* ---- one copy */

/* signer: NULL unless the signature is valid. */
static json_t *weigh_copy(const json_t *told, const json_t *answer, const json_t *signer)
{
    CX_AUTO(cx_json_free) json_t *run = json_copy((json_t *)told);

    json_object_del(run, "ignored");
    if (!json_is_object(author_of(run)))
        json_object_del(run, "author");
    if (signer != NULL) {
        json_object_del(run, "proof");
        cx_run_set_author(run, signer);
    } else {
        bool is_host = proof_of(run) != HEARSAY &&
                       cx_json_has_text(answer, "node_id", cx_run_host(run)) &&
                       (author_of(run) == NULL || cx_author_is_node(author_of(run)));

        if (is_host && author_of(run) != NULL)
            cx_run_set_author(run, author_of(run));
        json_object_set_new(run, "proof", json_string(is_host ? "host" : "hearsay"));
    }
    return may_be_removal(run) ? CX_TAKE(run) : NULL;
}

/* ---- two copies of one id */

/* Compares the hosts where an author is missing: the runs that 0.3.0 has stored in runs.db have none. */
static bool has_same_writer(const json_t *run, const json_t *other)
{
    const json_t *author = author_of(run);

    if (author != NULL && author_of(other) != NULL)
        return cx_author_is_same(author, author_of(other));
    return strcmp(cx_run_host(run), cx_run_host(other)) == 0 &&
           (author == NULL || cx_author_is_node(author) || is_open(other));
}

/* Whoever resumes a rolling change becomes its author, on any host. The turn of a host goes on only there, and needs no resume
 * for that: an owner may send the end that the timer could not. */
static bool resumes(const json_t *run, const json_t *other)
{
    const char *kind = cx_json_text_or_empty(other, "kind");

    if (!cx_run_has_kind(run, kind))
        return false;
    if (cx_run_has_kind(run, "patch"))
        return rev_of(run) > rev_of(other) && cx_author_has_host_rights(author_of(run)) &&
               strcmp(cx_run_host(run), cx_run_host(other)) == 0;
    return cx_starts_with(kind, "rolling-") && cx_journal_resumes(run) > cx_journal_resumes(other);
}

static bool replaces(const json_t *run, const json_t *other)
{
    if (cx_run_is_removed(run) || cx_run_is_removed(other))
        return !cx_run_is_removed(other);
    if ((proof_of(run) == HEARSAY) != (proof_of(other) == HEARSAY))
        return proof_of(other) == HEARSAY && (rev_of(run) >= rev_of(other) || !is_open(run) ||
                                              json_object_get(run, "signature") != NULL);
    if (!has_same_writer(run, other) && !resumes(run, other))
        return false;
    if (rev_of(run) != rev_of(other))
        return rev_of(run) > rev_of(other);
    return proof_of(run) > proof_of(other);
}

/* Readers see more than one node does: an author that lies, and the end of a run that only one node has heard. */
static bool outranks(const json_t *run, const json_t *other)
{
    bool is_unsigned = json_object_get(other, "signature") == NULL;

    if (cx_run_is_removed(run) || cx_run_is_removed(other))
        return replaces(run, other);
    if (cx_run_is_ignored(run) != cx_run_is_ignored(other) &&
        (!has_same_writer(run, other) || proof_of(run) != proof_of(other)))
        return cx_run_is_ignored(other) && (proof_of(run) != HEARSAY || proof_of(other) == HEARSAY);
    if (is_open(other) && rev_of(run) > rev_of(other) && (is_unsigned || proof_of(run) == PROVEN))
        return true;
    return replaces(run, other);
}

/* ---- whether it counts */

struct hearing {
    const cx_runs_reader *reader;
    const json_t *answers;
    json_t *signers; /* by signed text and signature: most copies are the same on all nodes */
    json_t *runs;    /* by id */
};

/* A list of hosts in the settings is an owner's word. Without one, only each host knows its descriptions. In doubt a host has
 * the service: else a planned time could start twice. */
static bool has_service(const struct hearing *hearing, const char *host, const char *service)
{
    const char *own_id = hearing->reader->node_id;
    const json_t *own = json_object_get(json_object_get(hearing->answers, own_id), "job_hosts");
    const json_t *listed = json_object_get(json_object_get(own, "listed"), service);
    const json_t *claimed = json_object_get(
        json_object_get(json_object_get(hearing->answers, host), "job_hosts"), "services");
    bool is_overridden = cx_json_list_has(json_object_get(own, "services"), service) &&
                         !cx_json_list_has(listed, own_id);

    if (json_is_array(listed) && !is_overridden)
        return cx_json_list_has(listed, host);
    return !json_is_array(claimed) || cx_json_list_has(claimed, service);
}

static bool is_job_of_service(const json_t *run)
{
    CX_AUTO(cx_free) char *prefix = cx_format("%s.", cx_json_text_or_empty(run, "service"));
    const char *name = cx_json_text_or_empty(run, "name");

    return cx_starts_with(name, prefix);
}

/* The signature of a retired certificate is void, so the host that replaces a broken one has only hearsay of its turn. That is
 * enough to stop, which any node can make the others do. */
static bool is_stop_by_retired(const cx_trust *trust, const json_t *run)
{
    return cx_run_has_kind(run, "patch") && !cx_run_has_status(run, "ok") && trust != NULL &&
           cx_trust_is_retired(trust, cx_json_text_or_empty(author_of(run), "serial"));
}

/* NULL: it counts. */
static const char *why_ignored(const struct hearing *hearing, const json_t *run)
{
    const char *host = cx_run_host(run);

    if (json_is_true(json_object_get(author_of(run), "revoked")))
        return "its certificate is revoked";
    if (!cx_run_is_watched(run) || cx_run_is_removed(run))
        return NULL;
    /* Any node may pause a job, and a pause must outlast the certificate that has signed it. */
    if (proof_of(run) == HEARSAY && !cx_run_has_kind(run, "pause") &&
        !is_stop_by_retired(hearing->reader->trust, run))
        return "nothing proves who has stored it";
    if (!cx_author_has_host_rights(author_of(run)))
        return "it was stored by a person who is no owner";
    if (cx_run_has_kind(run, "job") && host[0] != '\0' &&
        !(is_job_of_service(run) &&
          has_service(hearing, host, cx_json_text_or_empty(run, "service"))))
        return "its host does not have this job";
    return NULL;
}

/* ---- all answers */

static char *signature_key(const json_t *run)
{
    CX_AUTO(cx_free) char *text = cx_run_signed_text(run);
    const json_t *signature = json_object_get(run, "signature");

    return cx_format("%s%s\n%s", text, cx_json_text_or_empty(signature, "signature"),
                     cx_json_text_or_empty(signature, "certificate"));
}

/* The own node has checked the signature already. */
static json_t *hear_own_copy(struct hearing *hearing, const json_t *told)
{
    if (proof_of(told) == PROVEN && json_object_get(told, "signature") != NULL) {
        CX_AUTO(cx_free) char *key = signature_key(told);

        json_object_set(hearing->signers, key, json_object_get(told, "author"));
    }
    return may_be_removal(told) ? json_copy((json_t *)told) : NULL;
}

static json_t *hear_other_copy(struct hearing *hearing, const json_t *told, const json_t *answer)
{
    const cx_runs_reader *reader = hearing->reader;

    if (reader->has_details || json_object_get(told, "signature") == NULL)
        return cx_run_from_answer(told, answer, reader);

    CX_AUTO(cx_free) char *key = signature_key(told);

    if (json_object_get(hearing->signers, key) == NULL)
        json_object_set_new(hearing->signers, key,
                            cx_run_find_signer(told, false, reader->trust, reader->now_ms));
    return weigh_copy(told, answer, json_object_get(hearing->signers, key));
}

static void merge_copy(struct hearing *hearing, json_t *run)
{
    const char *id = cx_json_text_or_empty(run, "id"), *reason;
    json_t *known = json_object_get(hearing->runs, id);

    cx_author_mark_revoked(run, hearing->reader->trust);
    json_object_del(run, "ignored");
    reason = why_ignored(hearing, run);
    if (reason != NULL)
        json_object_set_new(run, "ignored", json_string(reason));
    /* One node that knows of the lease is enough. */
    if (known != NULL && rev_of(run) == rev_of(known) &&
        (json_is_true(json_object_get(run, "alive")) ||
         json_is_true(json_object_get(known, "alive")))) {
        json_object_set_new(run, "alive", json_true());
        json_object_set_new(known, "alive", json_true());
    }
    if (known == NULL || outranks(run, known))
        json_object_set(hearing->runs, id, run);
}

static void hear_answer(struct hearing *hearing, const char *teller)
{
    CX_AUTO(cx_json_free) json_t *answer = json_copy(json_object_get(hearing->answers, teller));
    bool is_own = strcmp(teller, hearing->reader->node_id) == 0;
    const json_t *told;
    cx_err ignored;
    size_t at;

    json_object_set_new(answer, "node_id", cx_json_text(teller));
    json_array_foreach (json_object_get(answer, "runs"), at, told) {
        if (!cx_run_check(told, hearing->reader->now_ms, &ignored))
            continue;

        CX_AUTO(cx_json_free)
        json_t *run =
            is_own ? hear_own_copy(hearing, told) : hear_other_copy(hearing, told, answer);

        if (run != NULL)
            merge_copy(hearing, run);
    }
}

/* ---- public */

bool cx_run_from_sender(const json_t *sent, const json_t *sender, const cx_runs_reader *reader,
                        json_t **result, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *run = json_copy((json_t *)sent);
    CX_AUTO(cx_json_free)
    json_t *signer = cx_run_find_signer(run, true, reader->trust, reader->now_ms);
    const char *name = cx_json_text_or_empty(sender, "name");
    bool is_of_other_host = cx_author_is_node(sender) && !cx_json_has_text(run, "node_id", "") &&
                            !cx_json_has_text(run, "node_id", name);

    json_object_del(run, "proof");
    json_object_del(run, "ignored");
    json_object_del(run, "author");
    if (signer == NULL)
        json_object_del(run, "signature");
    if (signer == NULL && is_of_other_host && !cx_run_is_given_up(run))
        return cx_fail(err, CX_PERMISSION, "run: node_id: %s can't store a run of another host",
                       name) ||
               cx_hint(err, "store it from that host");
    if (signer == NULL && is_of_other_host)
        json_object_set_new(run, "proof", json_string("hearsay"));
    else
        cx_run_set_author(run, signer != NULL ? signer : sender);
    if (!may_be_removal(run))
        return cx_fail(err, CX_PERMISSION, "only an owner can remove a run");
    *result = CX_TAKE(run);
    return true;
}

json_t *cx_run_from_answer(const json_t *told, const json_t *answer, const cx_runs_reader *reader)
{
    /* A viewer gets no details to compare with the signature. */
    bool has_details = json_object_get(told, "files") != NULL ||
                       json_object_get(told, "order") != NULL ||
                       (reader->has_details && json_object_get(told, "hidden") == NULL);
    CX_AUTO(cx_json_free)
    json_t *signer = cx_run_find_signer(told, has_details, reader->trust, reader->now_ms);

    return weigh_copy(told, answer, signer);
}

bool cx_run_update(const json_t *stored, const json_t *run, json_t **result, cx_err *err)
{
    static const char *const loss_keys[] = {"status", "rev", "summary", "updated_at"};

    if (stored != NULL && cx_run_is_given_up(run) && proof_of(stored) != HEARSAY) {
        if (!cx_run_has_status(stored, "running") || !cx_run_has_kind(stored, "job") ||
            rev_of(stored) != CX_RUN_STARTED)
            return true;
        *result = json_copy((json_t *)stored);
        for (size_t i = 0; i < CX_COUNT(loss_keys); i++)
            json_object_set(*result, loss_keys[i], json_object_get(run, loss_keys[i]));
        return true;
    }
    if (stored == NULL ||
        (replaces(run, stored) && (cx_run_is_removed(run) || proof_of(stored) == HEARSAY ||
                                   has_same_writer(run, stored) || cx_journal_matches(run)))) {
        *result = json_copy((json_t *)run);
        return true;
    }
    /* The first host of a resumed run may still send its records, and anybody may send a journal again. */
    if (cx_run_is_removed(stored)
            ? cx_run_is_removed(run)
            : has_same_writer(run, stored) || resumes(stored, run) ||
                  json_equal(json_object_get(run, "files"), json_object_get(stored, "files")))
        return true;
    return cx_fail(err, CX_PERMISSION, "run %s %s", cx_json_text_or_empty(stored, "id"),
                   cx_run_is_removed(stored) ? "was removed by an owner"
                                             : "has another author, who alone can change it") ||
           cx_hint(err, "begin a new run; an owner removes one with `caxton runs remove ID`");
}

json_t *cx_runs_from_answers(const json_t *answers, const cx_runs_reader *reader)
{
    CX_AUTO(cx_json_free) json_t *signers = json_object(), *by_id = json_object();
    struct hearing hearing = {reader, answers, signers, by_id};
    json_t *runs = json_array(), *value;
    const char *key;

    hear_answer(&hearing, reader->node_id); /* of equals, the first stays */
    json_object_foreach ((json_t *)answers, key, value)
        if (strcmp(key, reader->node_id) != 0)
            hear_answer(&hearing, key);
    json_object_foreach (by_id, key, value)
        json_array_append(runs, value);
    cx_runs_settle(runs);
    return runs;
}
