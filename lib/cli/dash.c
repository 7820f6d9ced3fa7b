/* Runs a command whose line has `-` in place of an id: reads the ids, and gives them to the command as if they had
 * been typed. */
#include <string.h>

#include "base/io.h"
#include "base/time.h"
#include "cli/cli_private.h"

struct dash {
    const cx_run *run;
    const void *options;
    const cx_option *option; /* where the `-` is; NULL: in the arguments, at arg_at */
    size_t arg_at;
    const cx_id_kind *kind; /* NULL: the line has no `-` for an id */
    cx_ids_mode mode;
};

static void *field_of(const void *options, const cx_option *option)
{
    return (char *)(uintptr_t)options + option->offset;
}

static const cx_option *find_option(const cx_command *command, const char *name)
{
    return cx_cli_find_option(command->options, name, strlen(name));
}

/* For options without a default. */
static bool is_given(const struct dash *dash, const char *name)
{
    const cx_option *option = find_option(dash->run->command, name);
    const void *field = option != NULL ? field_of(dash->options, option) : NULL;

    if (option == NULL)
        return false;
    switch (option->kind) {
    case CX_KIND_FLAG: return *(const bool *)field;
    case CX_KIND_LIST: return ((const cx_list *)field)->count > 0;
    case CX_KIND_DURATION:
    case CX_KIND_SIZE:
    case CX_KIND_INT: return *(const int64_t *)field != 0;
    case CX_KIND_TEXT:
    case CX_KIND_CHOICE:
    case CX_KIND_NODES: break;
    }
    return *(const char *const *)field != NULL;
}

static bool has_dash(const void *options, const cx_option *option)
{
    const void *field = field_of(options, option);

    if (option->kind == CX_KIND_LIST)
        return cx_list_has(field, "-");
    return (option->kind == CX_KIND_TEXT || option->kind == CX_KIND_NODES) &&
           *(const char *const *)field != NULL && strcmp(*(const char *const *)field, "-") == 0;
}

/* Whether other ids stand beside the `-`, in a list of any length. */
static bool has_typed_ids(const struct dash *dash)
{
    if (dash->option == NULL)
        return dash->run->arg_count > 1 && dash->run->command->arguments_max == 0;
    return dash->option->kind == CX_KIND_LIST &&
           ((const cx_list *)field_of(dash->options, dash->option))->count > 1;
}

static bool find_dash(struct dash *dash, cx_err *err)
{
    const cx_command *command = dash->run->command;
    bool has_command = command->arguments != NULL && strstr(command->arguments, "-- ") != NULL;
    const cx_option *last = NULL;
    size_t readers = 0;

    for (size_t i = 0; i < dash->run->arg_count && !(has_command && i > 0); i++)
        if (strcmp(dash->run->args[i], "-") == 0) {
            readers++;
            dash->arg_at = i;
            dash->kind = cx_id_kind_find(command->ids.kind);
            dash->mode = command->ids.mode;
        }
    for (const cx_option *option = command->options; option != NULL && option->name != NULL;
         option++) {
        const cx_id_kind *kind = cx_cli_option_ids(option);

        if (!has_dash(dash->options, option))
            continue;
        /* Two names of one option, such as --name and --service, are one reader. */
        if (last == NULL || last->offset != option->offset)
            readers += kind != NULL || strcmp(option->value_name, "TEXT") != 0;
        last = option;
        if (kind == NULL)
            continue;
        dash->option = option;
        dash->kind = kind;
        dash->mode = option->kind == CX_KIND_NODES     ? CX_IDS_NODES
                     : option->kind == CX_KIND_LIST    ? CX_IDS_ALL
                     : command->ids.mode == CX_IDS_ONE ? CX_IDS_ONE
                                                       : CX_IDS_EACH;
    }
    /* Each run would replace what the one before has written. */
    if (dash->mode == CX_IDS_EACH && is_given(dash, "output"))
        dash->mode = CX_IDS_ONE;
    return dash->kind == NULL || readers == 1 ||
           cx_fail(err, CX_USAGE, "only one `-` can read stdin");
}

/* The options that the input may set: the line's own go first. */
static cx_list find_open_options(const struct dash *dash)
{
    const cx_command *command = dash->run->command;
    bool has_nodes = command->ids.finds_node || is_given(dash, "all");
    cx_list names = {0};

    for (const cx_option *option = command->options; option != NULL && option->name != NULL;
         option++)
        if (!is_given(dash, option->name) && !(has_nodes && strcmp(option->name, "node") == 0))
            cx_list_add(&names, option->name);
    return names;
}

