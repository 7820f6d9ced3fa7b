/* Listing the folders of an SFTP server: part of dest.h. */
#include <string.h>
#include <sys/stat.h>

#include "repo/store/dest_sftp_private.h"

enum {
    FOLDER_DEPTH_MAX = 16,
    FIRST_READS = 4,         /* of a folder: 256 entries and the end take so many answers */
    SMALL_FOLDERS_MAX = 320, /* that are listed at once, if they are known to be small: */
    FEW_ENTRIES = 20000,     /* all that this process has met are no more */
    READS_MAX = 3 * SMALL_FOLDERS_MAX, /* in a batch */
    ENTRIES_MAX = 10 * 1000 * 1000,    /* of the folders that are open at once */
};

struct listing {
    cx_list folders;   /* prefixes: those that are read, then those that are still to be read */
    cx_map *known;     /* those of them that were known before */
    size_t done;       /* of folders */
    size_t group_size; /* of the folders behind those, which the step reads together */
    size_t group_max;
    cx_list keys;    /* what it has found */
    cx_buffer files; /* a cx_sftp_file for each key */
};

static void listing_free(struct listing *listing)
{
    cx_list_free(&listing->folders);
    cx_map_close(&listing->known);
    cx_list_free(&listing->keys);
    cx_buffer_free(&listing->files);
}

static void add_entries(struct listing *listing, const char *prefix, const cx_sftp_answer *answer)
{
    for (const cx_sftp_file *file = answer->files; file < answer->files + answer->file_count;
         file++) {
        CX_AUTO(cx_free) char *name = cx_strndup((const char *)file->name.data, file->name.size);

        if (name[0] == '.' && !cx_starts_with(name, TEMPORARY))
            continue;
        cx_list_take(&listing->keys, cx_format("%s%s", prefix, name));
        cx_buffer_add(&listing->files, file, sizeof *file);
    }
}

/* An answer has about 100 entries, so each folder is asked several times in a round trip. */
static bool read_folders(cx_sftp *sftp, const cx_sftp_batch *opened, struct listing *listing,
                         cx_err *err)
{
    char *const *prefixes = listing->folders.items + listing->done;
    const size_t size = listing->group_size;
    const size_t most = size > FOLDERS_MAX ? READS_MAX : BLOCKS_MAX;
    bool has_ended[SMALL_FOLDERS_MAX] = {0};

    for (size_t i = 0; i < size; i++) {
        has_ended[i] = opened->answers[i].status == CX_SFTP_NO_SUCH_FILE;
        if (!has_ended[i] &&
            !cx_sftp_expect(&opened->answers[i], CX_SFTP_HANDLE, "list", prefixes[i], err))
            return false;
    }
    for (size_t times = FIRST_READS, count = 0; count < ENTRIES_MAX;
         times += times < READS_MAX ? times : 0) {
        size_t asked[READS_MAX];
        BATCH(batch);

        for (size_t i = 0; i < times * size && batch.count < most; i++)
            if (!has_ended[asked[batch.count] = i % size])
                cx_sftp_ask(&batch, CX_SFTP_READDIR, "b", opened->answers[i % size].bytes);
        if (batch.count == 0)
            return true;
        if (!cx_sftp_exchange(sftp, &batch, err))
            return false;
        for (size_t i = 0; i < batch.count; i++) {
            const cx_sftp_answer *answer = &batch.answers[i];

            has_ended[asked[i]] |= answer->status == CX_SFTP_EOF;
            if (has_ended[asked[i]])
                continue;
            if (!cx_sftp_expect(answer, CX_SFTP_NAME, "list", prefixes[asked[i]], err))
                return false;
            has_ended[asked[i]] = answer->file_count == 0;
            count += answer->file_count;
            add_entries(listing, prefixes[asked[i]], answer);
        }
    }
    return cx_fail(err, CX_TOO_LARGE, "list %s: more than %d entries", prefixes[0], ENTRIES_MAX);
}

static cx_sftp_file *get_entry(const struct listing *listing, size_t at)
{
    return (cx_sftp_file *)(void *)listing->files.data + at;
}

