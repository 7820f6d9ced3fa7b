#include "repo/files/fault.h"

#include <string.h>

/* The list ends beyond its limit, which shows that it is not complete. */
static void add_paths(cx_faults *faults, const char *component, cx_bytes paths, size_t count)
{
    if ((component != NULL && strcmp(component, "files") != 0) ||
        faults->paths.size > CX_FAULT_PATHS_MAX || count == 0)
        return;
    cx_buffer_add(&faults->paths, paths.data, paths.size);
    faults->path_count += count;
}

void cx_faults_add_doubt(cx_faults *faults, const char *component, const char *name,
                         const cx_err *error)
{
    if (faults->total++ >= CX_FAULTS_MAX)
        return;
    faults->items = cx_realloc(faults->items, faults->count + 1, sizeof *faults->items);
    faults->items[faults->count++] = (cx_fault){component, cx_strdup(name), *error};
}

void cx_faults_add(cx_faults *faults, const char *component, const char *path, const cx_err *error)
{
    cx_faults_add_doubt(faults, component, path, error);
    add_paths(faults, component, (cx_bytes){(const uint8_t *)path, strlen(path) + 1}, 1);
}

void cx_faults_add_all(cx_faults *faults, const char *component, const cx_faults *added)
{
    for (size_t i = 0; i < added->count; i++)
        cx_faults_add_doubt(faults, component, added->items[i].path, &added->items[i].error);
    faults->total += added->total - added->count;
    add_paths(faults, component, cx_buffer_bytes(&added->paths), added->path_count);
}

void cx_faults_free(cx_faults *faults)
{
    for (size_t i = 0; i < faults->count; i++)
        cx_free(&faults->items[i].path);
    cx_free(&faults->items);
    cx_buffer_free(&faults->paths);
    *faults = (cx_faults){0};
}
