#include "config/service_command.h"

#include <pwd.h>
#include <unistd.h>

/* Root's S3 credentials could delete the backups, so other users don't inherit them. A name
 * without `=` in env removes the variable (base/proc.h). */
static void hide_credentials(cx_list *env)
{
    static const char *const names[] = {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY",
                                        "AWS_SESSION_TOKEN"};

    for (size_t i = 0; i < CX_COUNT(names); i++)
        cx_list_add(env, names[i]);
}

static void add_setpriv_prefix(const struct passwd *user, cx_list *argv)
{
    cx_list_add(argv, "/usr/bin/setpriv");
    cx_list_take(argv, cx_format("--reuid=%u", user->pw_uid));
    cx_list_take(argv, cx_format("--regid=%u", user->pw_gid));
    cx_list_add(argv, "--init-groups");
    cx_list_add(argv, "--");
}

bool cx_service_command(const json_t *service, const json_t *words, const char *node_id,
                        bool as_root, cx_list *argv, cx_list *env, cx_err *err)
{
    const char *user_name = cx_json_text_or_empty(service, "user");
    const struct passwd *user = as_root ? getpwuid(0) : getpwnam(user_name);
    CX_AUTO(cx_free) char *program = NULL;
    const json_t *word;
    size_t i;

    if (geteuid() != 0)
        user = getpwuid(geteuid());
    else if (user == NULL)
        return cx_fail(err, CX_NOT_FOUND, "this host has no user %s", user_name);
    if (!cx_service_program(json_string_value(json_array_get(words, 0)), &program, err))
        return false;
    if (geteuid() == 0 && user->pw_uid != 0) {
        add_setpriv_prefix(user, argv);
        hide_credentials(env);
    } else if (geteuid() == 0 && !cx_service_check_safe(program, err)) {
        return false;
    }
    cx_list_add(argv, program);
    json_array_foreach (words, i, word)
        if (i > 0)
            cx_list_add(argv, json_string_value(word));
    cx_list_take(env, cx_format("CX_SERVICE=%s", cx_json_text_or_empty(service, "service")));
    cx_list_take(env, cx_format("CX_NODE=%s", node_id));
    if (user != NULL) {
        cx_list_take(env, cx_format("HOME=%s", user->pw_dir));
        cx_list_take(env, cx_format("USER=%s", user->pw_name));
        cx_list_take(env, cx_format("LOGNAME=%s", user->pw_name));
    }
    return true;
}
