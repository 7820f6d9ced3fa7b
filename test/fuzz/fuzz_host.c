/* What the kernel, systemd and apt write about a host; users choose mount points and the names of units. */
#include <stddef.h>
#include <stdint.h>

#include "health/host/backlog.h"
#include "health/host/lasting.h"
#include "health/host/mounts.h"
#include "health/host/texts.h"
#include "health/host/unit_ends.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CX_AUTO(cx_free) char *text = cx_strndup(size > 0 ? (const char *)data : "", size);
    CX_AUTO(cx_free) char *unit = host_parse_system_unit(text);
    CX_AUTO(cx_json_free) json_t *patterns = json_pack("[s, s]", "security", "a*");
    CX_AUTO(backlog_free) backlog log = {0};
    host_kills kills = {0};

    json_decref(host_parse_mounts(text, text));
    json_decref(host_parse_raids(text));
    json_decref(host_parse_pressure(text));
    json_decref(host_parse_failed_units(text, NULL, true));
    json_decref(host_parse_unit_ends(text, 0));
    json_decref(lasting_parse_active(text));
    host_count_kills(&kills, text, 0);
    host_is_replaced_code(text);
    backlog_read_packages(&log, text);
    backlog_read_sources(&log, text, patterns);
    backlog_read_versions(&log, text, patterns, &(cx_list){0});
    backlog_read_simulation(&log, text);
    backlog_read_unphased(&log, text);
    json_decref(backlog_report(&log, NULL, 1));
    return 0;
}
