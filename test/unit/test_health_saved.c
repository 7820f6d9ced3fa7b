/* What a watcher of an earlier release has saved in health.db. */
#include <stdlib.h>

#include <sqlite3.h>

#include "alert_scene.h"
#include "base/io.h"
#include "health/action_files.h"
#include "health/watch/watch_private.h"

struct recording {
    char *data_dir;
    cx_health_store *store;
    json_t *saved;
    int64_t saved_ms;
};

static void write_database(const char *data_dir)
{
    CX_AUTO(cx_free) char *path = cx_path_join(data_dir, "health.db");
    CX_AUTO(cx_buffer_free) cx_buffer sql = {0};
    sqlite3 *handle;

    assert_true(cx_read_file("test/vectors/health-0.2.0.sql", 1 << 20, &sql, &(cx_err){0}));
    assert_int_equal(sqlite3_open(path, &handle), SQLITE_OK);
    assert_int_equal(sqlite3_exec(handle, (const char *)sql.data, NULL, NULL, NULL), SQLITE_OK);
    sqlite3_close(handle);
}

static int set_up(void **state)
{
    struct recording *recording = cx_alloc(1, sizeof *recording);
    cx_err err;

    *state = recording;
    recording->data_dir = cx_strdup("/tmp/cx-test-saved-XXXXXX");
    assert_non_null(mkdtemp(recording->data_dir));
    write_database(recording->data_dir);
    if (!cx_health_store_open(recording->data_dir, false, &recording->store, &err) ||
        !cx_health_store_load(recording->store, &recording->saved, &err))
        fail_msg("%s", err.message);
    recording->saved_ms = cx_json_int_or_zero(recording->saved, "saved_ms");
    return 0;
}

static int tear_down(void **state)
{
    struct recording *recording = *state;
    bool is_removed;

    cx_json_free(&recording->saved);
    cx_health_store_close(&recording->store);
    is_removed = cx_remove_tree(recording->data_dir, &(cx_err){0});
    cx_free(&recording->data_dir);
    cx_free(state);
    return is_removed ? 0 : -1;
}

static void a_stored_handover_silence_is_not_in_force(void **state)
{
    const struct recording *recording = *state;
    CX_AUTO(cx_json_free) json_t *stored = NULL, *listed = NULL;
    cx_err err;

    assert_true(cx_health_store_silence(recording->store, "handover-1044dec7", &stored, &err));
    assert_true(cx_json_time_or_zero(stored, "ends_at") > recording->saved_ms);
    assert_true(
        cx_health_store_silences(recording->store, false, recording->saved_ms, &listed, &err));
    assert_int_equal(json_array_size(listed), 0);
}

/* Gives the scene the saved alerts and the saved policy, as a watcher that starts has them. */
static void restore_scene(struct scene *scene, json_t *saved)
{
    json_t *policy = json_object_get(json_object_get(saved, "policies"), "alerts");
    cx_err err;

    scene_open(scene, "node-1");
    cx_alert_rules_free(&scene->rules);
    cx_alerts_close(&scene->alerts);
    scene->alerts = cx_alerts_open("test", "node-1");
    if (!cx_alert_rules_read(policy, &scene->rules, &err) ||
        !cx_alerts_from_json(scene->alerts, json_object_get(saved, "alerts"), &err))
        fail_msg("%s", err.message);
    scene->rules.receivers = cx_action_receivers(policy);
    watch_upgrade_state(&(watch_self){.saved = saved, .alerts = scene->alerts});
}

/* The checks have parts, which the saved alerts and notices lack. */
static const char *look_at_disks(struct scene *scene, double percent, int64_t at_s)
{
    CX_AUTO(cx_json_free) json_t *checks = json_array();

    for (int number = 1; number <= 3; number++)
        json_array_append_new(checks, json_pack("{s:s, s:o, s:f, s:s, s:[s]}", "name", "disk_usage",
                                                "node_id", json_sprintf("node-%d", number), "value",
                                                percent, "status", "ok", "parts", "/"));
    cx_alerts_look(scene->alerts, &scene->rules, checks, 0, start_ms + at_s * 1000, scene->changes);
    return told(scene, at_s);
}

static void saved_alerts_are_not_sent_again_and_their_end_is(void **state)
{
    const struct recording *recording = *state;
    int64_t saved_s = (recording->saved_ms - start_ms) / 1000;
    CX_AUTO(scene_close) struct scene scene;

    restore_scene(&scene, recording->saved);
    assert_string_equal(look_at_disks(&scene, 95, saved_s + 10), "");
    assert_string_equal(look_at_disks(&scene, 95, saved_s + 20), "");
    assert_string_equal(look_at_disks(&scene, 50, saved_s + 30), "");
    assert_string_equal(look_at_disks(&scene, 50, saved_s + 40),
                        "disk/node-1/resolved disk/node-2/resolved disk/node-3/resolved");
    assert_true(
        cx_json_list_has(json_object_get(json_array_get(scene.notices, 0), "actions"), "page"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_stored_handover_silence_is_not_in_force, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(saved_alerts_are_not_sent_again_and_their_end_is, set_up,
                                        tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