static bool read_ids(struct dash *dash, json_t **found, cx_err *err)
{
    const cx_command *command = dash->run->command;
    const char *const *selectors = dash->option == NULL ? command->ids.selectors : NULL;
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    CX_AUTO(cx_list_free) cx_list open = find_open_options(dash);
    bool has_others = selectors != NULL && dash->run->arg_count > 1;
    bool is_selected = has_others || (selectors != NULL && selectors[0] == NULL);
    cx_ids_query query = {
        .kind = dash->kind, .options = &open, .needs_input = command->ids.needs_input};

    for (; selectors != NULL && *selectors != NULL; selectors++)
        is_selected |= is_given(dash, *selectors);
    query.needs_objects = is_selected;
    query.takes_hosted =
        strcmp(dash->kind->name, "node") == 0 &&
        (dash->mode == CX_IDS_NODES || dash->mode == CX_IDS_ALL || !command->changes);
    if (!cx_read_file("-", CX_IDS_BYTES_MAX, &text, err))
        return false;
    if (!has_others && cx_ids_parse(cx_buffer_bytes(&text), &query, found, err))
        return true;
    if (!is_selected)
        return false;
    dash->kind = cx_id_kind_find("node");
    dash->mode = CX_IDS_NODES;
    return cx_ids_parse(cx_buffer_bytes(&text),
                        &(cx_ids_query){.kind = dash->kind, .takes_hosted = true}, found, err);
}

/* The ids for each run of the command, as [{"place", "ids", "items"}], in the order of the input. */
static json_t *group_runs(const struct dash *dash, const json_t *found)
{
    CX_AUTO(cx_json_free) json_t *by_key = json_object();
    json_t *runs = json_array(), *entry;
    size_t at;

    json_array_foreach (found, at, entry) {
        json_t *place = json_object_get(entry, "place");
        CX_AUTO(cx_free)
        char *key = dash->mode == CX_IDS_EACH  ? cx_format("%zu", at)
                    : dash->mode == CX_IDS_ONE ? cx_strdup(cx_json_text_or_empty(entry, "id"))
                                               : cx_json_line(place);
        json_t *group = json_object_get(by_key, key);

        if (group != NULL && dash->mode == CX_IDS_ONE) /* one backup in several destinations */
            continue;
        if (group == NULL) {
            group = json_pack("{s:O, s:[], s:[]}", "place", place, "ids", "items");
            json_object_set(by_key, key, group);
            json_array_append_new(runs, group);
        }
        json_array_append(json_object_get(group, "ids"), json_object_get(entry, "id"));
        json_array_append(json_object_get(group, "items"), json_object_get(entry, "item"));
    }
    return runs;
}

/* No id on stdin is no work, except in an option that takes a list. */
static bool plan_without_ids(const struct dash *dash, json_t *runs, cx_err *err)
{
    if (dash->option == NULL || dash->option->kind != CX_KIND_LIST)
        return true;
    if (has_typed_ids(dash) || strcmp(dash->option->name, "without") == 0)
        json_array_append_new(runs, json_object());
    /* These nodes grant a lease. With exit status 0, the caller would go on as if it had the lease. */
    else if (strcmp(dash->option->name, "node") == 0 && dash->run->command->changes)
        return cx_fail(err, CX_INVALID, "--node: no nodes on stdin");
    return true;
}

/* The words, with the ids in place of the `-`. */
static cx_list splice_ids(const char *const *words, size_t count, size_t dash_at, const json_t *ids)
{
    cx_list spliced = {0};

    for (size_t i = 0; i < count; i++) {
        if (i != dash_at)
            cx_list_add(&spliced, words[i]);
        for (size_t j = 0; i == dash_at && j < json_array_size(ids); j++)
            cx_list_add(&spliced, json_string_value(json_array_get(ids, j)));
    }
    return spliced;
}

/* An id may come without its node, as from `cx-queue send`. If this node does not have it, a command that only reads
 * asks the others. If they fail too, the first error stays. */
static bool look_on_all_nodes(const struct dash *dash, void *options, cx_run *run, cx_err *err)
{
    const struct dash tried = {.run = run, .options = options};
    const cx_option *all = find_option(run->command, "all");
    cx_err ignored = {0};

    if (err->code != CX_NOT_FOUND || dash->option != NULL || dash->mode != CX_IDS_EACH ||
        run->command->changes || strcmp(dash->kind->places, "node_id:node") != 0 || all == NULL ||
        is_given(&tried, "node") || is_given(&tried, "all"))
        return false;
    *(bool *)field_of(options, all) = true;
    return run->command->run(run, options, &ignored);
}

