/* keys: the gossip keys of all members, changed through the local agent. */
#include <string.h>

#include <sodium.h>

#include "base/io.h"
#include "base/text.h"
#include "gossip.h"
#include "pki/key.h"

enum {
    KEY_BYTES = 32, /* AES-256 */
    KEY_FILE_BYTES_MAX = 4096,
    WITHOUT_MAX = 64, /* names that the agent takes in one request */
};

struct generate_options {
    bool raw;
};

struct keys_options {
    const char *run_dir;
    cx_list without;
    bool force;
};

static const cx_option generate_options[] = {
    {"raw", CX_FLAG(struct generate_options, raw), NULL, NULL,
     "print a key ring file instead: a JSON list with the key"},
    {0},
};

#define RUN_DIR_OPTION                                                           \
    {                                                                            \
        "run-dir", CX_TEXT(struct keys_options, run_dir), "DIR", NULL,           \
            "where the agent's socket is; default: run_dir of the configuration" \
    }
#define WITHOUT_OPTION                                                  \
    {                                                                   \
        "without", CX_LIST(struct keys_options, without), "NODE", NULL, \
            "a member that gets no keys, alive or not"                  \
    }

static const cx_option list_options[] = {RUN_DIR_OPTION, {0}};
static const cx_option change_options[] = {RUN_DIR_OPTION, WITHOUT_OPTION, {0}};
static const cx_option rotate_options[] = {
    RUN_DIR_OPTION,
    WITHOUT_OPTION,
    {"force", CX_FLAG(struct keys_options, force), NULL, NULL,
     "go on without a majority, and without members that do not answer"},
    {0},
};

static bool run_generate(cx_run *run, const void *parsed, cx_err *err)
{
    const struct generate_options *option = parsed;
    uint8_t key[KEY_BYTES];

    cx_random(key, sizeof key);

    char *base64 = cx_base64((cx_bytes){key, sizeof key});
    json_t *document = option->raw ? json_pack("[s]", base64) : json_pack("{s:s}", "key", base64);
    char *line = cx_json_line(document);
    bool printed = option->raw ? cx_emit_text(run, line, err) : cx_emit(run, document, err);

    sodium_memzero(key, sizeof key);
    cx_free(&base64);
    cx_free(&line);
    cx_json_free(&document);
    return printed;
}

/* ---- one step */

static bool change_keys(cx_run *run, const struct keys_options *option, const char *change,
                        const char *name, const char *value, json_t **answer, cx_err *err)
{
    json_t *request = json_pack("{s:s, s:s, s:o}", "command", "keys", "change", change, "without",
                                cx_json_texts(&option->without));

    if (value)
        json_object_set_new(request, name, json_string(value));
    return gossip_ask(run, option->run_dir, request, answer, err);
}

/* Members that could have done it. Whoever is away, or may not have the keys, is no work that is left. */
static size_t count_owing(const json_t *answer)
{
    const json_t *missing = json_object_get(answer, "missing");
    size_t owing = 0;

    for (size_t i = 0; i < json_array_size(missing); i++)
        owing += !cx_json_has_text(json_array_get(missing, i), "status", "failed");
    return owing;
}

/* keys: what `list` answers. */
static bool would_change(const json_t *keys, const char *change, const char *id)
{
    const json_t *members = json_object_get(keys, "members");

    if (strcmp(change, "use") == 0)
        return !cx_json_has_text(keys, "key_id", id);
    if (strcmp(change, "remove") != 0)
        return true; /* a new key */
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *ids = json_object_get(json_array_get(members, i), "key_ids");

        for (size_t at = 0; at < json_array_size(ids); at++)
            if (strcmp(json_string_value(json_array_get(ids, at)), id) == 0)
                return true;
    }
    return false;
}

static bool emit_change(cx_run *run, const struct keys_options *option, const char *change,
                        const char *name, const char *value, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    /* What would change is what the members have now. */
    bool asks = run->dry_run;

    if (!change_keys(run, option, asks ? "list" : change, name, asks ? NULL : value, &answer, err))
        return false;
    if (asks) {
        json_object_set_new(answer, "dry_run", json_true());
        json_object_set_new(answer, "changed", json_boolean(would_change(answer, change, value)));
    }
    run->answer_no = !asks && count_owing(answer) > 0;
    return cx_emit(run, answer, err);
}

static bool run_list(cx_run *run, const void *parsed, cx_err *err)
{
    return emit_change(run, parsed, "list", NULL, NULL, err);
}

