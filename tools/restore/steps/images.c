#include "images.h"

#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "cli/terminal.h"
#include "restore/place/discard.h"
#include "restore/place/old.h"
#include "service/old_copies.h"

static json_t *in_plan(const restore_images *images, const char *key)
{
    return json_object_get(images->plan, key);
}

/* Gives the plan to a command of the script, and takes the new plan and its users. */
static bool call_script(restore_images *images, const char *command, cx_err *err)
{
    restore_outage *outage = images->outage;
    json_t *plan = NULL;

    json_object_update_new(images->plan,
                           json_pack("{s:O, s:s, s:b}", "users", outage->users, "id",
                                     outage->way_back.id, "is_dry_run", outage->run->dry_run));
    if (!restore_call_script(outage->run, outage->way_back.config, "lib/restore-images", command,
                             images->plan, &plan, err))
        return false;
    cx_json_free(&images->plan);
    images->plan = plan;
    json_array_clear(outage->users);
    json_array_extend(outage->users, in_plan(images, "users"));
    return true;
}

static bool look(restore_images *images, const restore_options *option, cx_err *err)
{
    json_object_set(images->plan, "noted",
                    json_object_get(images->outage->way_back.record, "images"));
    json_object_set_new(images->plan, "is_partial", json_boolean(option->partial));
    return call_script(images, "look", err) ||
           cx_hint(err, "nothing was changed. --partial goes on without an image that is missing");
}

/* Appends what the part's backups of services have noted, and sets the containers that the rest of the host has. */
static bool add_backups(restore_part *part, json_t *plan, cx_err *err)
{
    cx_host_view *view = &part->backup.view;

    for (cx_host_layer *layer = view->layers; layer < view->layers + view->count; layer++) {
        CX_AUTO(cx_buffer_free) cx_buffer text = {0};

        if (!layer->has_path || layer->name == NULL)
            continue;
        if (layer->is_rest)
            json_object_set(plan, "containers_then",
                            json_object_get(cx_host_view_rest(view)->facts, "containers"));
        else if (layer->is_described &&
                 !cx_host_layer_read_file(&part->backup.source, layer, "cx-service/needs.json",
                                          &text, err) &&
                 err->code != CX_CORRUPT)
            return false;
        json_array_append_new(
            json_object_get(plan, "backups"),
            json_pack("{s:s, s:o, s:o*, s:b, s:o*}", "service", layer->name, "at",
                      cx_json_time(layer->manifest->created_ms), "path",
                      part->job.glob != NULL ? json_sprintf("/%s", part->job.glob) : NULL,
                      "has_database", part->job.database.is_chosen, "needs",
                      text.size > 0 ? json_loadb((char *)text.data, text.size, 0, NULL) : NULL));
    }
    return true;
}

bool restore_images_look(restore_images *images, restore_parts *parts,
                         const restore_options *option, cx_err *err)
{
    const bool is_whole = option->paths.count + option->databases.count == 0;
    CX_AUTO(cx_json_free) json_t *noted = json_object();

    /* A question would start a Docker that somebody has stopped. */
    if (geteuid() != 0 || parts->config->path[0] == '\0' ||
        !(is_whole || option->exact || option->databases.count > 0) ||
        !(cx_exists("/run/docker.pid") || cx_exists("/run/snap.docker/docker.pid") ||
          (is_whole && parts->items[0].job.has_containers)))
        return true;
    restore_parts_note(parts, noted);
    images->plan =
        json_pack("{s:O, s:[], s:b, s:b}", "source", json_object_get(noted, "source"), "backups",
                  "is_whole", is_whole && option->components.count == 0, "may_replace",
                  images->outage->may_stop && (is_whole || option->exact));
    for (size_t i = 0; i < parts->count; i++)
        if (!add_backups(&parts->items[i], images->plan, err))
            return false;
    if (!look(images, option, err))
        return false;
    if (json_array_size(in_plan(images, "projects")) > 0)
        json_object_set(images->outage->way_back.record, "images", in_plan(images, "projects"));
    return true;
}

bool restore_images_look_back(restore_images *images, const restore_options *option, cx_err *err)
{
    const json_t *record = images->outage->way_back.record;

    if (json_object_get(record, "images") == NULL)
        return true;
    images->plan = json_pack("{s:O*, s:b, s:b}", "source", json_object_get(record, "source"),
                             "takes_back", true, "may_replace", images->outage->may_stop);
    return look(images, option, err);
}

void restore_images_describe(const restore_images *images, cx_buffer *text)
{
    const json_t *image;
    size_t at;

    json_array_foreach (in_plan(images, "images"), at, image) {
        cx_buffer_add_text(text, "  ");
        cx_add_for_people(text, cx_json_text_or_empty(image, "message"));
        cx_buffer_add_text(text, "\n");
    }
}

static void note_copies(const restore_images *images)
{
    const restore_way_back *way_back = &images->outage->way_back;
    const json_t *project;
    cx_err ignored; /* the result names the copy */
    size_t at;

    json_array_foreach (in_plan(images, "projects"), at, project) {
        const char *path = cx_json_text_or_empty(project, "kept");
        CX_AUTO(cx_json_free)
        json_t *copy = json_pack("{s:s, s:O, s:I, s:s}", "path", path, "of",
                                 json_object_get(project, "directory"), "bytes",
                                 (json_int_t)restore_measure_room(path), "restore", way_back->id);

        (void)!cx_old_copies_note(way_back->config, copy, &ignored);
    }
}

/* A copy is noted before it is filled, so that it has an owner after a kill. */
static bool fill_copies(restore_images *images, const char *command, cx_err *err)
{
    const json_t *project;
    size_t at;

    json_array_foreach (in_plan(images, "projects"), at, project)
        if (!cx_make_folders(cx_json_text_or_empty(project, "kept"), 0700, NULL, err))
            return false;
    note_copies(images);
    if (at > 0 && !call_script(images, command, err))
        return false;
    note_copies(images);
    return true;
}

bool restore_images_keep(restore_images *images, cx_err *err)
{
    return fill_copies(images, "keep", err);
}

bool restore_images_switch(void *arg, cx_err *err)
{
    restore_images *images = arg;

    images->has_switched = true;
    return fill_copies(images, "switch", err);
}

bool restore_images_discard(const restore_images *images, json_t *removed, cx_err *err)
{
    const restore_way_back *way_back = &images->outage->way_back;
    const json_t *project;
    size_t at;

    json_array_foreach (in_plan(images, "projects"), at, project) {
        const char *path = cx_json_text_or_empty(
            project, json_is_true(in_plan(images, "takes_back")) ? "spent" : "kept");
        CX_AUTO(cx_json_free)
        json_t *copy = json_pack("{s:s, s:s}", "path", path, "restore", way_back->id);

        if (cx_exists(path) && !restore_discard_copy(images->outage->run, way_back->config,
                                                     way_back->id, copy, removed, err))
            return false;
    }
    return true;
}

void restore_images_tell(const restore_images *images, json_t *document)
{
    json_t *kept = json_array(), *project;
    size_t at;

    json_array_foreach (in_plan(images, "projects"), at, project)
        if (cx_exists(cx_json_text_or_empty(project, "kept")))
            json_array_append(kept, json_object_get(project, "kept"));
    if (images->plan != NULL)
        json_object_update_new(document,
                               json_pack("{s:O, s:O}", "images", in_plan(images, "images"),
                                         "kept_of_containers", kept));
    json_decref(kept);
}