static bool run_group(const struct dash *dash, const json_t *group, cx_run *run, cx_err *err)
{
    const cx_command *command = run->command;
    const json_t *ids = dash->mode == CX_IDS_NODES ? NULL : json_object_get(group, "ids");
    CX_AUTO(cx_free) void *options = cx_alloc(1, command->options_size);
    CX_AUTO(cx_list_free) cx_list words = {0};
    CX_AUTO(cx_list_free) cx_list repos = {0};
    const char *name;
    json_t *value;

    memcpy(options, dash->options, command->options_size);
    json_object_foreach (json_object_get(group, "place"), name, value) {
        const cx_option *option = find_option(command, name);

        if (option->kind == CX_KIND_LIST) {
            cx_list_add(&repos, json_string_value(value));
            *(cx_list *)field_of(options, option) = repos;
        } else {
            *(const char **)field_of(options, option) = json_string_value(value);
        }
    }
    if (strcmp(dash->kind->name, "node") == 0 &&
        (dash->mode == CX_IDS_NODES || dash->mode == CX_IDS_ALL))
        run->nodes = json_object_get(group, "items");
    if (dash->option == NULL) {
        words = splice_ids(run->args, run->arg_count, dash->arg_at, ids);
        run->args = (const char *const *)words.items;
        run->arg_count = words.count;
    } else if (dash->option->kind == CX_KIND_LIST) {
        cx_list *list = field_of(options, dash->option);
        size_t at = 0;

        while (strcmp(list->items[at], "-") != 0)
            at++;
        *list = words = splice_ids((const char *const *)list->items, list->count, at, ids);
    } else {
        *(const char **)field_of(options, dash->option) = json_string_value(json_array_get(ids, 0));
    }
    if (command->arguments_max > 0 && run->arg_count > command->arguments_max)
        return cx_fail(err, CX_INVALID, "%s takes %zu ids at most, not %zu", command->name,
                       command->arguments_max, run->arg_count);
    return command->run(run, options, err) || look_on_all_nodes(dash, options, run, err);
}

/* A failure does not keep the other ids from their turn. The last error is left for the caller to report. */
static bool run_groups(const struct dash *dash, const json_t *runs, cx_run *run, cx_err *err)
{
    bool failed = false;

    for (size_t i = 0; i < json_array_size(runs); i++) {
        cx_run group_run = *dash->run;
        cx_err error = {0};

        if (group_run.timeout_ms == 0)
            group_run.started_ms = cx_now_ms();
        if (cx_interrupted() ? !cx_fail(&error, CX_INTERRUPTED, "interrupted")
                             : !run_group(dash, json_array_get(runs, i), &group_run, &error)) {
            if (failed)
                cx_cli_report(run->program, run->command, err, cx_code_status(err->code));
            failed = true;
            *err = error;
        }
        run->answer_no |= group_run.answer_no;
        run->exit_status =
            group_run.exit_status > run->exit_status ? group_run.exit_status : run->exit_status;
        if (error.code == CX_USAGE || error.code == CX_INTERRUPTED)
            break;
    }
    return !failed;
}

const cx_id_kind *cx_cli_option_ids(const cx_option *option)
{
    return option->kind == CX_KIND_CHOICE ? NULL : cx_id_kind_find(option->value_name);
}

bool cx_cli_run(cx_run *run, const void *options, cx_err *err)
{
    const cx_run typed = *run;
    struct dash dash = {.run = &typed, .options = options};
    CX_AUTO(cx_json_free) json_t *found = NULL;
    CX_AUTO(cx_json_free) json_t *runs = NULL;

    if (!find_dash(&dash, err))
        return false;
    if (dash.kind == NULL)
        return run->command->run(run, options, err);
    if (!read_ids(&dash, &found, err))
        return false;
    /* The typed ids would be looked for wherever those on stdin are. */
    if (dash.mode == CX_IDS_ALL && dash.kind->places[0] != '\0' && has_typed_ids(&dash))
        return cx_fail(err, CX_USAGE, "type the %ss or give `-`, not both", dash.kind->name);
    runs = group_runs(&dash, found);
    if (dash.mode == CX_IDS_ONE && json_array_size(runs) > 1)
        return cx_fail(err, CX_INVALID, "%s takes one %s, and stdin names %zu", run->command->name,
                       dash.kind->name, json_array_size(runs)) ||
               cx_hint(err, "pick one with jq");
    return (json_array_size(runs) > 0 || plan_without_ids(&dash, runs, err)) &&
           run_groups(&dash, runs, run, err);
}
