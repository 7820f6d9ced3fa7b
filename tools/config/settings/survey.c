#include "survey.h"

#include <stdlib.h>
#include <string.h>

#include "base/io.h"
#include "base/text.h"
#include "base/time.h"
#include "config/settings.h"
#include "config/workstation.h"
#include "trust.h"

enum { ASK_MS = 5000, FETCH_MS = 30000 };

static bool open_trust(settings_survey *survey, cx_err *err)
{
    const char *cert = survey->credentials.cert;

    survey->ca = cx_settings_path(survey->config, SETTINGS_TRUST_CA);
    if (cx_settings_opted_in(survey->config))
        return settings_trust_open(survey->config, &survey->trust, err);
    /* TLS may prefer the ca.crt of cert_dir, which the node can write. */
    cx_free(&survey->ca);
    survey->ca = cx_format("%.*s/ca.crt", (int)(strrchr(cert, '/') - cert), cert);
    if (!cx_exists(survey->ca)) {
        cx_free(&survey->ca);
        survey->ca = cx_strdup(survey->credentials.ca);
    }

    CX_AUTO(cx_free) char *crl = cx_trust_crl_beside(survey->ca);

    return cx_trust_open(survey->ca, crl, survey->config->cluster, &survey->trust, err);
}

static void free_hosts(settings_survey *survey)
{
    for (size_t i = 0; i < survey->count; i++) {
        cx_api_nodes_free(&survey->hosts[i].node);
        cx_json_free(&survey->hosts[i].tags);
        cx_json_free(&survey->hosts[i].answer);
    }
    cx_free(&survey->hosts);
    survey->count = 0;
    settings_version_free(&survey->newest);
}

static int compare_hosts(const void *a, const void *b)
{
    return strverscmp(((const settings_host *)a)->node.items->node_id,
                      ((const settings_host *)b)->node.items->node_id);
}

static bool list_hosts(settings_survey *survey, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *cluster = NULL;
    CX_AUTO(cx_list_free) cx_list listed = {0}; /* a node that lists itself twice has one vote */
    const json_t *members, *member;
    size_t i;

    if (!cx_api_cluster(survey->api, cx_timeout_within(survey->run, CX_API_TIMEOUT_MS), &cluster,
                        err))
        return cx_wrap(err, "find the members");
    members = json_object_get(cluster, "members");
    survey->hosts = cx_alloc(json_array_size(members) + 1, sizeof *survey->hosts);
    json_array_foreach (members, i, member) {
        const char *status = cx_json_text_or_empty(member, "status");
        const char *node_id = cx_json_text_or_empty(member, "node_id");
        settings_host *host = &survey->hosts[survey->count];

        if (!cx_check_id("node_id", node_id, err) || cx_list_has(&listed, node_id))
            continue;
        cx_list_add(&listed, node_id);
        survey->count++;
        host->has_left = strcmp(status, "left") == 0;
        host->is_alive = !host->has_left && strcmp(status, "failed") != 0;
        host->tags = json_incref(json_object_get(member, "tags"));
        host->has_opted_in = json_object_get(host->tags, "settings") != NULL;
        /* Without an address, nobody waits for a host that is known to be down. */
        cx_api_nodes_add(&host->node, node_id, host->is_alive ? cx_api_member_address(member) : "",
                         status);
    }
    qsort(survey->hosts, survey->count, sizeof *survey->hosts, compare_hosts);
    return true;
}

static bool ask_hosts(settings_survey *survey, const char *path, cx_err *err)
{
    CX_AUTO(cx_free) cx_api_question *questions = cx_alloc(survey->count + 1, sizeof *questions);
    CX_AUTO(cx_free) cx_api_answer *answers = cx_alloc(survey->count + 1, sizeof *answers);
    CX_AUTO(cx_free) cx_err *errors = cx_alloc(survey->count + 1, sizeof *errors);
    cx_err reason = {.code = CX_UNAVAILABLE, .message = "no member is alive"};
    bool has_answer = false;

    for (size_t i = 0; i < survey->count; i++)
        questions[i] = (cx_api_question){survey->hosts[i].node.items, path};

    bool is_done = cx_api_ask_all(survey->api, questions, survey->count,
                                  cx_timeout_within(survey->run, ASK_MS), answers, errors, err);

    for (size_t i = 0; i < survey->count; i++) {
        settings_host *host = &survey->hosts[i];

        host->error = errors[i];
        if (answers[i].status != 0)
            (void)!cx_api_answer_json(&answers[i], &host->answer, &host->error);
        if (host->answer != NULL)
            host->has_opted_in = json_is_true(json_object_get(host->answer, "opted_in"));
        else if (host->is_alive)
            reason = host->error;
        has_answer |= host->answer != NULL;
        cx_api_answer_free(&answers[i]);
    }
    if (is_done && !has_answer)
        *err = reason;
    return is_done && has_answer;
}

