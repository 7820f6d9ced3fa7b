#include "unwatched_sites.h"

#include <string.h>

#include "base/text.h"
#include "health/checks/judge.h"

enum { ARGUMENT_MAX = 64 /* a longer word would be broken across two lines of the status */ };

/* Leaves out what is no plain name, since people paste these names into a shell. */
static json_t *list_names(const json_t *sites, bool only_new)
{
    json_t *names = json_array();
    const json_t *site;
    cx_err ignored;
    size_t at;

    json_array_foreach (sites, at, site) {
        const char *name = cx_json_text_or_empty(site, "name");

        if (only_new && !json_is_true(json_object_get(site, "is_new")))
            continue;
        if (cx_check_id("name", name, &ignored))
            json_array_append_new(names, json_string(name));
    }
    return names;
}

static bool is_true_of_all(const json_t *sites, const json_t *names, const char *key)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));

        if (!json_is_true(json_object_get(cx_json_find(sites, "name", name), key)))
            return false;
    }
    return true;
}

static const char *tell_reason(const json_t *sites, const json_t *names)
{
    if (is_true_of_all(sites, names, "will_be_watched"))
        return " yet: that begins by itself after an hour of good answers";
    return is_true_of_all(sites, names, "fails") ? ": cx gets an error there, or no answer" : "";
}

static void describe_sites(const json_t *names, const char *reason, cx_buffer *message)
{
    CX_AUTO(cx_buffer_free) cx_buffer subject = {0}, argument = {0};
    size_t count = json_array_size(names);

    for (size_t i = 0; i < count; i++) {
        const char *name = json_string_value(json_array_get(names, i));

        if (i > 0 && argument.size + strlen(name) >= ARGUMENT_MAX) {
            cx_buffer_add_text(&subject, " and others");
            break;
        }
        cx_buffer_addf(&subject, "%s%s", i > 0 ? ", " : "", name);
        cx_buffer_addf(&argument, "%s%s", i > 0 ? "," : "", name);
    }
    cx_buffer_addf(message,
                   "%s %s not watched%s. Run `sudo caxton setup --watch-site %s` or "
                   "`sudo caxton setup --ignore-site %s`",
                   (const char *)subject.data, count > 1 ? "are" : "is", reason,
                   (const char *)argument.data, (const char *)argument.data);
}

/* Returns what keeps cx from knowing the host's sites; NULL: nothing. Caller owns. */
static char *describe_unknown(const json_t *note)
{
    const json_t *first = json_array_get(json_object_get(note, "unnamed_ports"), 0);
    const char *server = cx_json_text_or_empty(first, "server");
    const int port = (int)cx_json_int_or_zero(first, "port");

    if (first != NULL)
        return cx_format("%.80s has port %d, but no site of it is watched. For each, run `sudo "
                         "caxton setup --watch-site %s://NAME/`",
                         server[0] != '\0' && strchr(server, '`') == NULL ? server : "a program",
                         port, port == 80 ? "http" : "https");
    if (json_is_true(json_object_get(note, "may_lack_sites")))
        return cx_strdup("a web server's configuration can't be read, or Docker does not answer. "
                         "For each new site, run `sudo "
                         "caxton setup --watch-site https://NAME/`");
    return NULL;
}

void cx_health_check_unwatched_sites(const cx_health_policy *policy, const cx_health_node *node,
                                     json_t *checks)
{
    const json_t *note = json_object_get(json_object_get(node->node, "recovery"), "unsaved");
    const json_t *sites = json_object_get(note, "websites");
    const cx_judged subject = {"node", node->node_id, CX_CHECK_WEBSITES_WATCHED};
    CX_AUTO(cx_json_free) json_t *all = list_names(sites, false), *added = list_names(sites, true);
    json_t *names = json_array_size(added) > 0 ? added : all, *result;
    CX_AUTO(cx_free) char *unknown = describe_unknown(note);
    CX_AUTO(cx_buffer_free) cx_buffer message = {0};

    if (sites == NULL)
        return;
    if (json_array_size(all) == 0 && unknown == NULL) {
        cx_judge_as(policy, subject, json_integer(0), "", CX_HEALTH_OK,
                    "each site that this host is known to serve is watched or ignored", checks);
        return;
    }
    if (json_array_size(all) > 0)
        describe_sites(names, tell_reason(sites, names), &message);
    if (unknown != NULL)
        cx_buffer_addf(&message, "%s%s", message.size > 0 ? " Also, " : "", unknown);
    result = cx_judge_parts(policy, subject, json_integer((json_int_t)json_array_size(added)), "",
                            CX_HEALTH_WARNING, (const char *)message.data, names, checks);
    if (json_array_size(added) == 0)
        json_object_set_new(result, "informational", json_true());
}
