#include "repo/read/fetch_plan.h"

#include "repo/fetch.h"

enum { HELD_BYTES_MAX = 96 * 1024 * 1024 };

void cx_fetch_plan(const cx_catalog *catalog, cx_fetch_step *steps, size_t count, cx_buffer *packs)
{
    CX_AUTO(cx_free) uint32_t *uses = cx_alloc(catalog->object_end, sizeof *uses);
    CX_AUTO(cx_free) bool *is_held = cx_alloc(catalog->object_end, sizeof *is_held);
    cx_fetch_step *last = NULL;
    size_t held_bytes = 0;

    for (size_t i = 0; i < count; i++)
        uses[steps[i].pack]++;
    for (cx_fetch_step *step = steps; step < steps + count; step++) {
        if (step->pack == 0)
            continue;
        if (last != NULL && last->pack != step->pack &&
            (uses[last->pack] == 0 || held_bytes > HELD_BYTES_MAX)) {
            last->is_dropped = true;
            is_held[last->pack] = false;
            held_bytes -= catalog->objects[last->pack].size;
        }
        if (!is_held[step->pack]) {
            step->is_fetched = is_held[step->pack] = true;
            held_bytes += catalog->objects[step->pack].size;
            cx_numbers_add(packs, step->pack);
        }
        uses[step->pack]--;
        last = step;
    }
}