static bool has_version(const settings_host *host, const char *id)
{
    return cx_json_has_text(host->answer, "id", id);
}

/* A version that the CA never countersigned stays in force when its owner's certificate ends. It must remain the parent of
 * the next version. One hostile host can't make this up: it takes a majority, and a signer who was an owner. */
static bool is_in_force(const settings_survey *survey, const settings_version *version)
{
    size_t holders = 0;
    int64_t at_ms;
    cx_identity signer;
    cx_err ignored;

    for (size_t i = 0; i < survey->count; i++)
        holders += has_version(&survey->hosts[i], version->id);
    return holders > settings_survey_voters(survey) / 2 &&
           settings_survey_has_majority(survey, 0) &&
           cx_time_parse(cx_json_text_or_empty(version->manifest, "at"), &at_ms, &ignored) &&
           cx_order_check(json_object_get(version->package, "order"), survey->trust, at_ms, true,
                          &signer, &ignored) &&
           signer.is_owner;
}

static void consider_version(settings_survey *survey, settings_host *host)
{
    CX_AUTO(settings_version_free) settings_version version = {0};
    const json_t *order = json_object_get(host->answer, "order");

    if (!host->has_opted_in || !json_is_object(order) ||
        !settings_version_parse(host->answer, &version, &host->error))
        return;

    int rank = settings_version_compare(&version, &survey->newest);

    if (rank < 0 || (rank == 0 && survey->is_newest_valid))
        return;

    bool is_valid = settings_version_verify(&version, survey->trust, survey->config->cluster,
                                            cx_wall_ms(), &host->error);

    if (!is_valid && !is_in_force(survey, &version))
        return;
    settings_version_free(&survey->newest);
    survey->newest = version;
    survey->is_newest_valid = is_valid;
    version = (settings_version){0};
}

/* If no version verifies, the likely fault is this host's ca.crt. To go on would hide the settings that exist. */
static bool choose_newest(settings_survey *survey, cx_err *err)
{
    const settings_host *refused = NULL;
    size_t refusals = 0;

    survey->is_newest_valid = false;
    for (size_t i = 0; i < survey->count; i++) {
        settings_host *host = &survey->hosts[i];

        consider_version(survey, host);
        if (host->answer != NULL && host->error.code != CX_OK) {
            refused = host;
            refusals++;
        }
    }
    if (survey->newest.number > 0 || refusals <= settings_survey_voters(survey) / 2)
        return true;
    *err = refused->error;
    cx_wrap(err, "the settings of %s do not verify", refused->node.items->node_id);
    return cx_hint(err, "is %s the cluster's present CA certificate?", survey->ca);
}

static bool find_order(const settings_survey *survey, const char *id, settings_version *version)
{
    cx_err ignored;
    json_t *order;
    size_t at;

    for (size_t i = 0; i < survey->count; i++)
        json_array_foreach (json_object_get(survey->hosts[i].answer, "history"), at, order) {
            CX_AUTO(cx_json_free) json_t *package = json_pack("{s:O}", "order", order);

            settings_version_free(version);
            if (settings_version_parse(package, version, &ignored) && strcmp(version->id, id) == 0)
                return true;
        }
    return false;
}

static bool fetch_from(settings_survey *survey, const settings_host *host, const char *id,
                       settings_version *version, cx_err *err)
{
    CX_AUTO(cx_free) char *path = cx_format(SETTINGS_ROUTE "/%s", id);
    CX_AUTO(cx_json_free) json_t *package = NULL;

    settings_version_free(version);
    if (!cx_api_call(survey->api, host->node.items, "GET", path, NULL,
                     cx_timeout_within(survey->run, FETCH_MS), &package, err) ||
        !settings_version_parse(package, version, err))
        return false;
    if (strcmp(version->id, id) != 0)
        return cx_fail(err, CX_PROTOCOL, "%s sent another version", host->node.items->node_id);
    for (size_t i = 0; i < version->files.count; i++) {
        const settings_file *file = &version->files.items[i];

        if (file->is_withheld && (survey->person.is_owner || !settings_is_secret(file->path)))
            return cx_fail(err, CX_PROTOCOL, "%s did not send %s", host->node.items->node_id,
                           file->path);
    }
    /* The id proves the text alone. These signatures are the ones that were verified. */
    if (strcmp(id, survey->newest.id) == 0)
        json_object_update(version->package, survey->newest.package);
    return true;
}

