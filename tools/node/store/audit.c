#include "audit.h"

#include <string.h>

#include "base/io.h"
#include "base/time.h"
#include "chain.h"

struct node_audit {
    node_storage *storage;
    const cx_log *log;
    const cx_config *config;
    node_chain *all, *of_operators; /* storage thread */
    int64_t second, refusals, suppressed;
};

typedef struct audit_job {
    node_job job;
    node_audit *audit;
    json_t *entry;
    int64_t max_bytes;
    void (*done)(void *arg);
    void *arg;
} audit_job;

/* Leaves out what comes in floods: the locks of jobs, and refusals. */
static bool is_action_of_operator(const json_t *entry)
{
    return cx_starts_with(cx_json_text_or_empty(entry, "who"), "operator/") &&
           !cx_json_has_text(entry, "result", "refused") &&
           !cx_json_has_text(entry, "action", "lease") &&
           !cx_json_has_text(entry, "action", "lease_release");
}

static bool write_work(node_storage *storage, node_job *base, cx_err *err)
{
    audit_job *job = (audit_job *)base;

    (void)storage;
    return node_chain_append(job->audit->all, job->entry, job->max_bytes, err) &&
           (!is_action_of_operator(job->entry) ||
            node_chain_append(job->audit->of_operators, job->entry, job->max_bytes, err));
}

static void write_done(node_job *base)
{
    audit_job *job = (audit_job *)base;

    if (!base->ok) {
        cx_log_error(job->audit->log, CX_ERROR, "audit_failed", &base->err);
        cx_log_write(job->audit->log, CX_ERROR, "audit_lost", "{s:O}", "entry", job->entry);
    }
    if (job->done != NULL)
        job->done(job->arg);
    cx_json_free(&job->entry);
    cx_free(&job);
}

static json_t *entry_to_json(const node_audit_entry *entry)
{
    return json_pack("{s:o, s:o, s:s, s:o, s:s, s:o, s:s, s:o}", "time", cx_json_time(cx_wall_ms()),
                     "who", cx_json_text(entry->who), "role", entry->role, "from",
                     cx_json_text(entry->from), "action", entry->action, "target",
                     cx_json_text(entry->target), "result", entry->result, "detail",
                     cx_json_text(entry->detail));
}

static void add_entry(node_audit *audit, json_t *entry, void (*done)(void *), void *arg)
{
    audit_job *job = cx_alloc(1, sizeof *job);

    job->job = (node_job){.work = write_work, .done = write_done, .no_transaction = true};
    job->audit = audit;
    job->entry = entry;
    job->max_bytes = audit->config->audit_max_megabytes * 1024 * 1024;
    job->done = done;
    job->arg = arg;
    node_storage_add(audit->storage, &job->job);
}

bool node_audit_open(node_storage *storage, const char *data_dir, const cx_config *config,
                     const cx_log *log, node_audit **result, cx_err *err)
{
    CX_AUTO(node_audit_close) node_audit *audit = cx_alloc(1, sizeof *audit);
    CX_AUTO(cx_free) char *all = cx_path_join(data_dir, NODE_AUDIT_LOG);
    CX_AUTO(cx_free) char *of_operators = cx_path_join(data_dir, NODE_OPERATORS_LOG);

    audit->storage = storage;
    audit->log = log;
    audit->config = config;
    if (!node_chain_open(all, &audit->all, err) ||
        !node_chain_open(of_operators, &audit->of_operators, err))
        return false;
    *result = CX_TAKE(audit);
    return true;
}

void node_audit_close(node_audit **owner)
{
    node_audit *audit = *owner;

    if (audit == NULL)
        return;
    node_chain_close(&audit->all);
    node_chain_close(&audit->of_operators);
    cx_free(owner);
}

void node_audit_write(node_audit *audit, const node_audit_entry *entry, void (*done)(void *arg),
                      void *arg)
{
    add_entry(audit, entry_to_json(entry), done, arg);
}

void node_audit_refusal(node_audit *audit, const node_audit_entry *entry)
{
    int64_t second = cx_now_ms() / 1000;
    json_t *json;

    if (second != audit->second) {
        audit->second = second;
        audit->refusals = 0;
    }
    if (audit->refusals++ >= NODE_REFUSALS_MAX) {
        audit->suppressed++;
        return;
    }
    json = entry_to_json(entry);
    if (audit->suppressed > 0)
        json_object_set_new(json, "suppressed_before", json_integer(audit->suppressed));
    audit->suppressed = 0;
    add_entry(audit, json, NULL, NULL);
}

const char *node_who(const cx_identity *identity, char text[NODE_WHO_SIZE])
{
    snprintf(text, NODE_WHO_SIZE, "%s/%s", cx_identity_kind_word(identity->kind), identity->name);
    return text;
}

const char *node_role(const cx_identity *identity)
{
    return identity->kind == CX_IDENTITY_OPERATOR ? cx_identity_role_word(identity)
                                                  : cx_identity_kind_word(identity->kind);
}
