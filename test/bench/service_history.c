/* service_history DIRECTORY SERVICES DAYS: gives the watcher's history that many days of rounds, with injected time. It prints the
 * largest size that health.db had together with its write-ahead log, in bytes. test/bench/dashboard runs it. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/time.h"
#include "health/checks/uptime.h"
#include "health/store/service_days.h"

/* A real watcher has more rounds, but they only add to the same rows. */
enum { ROUND_MS = 3600 * 1000 };

/* Each service has the longest name, and another state in each round. New reference. */
static json_t *see_round(health_uptime *uptime, int services, int64_t wall_ms)
{
    static const char *const statuses[] = {"ok", "warning", "critical"};
    CX_AUTO(cx_json_free) json_t *checks = json_array();
    CX_AUTO(cx_json_free) json_t *places = json_object();
    health_uptime_round round = {
        .wall_ms = wall_ms, .gap_max_ms = ROUND_MS, .checks = checks, .places = places};

    for (int i = 0; i < services; i++) {
        CX_AUTO(cx_free) char *name = cx_format("service-%055d", i);

        json_object_set_new(places, name, json_pack("{s:b}", "host", true));
        json_array_append_new(checks,
                              json_pack("{s:s+, s:s, s:s}", "name", name, ".page", "node_id",
                                        "host", "status", statuses[(wall_ms / ROUND_MS + i) % 3]));
    }
    return health_uptime_see(uptime, &round);
}

static int64_t measure_file(const char *directory, const char *name)
{
    CX_AUTO(cx_free) char *path = cx_format("%s/%s", directory, name);
    struct stat status;

    return stat(path, &status) == 0 ? status.st_size : 0;
}

static bool fill_history(const char *directory, int services, int days, int64_t *most_bytes,
                         cx_err *err)
{
    CX_AUTO(health_uptime_close) health_uptime *uptime = health_uptime_open();
    CX_AUTO(cx_health_store_close) cx_health_store *store = NULL;
    int64_t end_ms = cx_wall_ms();

    if (!cx_health_store_open(directory, false, &store, err))
        return false;
    for (int64_t ms = end_ms - (int64_t)days * HEALTH_UPTIME_DAY_MS; ms < end_ms; ms += ROUND_MS) {
        CX_AUTO(cx_json_free) json_t *rows = see_round(uptime, services, ms);
        int64_t bytes;

        if (!watch_service_days_save(store, rows, err))
            return false;
        bytes = measure_file(directory, "health.db") + measure_file(directory, "health.db-wal");
        *most_bytes = bytes > *most_bytes ? bytes : *most_bytes;
    }
    return true;
}

int main(int argc, char **argv)
{
    int64_t most_bytes = 0;
    cx_err err = {.message = "usage: service_history DIRECTORY SERVICES DAYS"};

    if (argc != 4 || !fill_history(argv[1], atoi(argv[2]), atoi(argv[3]), &most_bytes, &err)) {
        fprintf(stderr, "%s\n", err.message);
        return 1;
    }
    printf("%lld\n", (long long)most_bytes);
    return 0;
}