bool settings_survey_open(const cx_run *run, bool needs_owner, settings_survey *survey, cx_err *err)
{
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    cx_identity *person = &survey->person;

    survey->run = run;
    if (!cx_api_start(run->config_path, &survey->config, &survey->api, err) ||
        !api_credentials_find(survey->config, true, &survey->credentials, err) ||
        !cx_cert_read(survey->credentials.cert, &cert, err) || !cx_cert_identity(cert, person, err))
        return false;
    if (needs_owner && !cx_identity_need_owner(person, err))
        return false;
    cx_api_keep_connections(survey->api);
    return open_trust(survey, err);
}

void settings_survey_close(settings_survey *survey)
{
    free_hosts(survey);
    cx_trust_close(&survey->trust);
    cx_free(&survey->ca);
    api_credentials_free(&survey->credentials);
    cx_api_close(&survey->api);
    cx_config_free(&survey->config);
}

bool settings_survey_ask(settings_survey *survey, bool with_history, cx_err *err)
{
    free_hosts(survey);
    return list_hosts(survey, err) &&
           ask_hosts(survey, with_history ? SETTINGS_ROUTE "?history=1" : SETTINGS_ROUTE, err) &&
           choose_newest(survey, err);
}

size_t settings_survey_voters(const settings_survey *survey)
{
    size_t voters = 0;

    for (size_t i = 0; i < survey->count; i++)
        voters += survey->hosts[i].has_opted_in && !survey->hosts[i].has_left;
    return voters;
}

bool settings_survey_has_majority(const settings_survey *survey, int64_t size)
{
    int64_t answers = 0;

    for (size_t i = 0; i < survey->count; i++)
        answers += survey->hosts[i].answer != NULL;
    return 2 * answers > size && (cx_config_is_workstation(survey->config) ||
                                  2 * answers > survey->config->bootstrap_expect);
}

bool settings_host_uses(const settings_host *host, const settings_version *version)
{
    return has_version(host, version->id) && json_is_true(json_object_get(host->answer, "in_use"));
}

const char *settings_host_absence(const settings_host *host)
{
    if (!host->is_alive)
        return host->has_left ? "the node has left the cluster" : "the host is down";
    if (host->answer == NULL)
        return host->error.message;
    return host->has_opted_in ? NULL : "not opted in: sudo caxton config opt-in on that host";
}

char *settings_host_delay(const settings_host *host)
{
    cx_buffer text = {0};
    const json_t *name;
    size_t i;

    cx_buffer_add_text(&text, "the version is saved, but not in use");
    json_array_foreach (json_object_get(host->answer, "waiting_for"), i, name)
        if (json_is_string(name))
            cx_buffer_addf(&text, "%s%s", i == 0 ? "; waiting for " : ", ",
                           json_string_value(name));
    return cx_buffer_take_text(&text);
}

const char *settings_host_failure(const settings_host *host, const settings_version *version)
{
    const json_t *failed = json_object_get(host->answer, "failed");

    return json_is_object(failed) && cx_json_has_text(failed, "id", version->id)
               ? cx_json_text_or_empty(failed, "reason")
               : NULL;
}

json_t *settings_survey_history(const settings_survey *survey)
{
    CX_AUTO(settings_version_free) settings_version earlier = {0};
    json_t *history = json_array();

    for (const settings_version *version = &survey->newest; version->number > 0;
         version = &earlier) {
        CX_AUTO(cx_free) char *parent = cx_strdup(version->parent);
        json_t *manifest = json_copy(version->manifest);

        json_object_set_new(manifest, "id", json_string(version->id));
        json_array_append_new(history, manifest);
        if (parent[0] == '\0' || !find_order(survey, parent, &earlier))
            break;
    }
    return history;
}

const json_t *settings_history_find(const json_t *history, const char *name)
{
    const json_t *manifest;
    size_t i;

    json_array_foreach (history, i, manifest) {
        CX_AUTO(cx_free)
        char *number = cx_format("%lld", (long long)cx_json_int_or_zero(manifest, "version"));

        if (strcmp(name, number) == 0 || cx_json_has_text(manifest, "id", name))
            return manifest;
    }
    return NULL;
}

bool settings_survey_fetch(settings_survey *survey, const char *id, settings_version *version,
                           cx_err *err)
{
    if (id[0] == '\0')
        return true;
    cx_fail(err, CX_UNAVAILABLE, "no node answers");
    /* First the hosts that use the version, then those that may have kept it. */
    for (int is_current = 1; is_current >= 0; is_current--)
        for (size_t i = 0; i < survey->count && err->code != CX_INTERRUPTED; i++) {
            const settings_host *host = &survey->hosts[i];

            if (settings_host_absence(host) == NULL && has_version(host, id) == is_current &&
                fetch_from(survey, host, id, version, err))
                return true;
        }
    settings_version_free(version);
    return cx_wrap(err, "fetch the version %.12s", id);
}
