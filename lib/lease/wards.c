#include "lease/wards.h"

#include <stdlib.h>
#include <string.h>

#include "base/map.h"

struct cx_wards {
    cx_map *by_mark;
};

static void free_ward(cx_ward *ward)
{
    if (ward == NULL)
        return;
    cx_free(&ward->mark);
    cx_free(&ward);
}

static bool change_ward(cx_wards *wards, const json_t *change, cx_err *err)
{
    const char *mark = cx_json_text_or_empty(change, "mark");
    const json_t *until = json_object_get(change, "until_ms");
    const json_t *group = json_object_get(change, "group");
    cx_ward *ward;

    if (mark[0] == '\0')
        return cx_fail(err, CX_PROTOCOL, "a ward without a mark");
    if (json_is_true(json_object_get(change, "forget"))) {
        free_ward(cx_map_remove(wards->by_mark, mark));
        return true;
    }
    ward = cx_map_get(wards->by_mark, mark);
    if (ward == NULL) {
        if (!json_is_integer(until)) /* it was forgotten meanwhile */
            return true;
        ward = cx_alloc(1, sizeof *ward);
        ward->mark = cx_strdup(mark);
        cx_map_put(wards->by_mark, mark, ward);
    }
    if (json_is_integer(until))
        ward->until_ms = json_integer_value(until);
    if (json_integer_value(group) > 1) {
        ward->group = (pid_t)json_integer_value(group);
        ward->started_ticks = (uint64_t)cx_json_int_or_zero(change, "started_ticks");
    }
    if (json_is_true(json_object_get(change, "below_holder")))
        ward->below_holder = true;
    return true;
}

/* ---- the processes of the host */

static int compare_pids(const void *a, const void *b)
{
    const cx_process *first = a, *second = b;

    return (first->pid > second->pid) - (first->pid < second->pid);
}

static cx_process *find_process(cx_process *processes, size_t count, pid_t pid)
{
    cx_process key = {.pid = pid};

    return count == 0 ? NULL : bsearch(&key, processes, count, sizeof *processes, compare_pids);
}

/* If the leader of a group is gone, its number may belong to another group by now. */
static void assign_groups(const cx_wards *wards, cx_process *processes, size_t count, pid_t holder)
{
    size_t cursor = 0;
    void *value = NULL;

    while (cx_map_next(wards->by_mark, &cursor, NULL, &value)) {
        cx_ward *ward = value;
        cx_process *leader = ward->group == 0 ? NULL : find_process(processes, count, ward->group);

        if (leader != NULL && leader->started_ticks == ward->started_ticks)
            leader->ward = ward;
    }
    for (size_t i = 0; i < count; i++) {
        const cx_process *leader = find_process(processes, count, processes[i].group);

        if (leader != NULL && leader->ward != NULL && leader->ward->group == leader->pid &&
            processes[i].pid != holder)
            processes[i].ward = leader->ward;
    }
}

static cx_ward *find_below_holder(const cx_wards *wards)
{
    size_t cursor = 0;
    void *value = NULL;

    while (cx_map_next(wards->by_mark, &cursor, NULL, &value))
        if (((cx_ward *)value)->below_holder)
            return value;
    return NULL;
}

/* Each pass finds the children of the processes that the previous pass found. */
static void assign_children(const cx_wards *wards, cx_process *processes, size_t count,
                            pid_t holder)
{
    cx_ward *below_holder = holder == 0 ? NULL : find_below_holder(wards);

    for (bool found = true; found;) {
        found = false;
        for (size_t i = 0; i < count; i++) {
            const cx_process *parent;

            if (processes[i].ward != NULL || processes[i].pid == holder)
                continue;
            parent = find_process(processes, count, processes[i].parent);
            if (processes[i].parent == holder)
                processes[i].ward = below_holder;
            else if (parent != NULL)
                processes[i].ward = parent->ward;
            found |= processes[i].ward != NULL;
        }
    }
}

/* ---- public */

cx_wards *cx_wards_open(void)
{
    cx_wards *wards = cx_alloc(1, sizeof *wards);

    wards->by_mark = cx_map_open();
    return wards;
}

void cx_wards_close(cx_wards **owner)
{
    cx_wards *wards = CX_TAKE(*owner);
    size_t cursor = 0;
    void *value = NULL;

    if (wards == NULL)
        return;
    while (cx_map_next(wards->by_mark, &cursor, NULL, &value))
        free_ward(value);
    cx_map_close(&wards->by_mark);
    cx_free(&wards);
}

bool cx_wards_change(cx_wards *wards, const json_t *changes, cx_err *err)
{
    const json_t *change;
    size_t i;

    if (!json_is_array(changes))
        return cx_fail(err, CX_PROTOCOL, "not a list of wards");
    json_array_foreach (changes, i, change)
        if (!change_ward(wards, change, err))
            return false;
    return true;
}

size_t cx_wards_count(const cx_wards *wards)
{
    return cx_map_count(wards->by_mark);
}

int64_t cx_wards_next_ms(const cx_wards *wards)
{
    int64_t next_ms = INT64_MAX;
    size_t cursor = 0;
    void *value = NULL;

    while (cx_map_next(wards->by_mark, &cursor, NULL, &value))
        if (((const cx_ward *)value)->until_ms < next_ms)
            next_ms = ((const cx_ward *)value)->until_ms;
    return next_ms;
}

cx_ward *cx_wards_find(const cx_wards *wards, cx_bytes environment)
{
    static const char name[] = CX_WARD_MARK "=";
    const char *at = (const char *)environment.data;
    const char *end;

    if (environment.size == 0)
        return NULL;
    end = at + environment.size;
    while (at < end) {
        size_t size = strnlen(at, (size_t)(end - at));

        if (at + size < end && strncmp(at, name, sizeof name - 1) == 0)
            return cx_map_get(wards->by_mark, at + sizeof name - 1);
        at += size + 1;
    }
    return NULL;
}

void cx_wards_assign(const cx_wards *wards, cx_process *processes, size_t count, pid_t holder)
{
    /* Every process whose parent has ended becomes a child of process 1. */
    if (holder == 1)
        holder = 0;
    if (count > 1)
        qsort(processes, count, sizeof *processes, compare_pids);
    for (size_t i = 0; i < count; i++)
        if (processes[i].pid == holder)
            processes[i].ward = NULL;
    assign_groups(wards, processes, count, holder);
    assign_children(wards, processes, count, holder);
}

void cx_wards_forget_over(cx_wards *wards, int64_t now_ms)
{
    CX_AUTO(cx_free) cx_ward **over = cx_alloc(cx_wards_count(wards) + 1, sizeof *over);
    size_t count = 0, cursor = 0;
    void *value = NULL;

    while (cx_map_next(wards->by_mark, &cursor, NULL, &value))
        if (((const cx_ward *)value)->until_ms <= now_ms)
            over[count++] = value;
    for (size_t i = 0; i < count; i++) {
        cx_map_remove(wards->by_mark, over[i]->mark);
        free_ward(over[i]);
    }
}