/* As `keys generate` prints a key, with --raw or without, or the bare key. */
static bool read_key(const char *path, char **key, cx_err *err)
{
    CX_AUTO(cx_secret_free) cx_buffer text = {0};
    CX_AUTO(cx_json_free) json_t *document = NULL;
    cx_err ignored;

    if (strcmp(path, "-") != 0 && !cx_exists(path)) {
        cx_fail(err, CX_NOT_FOUND, "no such file with a key");
        return cx_hint(err, "a key is read from a file or, with -, from stdin, as other users of "
                            "this host see arguments");
    }
    if (!(strcmp(path, "-") == 0 ? cx_read_file(path, KEY_FILE_BYTES_MAX, &text, err)
                                 : cx_read_secret_file(path, KEY_FILE_BYTES_MAX, &text, err)))
        return false;
    if (cx_json_parse(cx_buffer_bytes(&text), KEY_FILE_BYTES_MAX, "key", &document, &ignored)) {
        const json_t *value = json_is_array(document) ? json_array_get(document, 0)
                                                      : json_object_get(document, "key");

        if (!json_is_string(value))
            return cx_fail(err, CX_INVALID, "the input has no key");
        *key = cx_strdup(json_string_value(value));
        return true;
    }
    *key = cx_strndup((const char *)text.data, text.size);
    (*key)[strcspn(*key, "\r\n")] = '\0';
    return true;
}

static bool run_install(cx_run *run, const void *parsed, cx_err *err)
{
    CX_AUTO(cx_free_secret) char *key = NULL;

    return (run->arg_count == 0 || read_key(run->args[0], &key, err)) &&
           emit_change(run, parsed, "install", "key", key, err);
}

static bool run_use(cx_run *run, const void *parsed, cx_err *err)
{
    return emit_change(run, parsed, "use", "key_id", run->args[0], err);
}

static bool remove_key(cx_run *run, const void *parsed, cx_err *err)
{
    return emit_change(run, parsed, "remove", "key_id", run->args[0], err);
}

/* ---- all steps */

/* Whether the next step would cut off no member that should be one. Where certificates hand out the keys, a
 * member that says why it has none may be a stranger, and else fetches them later. */
static bool may_go_on(const struct keys_options *option, const json_t *answer, cx_err *err)
{
    const json_t *missing = json_object_get(answer, "missing");
    bool by_certificate = json_is_true(json_object_get(answer, "by_certificate"));
    size_t done = (size_t)cx_json_int_or_zero(answer, "done");

    for (size_t i = 0; i < json_array_size(missing) && !option->force; i++) {
        const json_t *member = json_array_get(missing, i);
        const char *node = cx_json_text_or_empty(member, "node_id");

        if (cx_json_has_text(member, "status", "failed") ||
            (by_certificate && json_is_true(json_object_get(member, "answered"))))
            continue;
        cx_fail(err, CX_BUSY, "%s does not have the new key: %s", node,
                cx_json_text_or_empty(member, "reason"));
        return cx_hint(
            err, "the old keys are still in use; run it again. --without %s shuts that member out",
            node);
    }
    if (option->force || 2 * done > done + count_owing(answer))
        return true;
    const json_t *first = json_array_get(missing, 0);

    cx_fail(err, CX_NO_MAJORITY, "%zu of %zu members have the new key; %s: %s", done,
            done + json_array_size(missing), cx_json_text_or_empty(first, "node_id"),
            cx_json_text_or_empty(first, "reason"));
    return cx_hint(err, "the old keys are still in use; run it again, or use --force");
}

/* Two halves of a cluster that both change their keys would not understand each other any more. */
static bool has_majority(cx_run *run, const struct keys_options *option, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *status = NULL;
    json_int_t here, failed;

    if (option->force)
        return true;
    if (!gossip_ask(run, option->run_dir, json_pack("{s:s}", "command", "status"), &status, err))
        return false;
    here = cx_json_int_or_zero(status, "alive") + cx_json_int_or_zero(status, "suspect");
    failed = cx_json_int_or_zero(status, "failed");
    /* Of members that were invented and failed any number can be made. */
    if (here > failed || cx_json_has_text(status, "partition", "majority"))
        return true;
    cx_fail(err, CX_NO_MAJORITY, "members seen from here: %d alive, %d failed", (int)here,
            (int)failed);
    return cx_hint(err, "caxton cluster remove NODE for those that are gone for good, or --force");
}

static void add_step(json_t *steps, const char *step, const json_t *answer)
{
    json_array_append_new(steps, json_pack("{s:s, s:O, s:O, s:O}", "step", step, "expected",
                                           json_object_get(answer, "expected"), "done",
                                           json_object_get(answer, "done"), "missing",
                                           json_object_get(answer, "missing")));
}

/* Members that say why they have not the new key. Nobody waits for them again: until the old keys are gone,
 * a stranger among them is heard. */
static json_t *find_refused(const json_t *installed, cx_list *without)
{
    const json_t *missing = json_object_get(installed, "missing");
    json_t *refused = json_array();

    for (size_t i = 0; i < json_array_size(missing); i++) {
        json_t *member = json_array_get(missing, i);

        if (!json_is_true(json_object_get(member, "answered")) || without->count >= WITHOUT_MAX)
            continue;
        cx_list_add(without, cx_json_text_or_empty(member, "node_id"));
        json_array_append(refused, member);
    }
    return refused;
}

