/* step: runs a command on the host of a node, by a signed order. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "api/client.h"
#include "base/io.h"
#include "base/time.h"
#include "config/commands.h"
#include "pki/order.h"
#include "runner.h"

enum {
    TIMEOUT_MS = 60 * 1000,
    QUESTION_MS = 5000,
    CALL_MS = 15000,
    GRACE_MS = 8000, /* after the time limit, for the end of a command that ignores SIGTERM */
    RETRY_MS = 200,
    INPUT_MS = 20, /* for more input, after some has come */
};

struct step_options {
    const char *run, *unsent_file;
};

static const cx_option options[] = {
    {"run", CX_TEXT(struct step_options, run), "ID", NULL,
     "the run that this step belongs to, for the host's log"},
    {"unsent-file", CX_TEXT(struct step_options, unsent_file), "FILE", NULL,
     "make this file if no order was sent, so that the command may run in another way"},
    {0},
};

struct caller {
    cx_config *config;
    cx_api *api;
    cx_api_nodes nodes; /* one */
    char *text;         /* of the order */
    json_t *order;
    uint8_t key[crypto_sign_SECRETKEYBYTES];
    int64_t deadline_ms;
    cx_buffer input; /* read from stdin, but not yet taken by the runner */
    bool has_all_input;
    int64_t input_offset, output_offsets[2];
};

static void caller_free(struct caller *caller)
{
    cx_buffer_free(&caller->input);
    cx_json_free(&caller->order);
    cx_free(&caller->text);
    cx_api_nodes_free(&caller->nodes);
    cx_api_close(&caller->api);
    cx_config_free(&caller->config);
}

/* Takes the body. With `retries` it rides out a restart of the node or the follower: each call may be sent twice. */
static bool post(struct caller *caller, const char *path, json_t *body, bool retries,
                 json_t **answer, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *owned = body;

    while (!cx_api_call(caller->api, &caller->nodes.items[0], "POST", path, body,
                        retries ? CALL_MS : QUESTION_MS, answer, err)) {
        if (!retries || (err->code != CX_UNAVAILABLE && cx_code_status(err->code) != EX_TEMPFAIL))
            return false;
        if (cx_now_ms() >= caller->deadline_ms) {
            err->code = CX_TIMEOUT;
            return cx_wrap(err, "the time is over, and the result of the command is unknown");
        }
        if (!cx_api_pause(RETRY_MS, err))
            return false;
    }
    return true;
}

/* The node would refuse the others too, but would write each look into its audit log. */
static bool check_role(const cx_api *api, cx_err *err)
{
    cx_identity who;

    return cx_api_identity(api, &who, err) &&
           ((who.kind == CX_IDENTITY_OPERATOR && who.role == CX_ROLE_ADMIN) ||
            cx_identity_need_owner(&who, err));
}

/* Signs the order, and asks whether the host would take it. A node that has got an order could claim that it was refused,
 * and hand it to root later. So the question comes first, and holds no signature. */
static bool prepare_order(const cx_run *run, const char *run_id, struct caller *caller, cx_err *err)
{
    CX_AUTO(step_free)
    config_step step = {.at_ms = cx_wall_ms(),
                        .timeout_ms = run->timeout_ms > 0 ? run->timeout_ms : TIMEOUT_MS};
    CX_AUTO(cx_json_free) json_t *answer = NULL;

    if (!cx_check_id("node", run->args[0], err) ||
        (run_id != NULL && !cx_check_id("--run", run_id, err)) ||
        !cx_api_start(run->config_path, &caller->config, &caller->api, err) ||
        !check_role(caller->api, err) ||
        !cx_api_named(caller->api, run->args, 1, &caller->nodes, err))
        return false;
    if (sodium_init() < 0 || crypto_sign_keypair(step.key, caller->key) != 0)
        return cx_fail(err, CX_INTERNAL, "make a key for the step");
    snprintf(step.cluster, sizeof step.cluster, "%s", caller->config->cluster);
    snprintf(step.node, sizeof step.node, "%s", run->args[0]);
    snprintf(step.run, sizeof step.run, "%s", run_id != NULL ? run_id : "");
    step.expires_ms = step.at_ms + STEP_VALID_MS;
    for (size_t i = 1; i < run->arg_count; i++)
        cx_list_add(&step.command, run->args[i]);
    caller->text = step_text(&step);
    caller->deadline_ms = cx_now_ms() + step.timeout_ms + GRACE_MS;
    cx_api_keep_connections(caller->api);
    return post(caller, "/api/v1/steps?dry_run=1", json_pack("{s:s}", "text", caller->text), false,
                &answer, err) &&
           cx_api_sign(caller->api, caller->text, &caller->order, err);
}

