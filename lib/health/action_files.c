#include "health/action_files.h"

#include <string.h>
#include <unistd.h>

#include "base/secret.h"
#include "health/fingerprint.h"

static bool is_url(const char *text)
{
    for (const char *at = text; *at != '\0'; at++)
        if ((unsigned char)*at <= ' ' || *at == 0x7F)
            return false;
    return strncasecmp(text, "http://", 7) == 0 || strncasecmp(text, "https://", 8) == 0;
}

/* *file is the last one that was opened. */
static bool read_secrets(const json_t *definition, cx_action_secrets *secrets, const char **file,
                         cx_err *err)
{
    const struct {
        const char *key;
        char **secret;
    } rows[] = {{"url_file", &secrets->url},
                {"routing_key_file", &secrets->routing_key},
                {"token_file", &secrets->token},
                {"secret_file", &secrets->of_body},
                {"password_file", &secrets->password}};

    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        *file = cx_json_text_or_empty(definition, rows[i].key);
        if (**file == '\0')
            continue;
        if (!cx_secret_read(*file, rows[i].secret, err))
            return cx_wrap(err, "%s", rows[i].key);
        if (rows[i].secret == &secrets->url && !is_url(secrets->url))
            return cx_fail(err, CX_INVALID,
                           "url_file: %s must hold one http:// or https:// URL, without blanks",
                           *file);
    }
    return true;
}

bool cx_action_secrets_read(const json_t *definition, cx_action_secrets *secrets, cx_err *err)
{
    const char *file;

    return read_secrets(definition, secrets, &file, err);
}

void cx_action_secrets_free(cx_action_secrets *secrets)
{
    cx_free_secret(&secrets->url);
    cx_free_secret(&secrets->routing_key);
    cx_free_secret(&secrets->token);
    cx_free_secret(&secrets->password);
    cx_free_secret(&secrets->of_body);
}

void cx_action_secrets_hide(const cx_action_secrets *secrets, char *text)
{
    const char *all[] = {secrets->url, secrets->routing_key, secrets->token, secrets->password,
                         secrets->of_body};

    for (size_t i = 0; i < CX_COUNT(all); i++)
        if (all[i] != NULL)
            cx_secret_hide(text, all[i]);
}

static bool check_files(const json_t *definition, cx_action_secrets *secrets, const char **file,
                        cx_err *err)
{
    if (!read_secrets(definition, secrets, file, err))
        return false;
    *file = json_string_value(json_array_get(json_object_get(definition, "command"), 0));
    return *file == NULL || access(*file, X_OK) == 0 ||
           cx_fail_errno(err, "command: run %s", *file);
}

static json_t *actions_of(const json_t *policy)
{
    return json_object_get(json_object_get(policy, "alerts"), "actions");
}

static json_t *describe_receiver(const json_t *definition)
{
    CX_AUTO(cx_action_secrets_free) cx_action_secrets secrets = {0};
    const char *file;
    cx_err ignored;
    bool is_usable = check_files(definition, &secrets, &file, &ignored);
    const char *url = secrets.url != NULL ? secrets.url : cx_json_text_or_empty(definition, "url");
    /* Not the mail server or the sender: they may differ from host to host. */
    CX_AUTO(cx_json_free)
    json_t *whom =
        json_pack("[O, I, I, O?, O?, O?]", json_object_get(definition, "type"), cx_fingerprint(url),
                  cx_fingerprint(secrets.routing_key), json_object_get(definition, "channel"),
                  json_object_get(definition, "to"), json_object_get(definition, "command"));
    CX_AUTO(cx_json_free)
    json_t *how = json_pack("[O, O, I, I, b]", whom, definition, cx_fingerprint(secrets.token),
                            cx_fingerprint(secrets.password), is_usable);

    /* A body may name the chat or the user. Other receivers must keep the fingerprint that saved notices have. */
    if (json_object_get(definition, "body") != NULL)
        json_array_append_new(whom, json_pack("[O, I]", json_object_get(definition, "body"),
                                              cx_fingerprint(secrets.of_body)));
    return json_pack("{s:I, s:I, s:b}", "receiver", cx_fingerprint_json(whom), "stamp",
                     cx_fingerprint_json(how), "usable", is_usable);
}

json_t *cx_action_receivers(const json_t *policy)
{
    json_t *receivers = json_object(), *definition;
    const char *name;

    json_object_foreach (actions_of(policy), name, definition)
        if (!cx_json_has_text(definition, "type", "log"))
            json_object_set_new(receivers, name, describe_receiver(definition));
    return receivers;
}

static void add_problem(const char *kind, const char *name, const json_t *definition,
                        json_t *problems)
{
    CX_AUTO(cx_action_secrets_free) cx_action_secrets secrets = {0};
    CX_AUTO(cx_free) char *message = NULL;
    const char *file;
    cx_err err = {0};

    if (check_files(definition, &secrets, &file, &err))
        return;
    message = cx_format("%s%s: %s%s", kind, name, err.message,
                        err.code == CX_PERMISSION && json_object_get(definition, "command") == NULL
                            ? "; it must belong to the watcher's user, caxton, with mode 0600"
                            : "");
    json_array_append_new(problems, json_pack("{s:o, s:o}", "file", cx_json_text(file), "message",
                                              cx_json_text(message)));
}

void cx_action_check_files(const json_t *policy, json_t *problems)
{
    const char *name;
    json_t *definition;

    json_object_foreach (actions_of(policy), name, definition)
        add_problem("action ", name, definition, problems);
    add_problem("", "heartbeat", json_object_get(json_object_get(policy, "alerts"), "heartbeat"),
                problems);
}