/* A new key each time: whatever an interrupted run left behind goes with the old keys. */
static bool run_rotate(cx_run *run, const void *parsed, cx_err *err)
{
    const struct keys_options *option = parsed;
    struct keys_options later = {.run_dir = option->run_dir, .force = option->force};
    CX_AUTO(cx_json_free) json_t *installed = NULL;
    CX_AUTO(cx_json_free) json_t *used = NULL;
    CX_AUTO(cx_json_free) json_t *kept = NULL;
    CX_AUTO(cx_json_free) json_t *steps = json_array();
    CX_AUTO(cx_json_free) json_t *missing = NULL;
    CX_AUTO(cx_list_free) cx_list without = {0};

    if (!has_majority(run, option, err))
        return false;
    if (run->dry_run)
        return emit_change(run, option, "install", NULL, NULL, err);
    if (!change_keys(run, option, "install", NULL, NULL, &installed, err) ||
        !may_go_on(option, installed, err))
        return cx_wrap(err, "install the new key");

    const char *id = cx_json_text_or_empty(installed, "key_id");

    for (size_t i = 0; i < option->without.count; i++)
        cx_list_add(&without, option->without.items[i]);
    missing = find_refused(installed, &without);
    later.without = without;
    if (!change_keys(run, &later, "use", "key_id", id, &used, err) || !may_go_on(&later, used, err))
        return cx_wrap(err, "use the new key");
    if (!change_keys(run, &later, "keep_one", NULL, NULL, &kept, err))
        return cx_wrap(err, "remove the old keys");
    add_step(steps, "install", installed);
    add_step(steps, "use", used);
    add_step(steps, "remove", kept);
    json_array_extend(missing, json_object_get(kept, "missing"));

    json_int_t done = cx_json_int_or_zero(kept, "done");
    CX_AUTO(cx_json_free)
    json_t *result = json_pack("{s:b, s:s, s:I, s:I, s:O, s:O}", "changed", 1, "key_id", id,
                               "expected", done + (json_int_t)json_array_size(missing), "done",
                               done, "steps", steps, "missing", missing);

    for (size_t i = 0; i < json_array_size(missing); i++)
        cx_remark(run, "not done on %s: %s",
                  cx_json_text_or_empty(json_array_get(missing, i), "node_id"),
                  cx_json_text_or_empty(json_array_get(missing, i), "reason"));
    run->answer_no = !option->force && count_owing(kept) > 0;
    return cx_emit(run, result, err);
}

const cx_command gossip_keys_generate = {
    .name = "keys generate",
    .summary = "make a new random gossip key",
    .description = "A key ring file is a JSON list of base64 keys, the primary key first, mode "
                   "0600:\n  (umask 077; caxton cluster keys generate --raw > gossip.keys)",
    .options = generate_options,
    .options_size = sizeof(struct generate_options),
    .run = run_generate,
};

const cx_command gossip_keys_list = {
    .name = "keys list",
    .summary = "which member has which gossip keys, by their ids",
    .options = list_options,
    .options_size = sizeof(struct keys_options),
    .run = run_list,
};

const cx_command gossip_keys_install = {
    .name = "keys install",
    .arguments = "[FILE|-]",
    .arguments_max = 1,
    .summary = "give all members one more gossip key, a new one unless FILE has one",
    .options = change_options,
    .options_size = sizeof(struct keys_options),
    .changes = true,
    .run = run_install,
};

const cx_command gossip_keys_use = {
    .name = "keys use",
    .arguments = "KEY_ID|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "key", .mode = CX_IDS_ONE},
    .summary = "have all members encrypt with a key that they have",
    .options = change_options,
    .options_size = sizeof(struct keys_options),
    .changes = true,
    .run = run_use,
};

const cx_command gossip_keys_remove = {
    .name = "keys remove",
    .arguments = "KEY_ID|-",
    .arguments_min = 1,
    .arguments_max = 1,
    .ids = {.kind = "key"},
    .summary = "remove a gossip key from all members",
    .options = change_options,
    .options_size = sizeof(struct keys_options),
    .changes = true,
    .run = remove_key,
};

const cx_command gossip_keys_rotate = {
    .name = "keys rotate",
    .summary = "give the cluster a new gossip key while it runs, and remove all others",
    .description =
        "Every change of keys takes root or an admin's certificate. Whoever has the gossip key is "
        "a member. After a host was removed or stolen: revoke its certificate (caxton security "
        "revoke), bring the revocation list to all nodes, then rotate.\nNodes with certificates "
        "fetch the new key from the API of this one, and a node that was unreachable does so when "
        "it is back. Without certificates the members that are alive get it by gossip, encrypted "
        "with the old key; --without leaves out one that must not have it.\nIt can be interrupted "
        "and run again at any time.\n"
        "Serf agents take part when keys travel by gossip, and `serf keys` works too. Nodes allow "
        "that only with gossip_keys_by: gossip in their configuration.",
    .options = rotate_options,
    .options_size = sizeof(struct keys_options),
    .changes = true,
    .run = run_rotate,
};