/* Reads what stdin has now. It may never end, and the command may never read it. */
static bool read_input(struct caller *caller, cx_err *err)
{
    while (!caller->has_all_input && caller->input.size < STEP_PIECE_MAX &&
           poll(&(struct pollfd){STDIN_FILENO, POLLIN, 0}, 1,
                caller->input.size > 0 ? INPUT_MS : 0) > 0) {
        size_t room = STEP_PIECE_MAX - caller->input.size;
        ssize_t size = read(STDIN_FILENO, cx_buffer_reserve_raw(&caller->input, room), room);

        if (size < 0)
            return errno == EAGAIN || cx_fail_errno(err, "read stdin");
        caller->input.size += (size_t)size;
        caller->has_all_input = size == 0;
    }
    return true;
}

static json_t *sign_message(const struct caller *caller, bool is_done)
{
    CX_AUTO(cx_json_free)
    json_t *message =
        json_pack("{s:I, s:I, s:I, s:b, s:b}", "stdout", (json_int_t)caller->output_offsets[0],
                  "stderr", (json_int_t)caller->output_offsets[1], "offset",
                  (json_int_t)caller->input_offset, "end", caller->has_all_input, "done", is_done);
    json_t *body = json_object();

    step_set_bytes(message, "stdin", cx_buffer_bytes(&caller->input));

    CX_AUTO(cx_free) char *text = cx_json_line(message);
    size_t size = strlen(text);
    CX_AUTO(cx_free) uint8_t *bytes = cx_alloc(size + crypto_sign_BYTES, 1);

    crypto_sign(bytes, NULL, (const uint8_t *)text, size, caller->key);
    step_set_bytes(body, "message", (cx_bytes){bytes, size + crypto_sign_BYTES});
    return body;
}

static bool open_answer(const struct caller *caller, const json_t *answer, json_t **status_message,
                        cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer sealed = {0};
    uint8_t secret[crypto_box_SECRETKEYBYTES], public[crypto_box_PUBLICKEYBYTES];

    if (!cx_from_base64(cx_json_text_or_empty(answer, "sealed"), STEP_MESSAGE_MAX, &sealed, err))
        return false;

    CX_AUTO(cx_free) uint8_t *text = cx_alloc(sealed.size + 1, 1);

    if (sealed.size < crypto_box_SEALBYTES ||
        crypto_sign_ed25519_sk_to_curve25519(secret, caller->key) != 0 ||
        crypto_scalarmult_base(public, secret) != 0 ||
        crypto_box_seal_open(text, sealed.data, sealed.size, public, secret) != 0)
        return cx_fail(err, CX_PROTOCOL, "the answer of the step can't be decrypted");
    return cx_json_parse(cx_bytes_of((char *)text), STEP_MESSAGE_MAX, "the answer", status_message,
                         err);
}

