#include "lease/family.h"

#include <dirent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/pidfd.h>
#include <unistd.h>

#include "base/io.h"

enum { PROCESSES_MAX = 100000 };

struct child {
    pid_t pid, parent;
};

struct family {
    struct child *items;
    size_t count;
};

static void cx_family_free(struct family *family)
{
    cx_free(&family->items);
}

static void add_child(struct family *family, pid_t pid, pid_t parent)
{
    family->items = cx_realloc(family->items, family->count + 1, sizeof *family->items);
    family->items[family->count++] = (struct child){pid, parent};
}

/* The kernel lists the children of each thread separately. */
static void add_children(pid_t pid, pid_t except, struct family *family)
{
    char path[64];
    DIR *tasks;
    const struct dirent *task;

    snprintf(path, sizeof path, "/proc/%ld/task", (long)pid);
    tasks = opendir(path);
    while (tasks != NULL && (task = readdir(tasks)) != NULL) {
        char name[96];
        long child;
        FILE *file;

        if (task->d_name[0] == '.')
            continue;
        snprintf(name, sizeof name, "%s/%.16s/children", path, task->d_name);
        file = fopen(name, "re");
        while (file != NULL && family->count < PROCESSES_MAX && fscanf(file, "%ld", &child) == 1)
            if (child != except)
                add_child(family, (pid_t)child, pid);
        if (file != NULL)
            fclose(file);
    }
    if (tasks != NULL)
        closedir(tasks);
}

/* Breadth first: the list grows while the loop reads it. */
static void add_descendants(pid_t pid, pid_t except, struct family *family)
{
    add_children(pid, except, family);
    for (size_t i = 0; i < family->count; i++)
        add_children(family->items[i].pid, except, family);
}

/* 0: there is no such process. */
static pid_t parent_of(pid_t pid)
{
    char path[64], text[512];
    const char *rest;
    int parent = 0;
    FILE *file;

    snprintf(path, sizeof path, "/proc/%ld/stat", (long)pid);
    file = fopen(path, "re");
    if (file == NULL)
        return 0;
    text[fread(text, 1, sizeof text - 1, file)] = '\0';
    fclose(file);
    rest = strrchr(text, ')'); /* the name in parentheses may hold anything */
    return rest != NULL && sscanf(rest + 1, " %*c %d", &parent) == 1 ? (pid_t)parent : 0;
}

/* The process id may belong to another process by now. The pidfd names one process only. That
 * process is ours if, after the pidfd was opened, its parent is the one that was seen, or
 * `ancestor`, which becomes the parent of orphans. */
static void signal_child(const struct child *child, pid_t ancestor, int signal_number)
{
    CX_AUTO(cx_fd_close) int fd = pidfd_open(child->pid, 0);
    pid_t parent = fd < 0 ? 0 : parent_of(child->pid);

    if (parent != 0 && (parent == child->parent || parent == ancestor))
        pidfd_send_signal(fd, signal_number, NULL, 0);
}

void cx_family_signal(pid_t pid, pid_t except, int signal_number)
{
    CX_AUTO(cx_family_free) struct family family = {0};

    add_descendants(pid, except, &family);
    for (size_t i = 0; i < family.count; i++)
        signal_child(&family.items[i], pid, signal_number);
}

bool cx_family_has_children(pid_t pid, pid_t except)
{
    CX_AUTO(cx_family_free) struct family family = {0};

    add_children(pid, except, &family);
    return family.count > 0;
}

char *cx_family_name_daemons(pid_t except)
{
    enum { NAMED_MAX = 5, NAME_SIZE = 32 };
    CX_AUTO(cx_family_free) struct family family = {0};
    CX_AUTO(cx_buffer_free) cx_buffer names = {0};

    add_descendants(getpid(), except, &family);
    for (size_t i = 0; i < family.count; i++)
        if (getsid(family.items[i].pid) == getsid(0))
            return NULL;
    for (size_t i = 0; i < family.count && i < NAMED_MAX; i++) {
        CX_AUTO(cx_free) char *path = cx_format("/proc/%ld/comm", (long)family.items[i].pid);
        CX_AUTO(cx_buffer_free) cx_buffer name = {0};

        cx_read_plain_file(path, NAME_SIZE, &name);
        if (name.size > 1)
            cx_buffer_addf(&names, "%s%.*s", names.size > 0 ? ", " : "", (int)name.size - 1,
                           (const char *)name.data);
    }
    return names.size > 0 ? cx_buffer_take_text(&names) : NULL;
}

bool cx_family_is_ancestor(pid_t pid)
{
    for (pid_t each = getppid(); each > 0; each = parent_of(each))
        if (each == pid)
            return true;
    return false;
}
