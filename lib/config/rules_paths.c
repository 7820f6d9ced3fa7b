/* Paths in policies and descriptions, and their references to secrets/NAME and files/NAME. */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "base/secret.h"
#include "base/text.h"
#include "config/rules_private.h"
#include "config/settings.h"

/* A file that an option names may be part of a team's directory: DIRECTORY/policies/alerts.yaml. */
char *cx_rule_find_reference(const cx_rules *rules, const char *reference)
{
    CX_AUTO(cx_free) char *above = NULL;
    CX_AUTO(cx_free) char *path = NULL;

    if (rules->tree != NULL)
        return cx_path_join(rules->tree, reference);
    if (!rules->is_of_host && (above = realpath(cx_conf_name(rules->conf), NULL)) != NULL &&
        (fnmatch("*/policies", dirname(above), 0) == 0 || fnmatch("*/services", above, 0) == 0)) {
        path = cx_path_join(dirname(above), reference);
        if (cx_exists(path))
            return CX_TAKE(path);
    }
    return rules->config != NULL ? cx_settings_resolve(rules->config, reference)
                                 : cx_path_join("/etc/caxton", reference);
}

/* An argument such as files/uploads may be meant for the command itself. So on a host, it is a reference only if the
 * file is there: may_be_text. */
static char *resolve(const cx_rules *rules, const cx_conf_node *node, const char *where,
                     const char *reference, bool may_be_text)
{
    CX_AUTO(cx_free) char *path = cx_rule_find_reference(rules, reference);
    struct stat about;
    bool is_missing = stat(path, &about) < 0 ? errno != EACCES : !S_ISREG(about.st_mode);

    if (is_missing && rules->tree != NULL)
        cx_rule_blame(rules, node, where,
                      "add the file, or fetch it with caxton config pull; one that each host has "
                      "by itself needs its absolute path",
                      "the settings have no file %.128s", reference);
    if (is_missing && may_be_text)
        return cx_strdup(reference);
    json_object_set_new(rules->references, reference, cx_json_text(path));
    return CX_TAKE(path);
}

/* cx-config apply makes scripts executable, also where a checkout has lost their mode. */
static bool is_executable(const char *path)
{
    CX_AUTO(cx_fd_close) int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    char start[8] = "";
    struct stat about;

    return fstat(fd, &about) == 0 && read(fd, start, sizeof start - 1) > 0 &&
           ((about.st_mode & S_IXUSR) != 0 || strstr(start, "#!") != NULL);
}

json_t *cx_rule_command_word(const cx_rules *rules, const cx_conf_node *node, const char *where,
                             const char *word, bool is_program)
{
    size_t size = strcspn(word, "= /");
    const char *reference = word[size] == '=' && !is_program ? word + size + 1 : word;
    CX_AUTO(cx_free) char *path = NULL;
    CX_AUTO(cx_free) char *resolved_word = NULL;

    if (!cx_settings_is_reference(reference))
        return cx_json_text(word);
    path = resolve(rules, node, where, reference, !is_program);
    if (is_program && rules->tree != NULL && cx_exists(path) &&
        (reference[0] == 's' || !is_executable(path)))
        cx_rule_blame(rules, node, where,
                      "a program belongs in files/, and begins with #! or has chmod +x",
                      "%.128s is not executable", reference);
    resolved_word = cx_format("%.*s%s", (int)(reference - word), word, path);
    return cx_json_text(resolved_word);
}

/* What a secret lacks for this key, or NULL. An apply would take the mistake to all hosts at once, and no receiver would be
 * left to report it. */
static const char *secret_fault(const char *key, const char *path)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    cx_err ignored;

    if (!cx_read_file(path, 65536, &text, &ignored))
        return NULL;

    cx_bytes line = cx_secret_line(cx_buffer_bytes(&text));

    if (line.size == 0)
        return "is empty";
    if (strcmp(key, "url_file") == 0 && strncasecmp((const char *)line.data, "http://", 7) != 0 &&
        strncasecmp((const char *)line.data, "https://", 8) != 0)
        return "does not begin with http:// or https://";
    return NULL;
}

void cx_field_read_path(cx_field *field, const char *text)
{
    const char *key = field->key.name;
    bool takes_reference = fnmatch("*_file", key, 0) == 0;

    if (takes_reference && cx_settings_is_reference(text)) {
        CX_AUTO(cx_free) char *path = resolve(field->rules, field->node, field->where, text, false);
        bool is_secret = strcmp(key, "exclude_file") != 0;
        const char *fault =
            is_secret && field->rules->tree != NULL ? secret_fault(key, path) : NULL;

        if (text[0] == 'f' && is_secret)
            cx_field_blame(field, "move it to secrets/", "every user can read %.64s", text);
        else if (fault != NULL)
            cx_field_blame(field, NULL, "%.64s %s", text, fault);
        cx_field_set(field, cx_json_text(path));
        return;
    }
    if (text[0] != '/')
        cx_field_blame(field,
                       takes_reference ? "begin with /, or write secrets/NAME" : "begin with /",
                       "\"%.64s\" is not an absolute path", text);
    for (const char *at = text; *at != '\0'; at++)
        if ((unsigned char)*at < 0x20) {
            cx_field_blame(field, NULL, "the path has a control character");
            break;
        }
    cx_field_set(field, cx_json_text(text));
}
