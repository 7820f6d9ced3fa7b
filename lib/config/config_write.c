/* Writes a config.yaml from values, and checks the text before it is saved. The contract is in config.h. */
#include <string.h>
#include <strings.h>

#include "base/io.h"
#include "base/text.h"
#include "config/config.h"

/* Whether every YAML reader takes the text as text without quotes. */
static bool is_plain(const char *text)
{
    static const char *const words[] = {"true", "false", "null", "yes", "no",
                                        "on",   "off",   "y",    "n"};

    if (text[strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789./:_-")] !=
            '\0' ||
        text[0] == '\0' || text[0] == '-' || text[0] == '.' || text[0] == ':' || text[0] == '_' ||
        text[strlen(text) - 1] == ':')
        return false;
    for (size_t i = 0; i < CX_COUNT(words); i++)
        if (strcasecmp(text, words[i]) == 0)
            return false;
    /* Some YAML readers take digits, alone or with a few signs, for a number or a time. */
    return strpbrk(text, "ghijklmnpqrstuvwxyzGHIJKLMNPQRSTUVWXYZ/") != NULL ||
           (strchr(text, '.') != NULL && strchr(text, ':') != NULL);
}

static void write_value(const json_t *value, cx_buffer *text)
{
    if (json_is_string(value) && is_plain(json_string_value(value))) {
        cx_buffer_add_text(text, json_string_value(value));
        return;
    }
    if (!json_is_array(value)) {
        CX_AUTO(cx_free) char *dump = json_dumps(value, JSON_ENCODE_ANY);

        cx_buffer_add_text(text, dump != NULL ? dump : "null");
        return;
    }
    cx_buffer_add_text(text, "[");
    for (size_t i = 0; i < json_array_size(value); i++) {
        CX_AUTO(cx_free) char *dump = json_dumps(json_array_get(value, i), JSON_ENCODE_ANY);

        cx_buffer_addf(text, "%s%s", i > 0 ? ", " : "", dump != NULL ? dump : "null");
    }
    cx_buffer_add_text(text, "]");
}

static bool check_text(const char *path, cx_bytes text, cx_err *err)
{
    CX_AUTO(cx_conf_errors_free) cx_conf_errors errors = {0};
    CX_AUTO(cx_conf_close) cx_conf *conf = NULL;

    if (!cx_conf_parse(text, path, &conf, &errors, err))
        return false;
    cx_config_check_conf(conf, &errors);
    return errors.count == 0 || cx_conf_fail(&errors, err);
}

bool cx_config_write(const char *path, const json_t *values, cx_err *err)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_json_free) json_t *keys = cx_config_keys(false);
    size_t count = json_array_size(keys);
    CX_AUTO(cx_free) const char **names = cx_alloc(count + 1, sizeof *names);

    for (size_t i = 0; i < count; i++)
        names[i] = cx_json_text_or_empty(json_array_get(keys, i), "key");
    if (!cx_json_only_keys(values, "configuration", names, err))
        return false;
    cx_buffer_add_text(
        &text, "# Configuration of a Caxton node; `caxton config keys` explains each key.\n");
    for (size_t i = 0; i < count; i++) {
        const json_t *value = json_object_get(values, names[i]);

        if (value == NULL || json_is_null(value))
            continue;
        cx_buffer_addf(&text, "%s: ", names[i]);
        write_value(value, &text);
        cx_buffer_add_text(&text, "\n");
    }
    return check_text(path, cx_buffer_bytes(&text), err) &&
           cx_replace(path, 0644, cx_buffer_bytes(&text), err);
}