static bool take_status_message(struct caller *caller, const json_t *status_message, cx_err *err)
{
    static const char *const names[] = {"stdout", "stderr"};
    int64_t offset = cx_json_int_or_zero(status_message, "offset");

    if (offset > caller->input_offset) {
        cx_buffer_consume(&caller->input, (size_t)(offset - caller->input_offset));
        caller->input_offset = offset;
    }
    for (int i = 0; i < 2; i++) {
        CX_AUTO(cx_buffer_free) cx_buffer bytes = {0};

        if (!step_get_bytes(status_message, names[i], &bytes, err) ||
            !cx_write_all(i + 1, cx_buffer_bytes(&bytes), names[i], err))
            return false;
        caller->output_offsets[i] += (int64_t)bytes.size;
    }
    return true;
}

static bool follow_step(cx_run *run, struct caller *caller, const char *path, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *answer = NULL, *status_message = NULL;
    cx_err ignored; /* the runner also ends by itself */

    while (json_object_get(status_message, "status") == NULL) {
        if (status_message != NULL && cx_now_ms() >= caller->deadline_ms + CALL_MS)
            return cx_fail(err, CX_TIMEOUT, "the time is over, and the command has not ended");
        cx_json_free(&answer);
        cx_json_free(&status_message);
        if (!read_input(caller, err))
            return false;
        if (!post(caller, path, sign_message(caller, false), true, &answer, err)) {
            if (err->code == CX_NOT_FOUND)
                cx_fail(err, CX_UNAVAILABLE,
                        "%s: the result of the command is lost: has the host rebooted?",
                        run->args[0]);
            return false;
        }
        if (!open_answer(caller, answer, &status_message, err) ||
            !take_status_message(caller, status_message, err))
            return false;
    }
    cx_json_free(&answer);
    (void)post(caller, path, sign_message(caller, true), false, &answer, &ignored);
    if (json_is_true(json_object_get(status_message, "timed_out")))
        return cx_fail(err, CX_TIMEOUT, "%s: %s did not end within its time limit, and was stopped",
                       run->args[0], run->args[1]);
    run->exit_status = (int)(cx_json_int_or_zero(status_message, "status") & 255);
    return true;
}

static bool order_step(cx_run *run, const void *parsed, cx_err *err)
{
    const struct step_options *option = parsed;
    CX_AUTO(caller_free)
    struct caller caller = {.has_all_input =
                                isatty(STDIN_FILENO) || fcntl(STDIN_FILENO, F_GETFD) < 0};
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    char id[STEP_ID_SIZE];

    if (!prepare_order(run, option->run, &caller, err)) {
        if (option->unsent_file != NULL && !cx_interrupted())
            close(open(option->unsent_file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
        return false;
    }
    if (run->dry_run) {
        answer = json_pack("{s:b, s:s}", "changed", true, "node_id", run->args[0]);
        return cx_emit(run, answer, err);
    }
    cx_order_id(caller.text, id);

    CX_AUTO(cx_free) char *path = cx_format("/api/v1/steps/%s", id);

    return post(&caller, "/api/v1/steps", json_pack("{s:O}", "order", caller.order), true, &answer,
                err) &&
           follow_step(run, &caller, path, err);
}

const cx_command config_step_command = {
    .name = "step",
    .arguments = "NODE|- -- COMMAND…",
    .arguments_min = 2,
    .ids = {.kind = "node"},
    .summary = "run a command as root on the host of a node, by a signed order",
    .description =
        "The host must have opted in, and its node must run. An owner may order any command; an "
        "admin only `caxton service STEP NAME`, where the service file says `steps_by: admin`. No "
        "shell reads the command. It gets stdin, unless that is a terminal, and its output is "
        "printed as it comes. It is stopped after --timeout (default 60s), and runs on if you "
        "interrupt this program. It may restart the node. --dry-run only asks whether the host "
        "would take the order. The exit status is that of the command; 69: the node can't be "
        "reached, or the result is lost; 75: the time is over; 77: the order is refused; 78: the "
        "host has not opted in.",
    .options = options,
    .options_size = sizeof(struct step_options),
    .changes = true,
    .run = order_step,
};