/* Without a type in its mode, a folder is what can be listed. */
static bool find_type(cx_sftp *sftp, const char *path, cx_sftp_file *file, cx_err *err)
{
    BATCH(batch);
    const cx_sftp_answer *opened = cx_sftp_ask(&batch, CX_SFTP_OPENDIR, "s", path);

    if (!cx_sftp_exchange(sftp, &batch, err))
        return false;
    file->mode = opened->type == CX_SFTP_HANDLE ? S_IFDIR : S_IFREG;
    cx_sftp_release(sftp, opened);
    return opened->status != CX_SFTP_DENIED ||
           cx_sftp_expect(opened, CX_SFTP_HANDLE, "list", path, err);
}

/* Asks for what the server has left out of its entries. One that is gone meanwhile has no type afterwards. */
static bool complete_entries(const struct server *server, cx_sftp *sftp,
                             const struct listing *listing, cx_err *err)
{
    for (size_t at = 0; at < listing->keys.count;) {
        CX_AUTO(cx_list_free) cx_list paths = {0};
        cx_sftp_file *asked[BLOCKS_MAX];
        BATCH(batch);

        for (; at < listing->keys.count && batch.count < BLOCKS_MAX; at++) {
            const cx_sftp_file *file = asked[batch.count] = get_entry(listing, at);

            if (S_ISREG(file->mode) ? file->size >= 0 && file->modified_ms >= 0
                                    : (file->mode & S_IFMT) != 0)
                continue;
            cx_list_take(&paths, cx_sftp_make_path(server, listing->keys.items[at]));
            cx_sftp_ask(&batch, CX_SFTP_STAT, "s", paths.items[batch.count]);
        }
        if (!cx_sftp_exchange(sftp, &batch, err))
            return false;
        for (size_t i = 0; i < batch.count; i++) {
            asked[i]->mode = 0;
            if (batch.answers[i].status == CX_SFTP_NO_SUCH_FILE)
                continue;
            if (!cx_sftp_expect(&batch.answers[i], CX_SFTP_ATTRS, "stat", paths.items[i], err))
                return false;
            *asked[i] = batch.answers[i].files[0];
            if ((asked[i]->mode & S_IFMT) == 0 && !find_type(sftp, paths.items[i], asked[i], err))
                return false;
        }
    }
    return true;
}

static bool list_step(struct server *server, cx_sftp *sftp, void *arg, cx_err *err)
{
    struct listing *listing = arg;
    CX_AUTO(cx_free) char *root = cx_sftp_make_path(server, "");
    bool is_read;
    BATCH(batch);

    cx_list_free(&listing->keys);
    cx_buffer_clear(&listing->files);
    for (size_t i = 0; i < listing->group_size; i++) {
        CX_AUTO(cx_free)
        char *path = cx_sftp_make_path(server, listing->folders.items[listing->done + i]);

        cx_sftp_ask(&batch, CX_SFTP_OPENDIR, "s", path);
    }

    const cx_sftp_answer *about_root = cx_sftp_ask(&batch, CX_SFTP_STAT, "s", root);

    is_read = cx_sftp_exchange(sftp, &batch, err) && read_folders(sftp, &batch, listing, err) &&
              (batch.answers[0].type == CX_SFTP_HANDLE ||
               cx_sftp_expect(about_root, CX_SFTP_ATTRS, "stat", root, err));
    for (size_t i = 0; i < batch.count; i++)
        cx_sftp_release(sftp, &batch.answers[i]);
    /* A server may allow only a few open handles. */
    if (!is_read && err->code == CX_IO && listing->group_size > 1) {
        listing->group_size = listing->group_max = listing->group_size / 2;
        return list_step(server, sftp, listing, err);
    }
    return is_read && complete_entries(server, sftp, listing, err);
}

typedef enum wanted { OBJECTS, FOLDERS, LEFTOVERS } wanted;

