/* The words of bwrap(1), which makes the namespaces. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/io.h"
#include "starter.h"

enum { LINK_MAX = 4096 };

static void add_words(cx_list *words, const char *const *more)
{
    for (; *more != NULL; more++)
        cx_list_add(words, *more);
}

#define ADD(...) add_words(words, (const char *const[]){__VA_ARGS__, NULL})

static void add_link(const char *path, cx_list *words)
{
    char target[LINK_MAX];
    ssize_t size = readlink(path, target, sizeof target - 1);

    if (size <= 0)
        return;
    target[size] = '\0';
    ADD("--symlink", target, path);
}

static bool is_folder(const char *path)
{
    struct stat about;

    return stat(path, &about) == 0 && S_ISDIR(about.st_mode);
}

/* Else bwrap makes the folders above what is not everybody's such that the agent's user can't pass them. */
static void add_parents(const char *path, cx_list *words)
{
    for (const char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        CX_AUTO(cx_free) char *parent = cx_strndup(path, (size_t)(slash - path));

        ADD("--perms", "0755", "--dir", parent);
    }
}

/* A service has the state folders elsewhere: see share.c. */
static void add_writable(const char *path, const agent_order *order, cx_list *words)
{
    const char *shared = getenv("CX_STATE_FOLDERS");
    CX_AUTO(cx_free) char *shared_path = NULL;

    if (shared != NULL && strcmp(path, order->folder) == 0)
        shared_path = cx_path_join(shared, strrchr(path, '/') + 1);
    ADD("--bind", shared_path != NULL && cx_exists(shared_path) ? shared_path : path, path);
}

void sandbox_words(const agent_view *view, const agent_order *order, cx_list *words)
{
    CX_AUTO(cx_free) char *tmp_size = cx_format("%lld", (long long)order->tmp_bytes);

    ADD("bwrap", "--die-with-parent", "--unshare-pid", "--unshare-ipc", "--cap-drop", "ALL");
    for (size_t i = 0; i < view->count; i++) {
        const char *path = view->items[i].path;

        if (view->items[i].is_own)
            add_parents(path, words);
        switch (view->items[i].kind) {
        case VIEW_READ: ADD("--ro-bind", path, path); break;
        case VIEW_WRITE: add_writable(path, order, words); break;
        case VIEW_LINK: add_link(path, words); break;
        case VIEW_TMP: ADD("--perms", "1777", "--size", tmp_size, "--tmpfs", path); break;
        case VIEW_HIDE:
            if (is_folder(path))
                ADD("--perms", "0755", "--tmpfs", path);
            else
                ADD("--ro-bind", "/dev/null", path);
            break;
        case VIEW_PROC: ADD("--proc", path); break;
        case VIEW_DEV: ADD("--dev", path); break;
        }
    }
    /* Only now: folders for what is mounted within them had to be made. */
    for (size_t i = 0; i < view->count; i++)
        if (view->items[i].kind == VIEW_DEV ||
            (view->items[i].kind == VIEW_HIDE && is_folder(view->items[i].path)))
            ADD("--remount-ro", view->items[i].path);
    ADD("--remount-ro", "/");
}
