#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/io.h"
#include "health/commands/silence.h"
#include "health/store/silences.h"

struct scene {
    struct event_base *loop;
    char *data_dir;
    cx_log log;
    watch_folder *folder;
    watch_silences *silences;
    bool told_too_soon;
};

static bool restore(cx_health_store *store, void *arg, cx_err *err)
{
    (void)store;
    (void)arg;
    (void)err;
    return true;
}

static void on_changed(void *arg)
{
    (void)arg;
}

static int set_up(void **state)
{
    struct scene *scene = cx_alloc(1, sizeof *scene);
    cx_err err;

    *state = scene;
    scene->data_dir = cx_strdup("/tmp/cx-test-silences-XXXXXX");
    scene->loop = event_base_new();
    scene->log = (cx_log){.program = "test", .level = CX_ERROR, .fd = 2};
    if (mkdtemp(scene->data_dir) == NULL ||
        !watch_folder_open(&(watch_folder_options){.loop = scene->loop,
                                                   .log = &scene->log,
                                                   .data_dir = scene->data_dir,
                                                   .run_dir = scene->data_dir,
                                                   .restore = restore},
                           &scene->folder, &err))
        return -1;
    scene->silences = watch_silences_open(&(watch_silences_options){
        .log = &scene->log, .folder = scene->folder, .changed = on_changed});
    return 0;
}

static int tear_down(void **state)
{
    struct scene *scene = *state;
    cx_err err;
    bool is_removed;

    watch_folder_finish(scene->folder);
    watch_silences_close(&scene->silences);
    watch_folder_close(&scene->folder);
    event_base_free(scene->loop);
    is_removed = cx_remove_tree(scene->data_dir, &err);
    cx_free(&scene->data_dir);
    cx_free(state);
    return is_removed ? 0 : -1;
}

static void wait_until_known(struct scene *scene)
{
    watch_silences_look(scene->silences);
    while (!watch_silences_are_known(scene->silences))
        event_base_loop(scene->loop, EVLOOP_ONCE);
}

static void nothing(void *job)
{
    (void)job;
}

/* As the watcher does it when the others have said what they told. */
static void on_next_job(void *job)
{
    struct scene *scene = job;

    scene->told_too_soon = watch_silences_are_known(scene->silences) &&
                           json_array_size(watch_silences_list(scene->silences)) == 0;
    event_base_loopbreak(scene->loop);
}

static void a_silence_of_another_watcher_counts_before_anything_is_told(void **state)
{
    struct scene *scene = *state;
    CX_AUTO(cx_json_free) json_t *silence = NULL;
    CX_AUTO(cx_json_free) json_t *told = NULL;
    cx_err err;

    wait_until_known(scene);
    if (!cx_health_silence_make(
            &(cx_health_silence_request){
                .name = "disk", .reason = "", .owner = "alice", .for_ms = 3600 * 1000},
            &silence, &err))
        fail_msg("%s", err.message);
    told = json_pack("[O]", silence);
    watch_silences_keep(scene->silences, told);
    assert_true(watch_folder_add(scene->folder, nothing, on_next_job, scene));
    event_base_dispatch(scene->loop);
    assert_false(scene->told_too_soon);
    wait_until_known(scene);
    assert_int_equal(json_array_size(watch_silences_list(scene->silences)), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_silence_of_another_watcher_counts_before_anything_is_told,
                                        set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
