#include "step.h"

#include <regex.h>
#include <stdio.h>
#include <string.h>

#include "base/time.h"
#include "pki/order.h"

static bool read_name(const json_t *json, const char *key, char name[CX_ID_SIZE], cx_err *err)
{
    const char *text = "";

    if (!cx_json_get_text(json, "step", key, &text, err) ||
        (text[0] != '\0' && !cx_check_id(key, text, err)))
        return false;
    snprintf(name, CX_ID_SIZE, "%s", text);
    return true;
}

static bool read_time(const json_t *json, const char *key, int64_t *wall_ms, cx_err *err)
{
    const char *text;

    return cx_json_need_text(json, "step", key, &text, err) &&
           (cx_time_parse(text, wall_ms, err) || cx_wrap(err, "step: %s", key));
}

static bool read_command(const json_t *words, cx_list *command, cx_err *err)
{
    for (size_t i = 0; i < json_array_size(words); i++) {
        const json_t *word = json_array_get(words, i);
        CX_AUTO(cx_buffer_free) cx_buffer bytes = {0};
        const char *encoded;

        if (json_is_string(word))
            cx_list_add(command, json_string_value(word));
        else if (cx_json_need_text(word, "step: command", "base64", &encoded, err) &&
                 cx_from_base64(encoded, CX_ORDER_TEXT_MAX, &bytes, err))
            cx_list_take(command, cx_buffer_take_text(&bytes));
        else
            return false;
    }
    return command->count > 0 ||
           cx_fail(err, CX_INVALID, "step: command: a list of words is needed");
}

static bool matches(const char *text, const char *pattern)
{
    regex_t compiled;
    bool is_match;

    if (regcomp(&compiled, pattern, REG_EXTENDED | REG_NOSUB) != 0)
        return false;
    is_match = regexec(&compiled, text, 0, NULL, 0) == 0;
    regfree(&compiled);
    return is_match;
}

void step_free(config_step *step)
{
    cx_list_free(&step->command);
}

char *step_text(const config_step *step)
{
    CX_AUTO(cx_free) char *key = cx_hex((cx_bytes){step->key, sizeof step->key});
    json_t *words = json_array();
    CX_AUTO(cx_json_free)
    json_t *json =
        json_pack("{s:s, s:i, s:s, s:s, s:s, s:o, s:o, s:I, s:s, s:o}", "kind", "step", "format", 1,
                  "cluster", step->cluster, "node", step->node, "run", step->run, "at",
                  cx_json_time(step->at_ms), "expires", cx_json_time(step->expires_ms),
                  "timeout_ms", (json_int_t)step->timeout_ms, "key", key, "command", words);

    for (size_t i = 0; i < step->command.count; i++) {
        json_t *word = json_string(step->command.items[i]);
        CX_AUTO(cx_free) char *encoded = cx_base64(cx_bytes_of(step->command.items[i]));

        json_array_append_new(words, word != NULL ? word : json_pack("{s:s}", "base64", encoded));
    }
    return cx_json_line(json);
}

bool step_parse(const char *text, config_step *step, cx_err *err)
{
    CX_AUTO(cx_json_free) json_t *json = NULL;
    const char *key;

    if (!cx_json_parse(cx_bytes_of(text), CX_ORDER_TEXT_MAX, "step", &json, err))
        return false;
    if (!cx_json_has_text(json, "kind", "step") || cx_json_int_or_zero(json, "format") != 1)
        return cx_fail(err, CX_INVALID, "the order is not a step of format 1");
    return read_name(json, "cluster", step->cluster, err) &&
           read_name(json, "node", step->node, err) && read_name(json, "run", step->run, err) &&
           read_time(json, "at", &step->at_ms, err) &&
           read_time(json, "expires", &step->expires_ms, err) &&
           cx_json_need_int(json, "step", "timeout_ms", 1, STEP_TIMEOUT_MAX_MS, &step->timeout_ms,
                            err) &&
           cx_json_need_text(json, "step", "key", &key, err) &&
           (cx_from_hex(key, step->key, sizeof step->key, err) || cx_wrap(err, "step: key")) &&
           read_command(json_object_get(json, "command"), &step->command, err);
}

bool step_check_target(const config_step *step, const char *cluster, const char *node_id,
                       int64_t now_ms, cx_err *err)
{
    char now[CX_TIME_TEXT_SIZE];

    if (strcmp(step->cluster, cluster) != 0 || strcmp(step->node, node_id) != 0)
        return cx_fail(err, CX_PERMISSION,
                       "the order is for %s of the cluster %s, not for %s of %s", step->node,
                       step->cluster, node_id, cluster);
    if (step->expires_ms - step->at_ms > STEP_VALID_MS)
        return cx_fail(err, CX_PERMISSION, "the order is valid for more than %d minutes",
                       STEP_VALID_MS / 60000);
    if (now_ms <= step->expires_ms && now_ms >= step->at_ms - STEP_VALID_MS)
        return true;
    cx_fail(err, CX_PERMISSION, "the order %s: this host's clock says %s",
            now_ms > step->expires_ms ? "has expired" : "is not valid yet",
            cx_time_text(now_ms, now));
    return cx_hint(err, "set the clocks of both hosts by NTP");
}

/* The form of a version is that of libexec/lib/change/version.bash. */
static bool is_option_value(const char *option, const char *value)
{
    cx_err ignored;

    if (strcmp(option, "--to") == 0)
        return strlen(value) <= 128 && strstr(value, "..") == NULL &&
               matches(value, "^[A-Za-z0-9][A-Za-z0-9.+~:_-]*(/[A-Za-z0-9][A-Za-z0-9.+~:_-]*)*$");
    if (strcmp(option, "--run") == 0)
        return value[0] != '-' && cx_check_id("run", value, &ignored);
    return strcmp(option, "--timeout") == 0 && matches(value, "^[0-9]{1,9}(ms|s|m|h|d)?$");
}

bool step_is_of_service(const config_step *step)
{
    char *const *word = step->command.items;
    cx_err ignored;

    if (step->command.count < 4 || strcmp(word[0], "caxton") != 0 ||
        strcmp(word[1], "service") != 0 ||
        !matches(
            word[2],
            "^(status|check|others|drain|restart|backup|fetch|migrate|upgrade|wait|resume|log)$") ||
        !cx_check_id("service", word[3], &ignored))
        return false;
    for (word += 4; *word != NULL; word++) {
        if (matches(*word, "^--(dry-run|json)$"))
            continue;
        if (word[1] == NULL || !is_option_value(word[0], word[1]))
            return false;
        word++;
    }
    return true;
}

bool step_check_admin(const config_step *step, const json_t *services, cx_err *err)
{
    const json_t *service = NULL;
    const char *name;

    if (!step_is_of_service(step))
        return cx_fail(err, CX_PERMISSION, "only an owner may order this command") ||
               cx_hint(err,
                       "on the CA's host: sudo caxton security issue --operator NAME --role owner");
    name = step->command.items[3];
    for (size_t i = 0; i < json_array_size(services); i++)
        if (cx_json_has_text(json_array_get(services, i), "service", name))
            service = json_array_get(services, i);
    if (service == NULL ? matches(step->command.items[2], "^(status|check)$")
                        : cx_json_has_text(service, "steps_by", "admin"))
        return true;
    return cx_fail(err, CX_PERMISSION, "only an owner may order the steps of %s", name) ||
           cx_hint(err, "an owner can add `steps_by: admin` to services/%s.yaml", name);
}