/* A folder that is known need not wait for the listing of its parent. */
static void add_known_folders(struct server *server, const char *prefix, struct listing *listing)
{
    cx_sftp_add_known_folders(server, prefix, &listing->folders);
    for (size_t i = 0; i < listing->folders.count; i++)
        cx_map_put(listing->known, listing->folders.items[i], listing);
    if (server->met_entries < FEW_ENTRIES)
        listing->group_max = SMALL_FOLDERS_MAX;
}

static void add_found_folder(struct server *server, const char *key, wanted what,
                             struct listing *listing)
{
    CX_AUTO(cx_free) char *prefix = cx_format("%s/", key);
    size_t depth = 0;

    for (const char *at = prefix; *at != '\0'; at++)
        depth += *at == '/';
    if (depth >= FOLDER_DEPTH_MAX || cx_map_get(listing->known, prefix) != NULL ||
        (what == LEFTOVERS && cx_sftp_is_clean(server, prefix)))
        return;
    cx_sftp_remember_folders(server, prefix);
    cx_list_take(&listing->folders, CX_TAKE(prefix));
}

static bool walk_folders(struct server *server, const char *prefix, wanted what,
                         cx_object_each *each, void *arg, cx_err *err)
{
    CX_AUTO(listing_free)
    struct listing listing = {.known = cx_map_open(), .group_max = FOLDERS_MAX};
    bool has_leftovers = false;

    cx_list_add(&listing.folders, prefix);
    if (what == OBJECTS)
        add_known_folders(server, prefix, &listing);
    for (; listing.done < listing.folders.count; listing.done += listing.group_size) {
        size_t left = listing.folders.count - listing.done;

        listing.group_size = left < listing.group_max ? left : listing.group_max;
        if (!cx_sftp_run_step(server, list_step, &listing, err))
            return false;
        server->met_entries += listing.keys.count;
        if (listing.group_max > FOLDERS_MAX) /* nothing is known of the further folders */
            listing.group_max = FOLDERS_MAX;
        for (size_t i = 0; i < listing.keys.count; i++) {
            const cx_sftp_file *file = get_entry(&listing, i);
            const char *key = listing.keys.items[i], *slash = strrchr(key, '/');
            const char *name = slash != NULL ? slash + 1 : key;
            const bool is_wanted = (what == FOLDERS ? S_ISDIR(file->mode) : S_ISREG(file->mode)) &&
                                   (what == LEFTOVERS) == (name[0] == '.');
            cx_object object = {.key = name};

            if (is_wanted &&
                ((what != FOLDERS && !cx_sftp_describe_object(key, file, &object, err)) ||
                 !each(&object, arg, err)))
                return false;
            if (name[0] == '.')
                has_leftovers = true;
            else if (S_ISDIR(file->mode) && what != FOLDERS)
                add_found_folder(server, key, what, &listing);
        }
    }
    if (what == OBJECTS && !has_leftovers)
        cx_sftp_note_clean(server, prefix);
    return true;
}

bool cx_sftp_list_objects(void *self, const char *prefix, cx_object_each *each, void *arg,
                          cx_err *err)
{
    return walk_folders(self, prefix, OBJECTS, each, arg, err);
}

static bool add_name(const cx_object *folder, void *names, cx_err *err)
{
    (void)err;
    cx_list_add(names, folder->key);
    return true;
}

bool cx_sftp_list_folders(void *self, const char *prefix, cx_list *names, cx_err *err)
{
    return walk_folders(self, prefix, FOLDERS, add_name, names, err);
}

struct sweeping {
    void *self;
    int64_t before_ms;
};

static bool remove_leftover(const cx_object *object, void *arg, cx_err *err)
{
    const struct sweeping *sweeping = arg;

    return object->arrived_ms >= sweeping->before_ms ||
           cx_sftp_remove_object(sweeping->self, object->key, err) || err->code == CX_PERMISSION;
}

bool cx_sftp_sweep_leftovers(void *self, const char *prefix, int64_t before_ms, cx_err *err)
{
    return walk_folders(self, prefix, LEFTOVERS, remove_leftover,
                        &(struct sweeping){self, before_ms}, err);
}
