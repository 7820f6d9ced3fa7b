/* What the kernel and systemd write about a host; users choose mount points and the names of units. */
#include <stddef.h>
#include <stdint.h>

#include "health/host/mounts.h"
#include "health/host/texts.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CX_AUTO(cx_free) char *text = cx_strndup(size > 0 ? (const char *)data : "", size);
    host_kills kills = {0};

    json_decref(host_parse_mounts(text, text));
    json_decref(host_parse_raids(text));
    json_decref(host_parse_pressure(text));
    json_decref(host_parse_failed_units(text, NULL, true));
    host_count_kills(&kills, text, 0);
    return 0;
}
