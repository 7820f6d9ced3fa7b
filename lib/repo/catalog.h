/* The catalog of a repository of format 2: its packs and indexes, the state of each, and where the pieces are.
 *
 * It knows as much as it was told to load. It belongs to one thread; repo/fetch.h reads objects in others. */
#pragma once

#include "repo/format/pack_index.h"
#include "repo/repo.h"

typedef enum cx_note {
    CX_NOTE_NONE,
    CX_NOTE_STALE, /* the object was stored again since */
    CX_NOTE_VALID,
} cx_note;

/* An object under one of its keys: the usual one, or that of its spare. */
typedef struct cx_copy {
    int64_t arrived_ms; /* by the last listing; 0: it was not there */
    uint32_t listed_bytes;
    uint8_t note; /* of cx_note */
    bool is_bad;  /* by a note, or as it was read */
} cx_copy;

/* A pack or an index. There is one for each MiB that is stored, so its size matters. */
typedef struct cx_packed {
    uint8_t name[CX_PACK_NAME_SIZE];
    cx_copy copies[2];
    uint32_t stored_bytes; /* that it must have; 0: not known */
    uint32_t size;         /* of a pack's pieces */
    uint32_t index;        /* the number of a pack's index; 0: not known */
    uint32_t first;        /* the place of a pack's first piece in its index */
    uint32_t piece_count;
    uint32_t tally; /* the caller's */
    bool is_index, has_spare;
    bool is_loaded;  /* an index whose packs and pieces are in the catalog */
    bool is_checked; /* every copy was read */
    bool is_marked;  /* by prune: see repo/marks.h */
    bool is_chosen;  /* the caller's */
    bool is_seen;    /* of cx_catalog_needs */
} cx_packed;

typedef struct cx_piece {
    cx_piece_id id;
    uint32_t pack;
    /* The object whose `index` and `first` count: the pack, or an unnamed one for each further index that has the pack. Copies
     * between destinations that share packs bring such indexes. */
    uint32_t line;
    uint16_t number; /* in the pack */
    uint16_t uses;   /* a bit for each component of the backup at hand */
} cx_piece;

typedef struct cx_slots {
    uint32_t *items;
    size_t size, count;
} cx_slots;

struct cx_catalog {
    cx_repo *repo;
    /* Both are known by their numbers, from 1; they move when one is added. */
    cx_packed *objects;
    cx_piece *pieces;
    uint32_t object_end, piece_end;
    cx_slots by_name, by_id;
    uint64_t salt;
    bool is_listed;
    bool has_all_signed; /* the indexes that this key has signed are loaded */
    uint8_t signer[32];
    void *doubts; /* of repo/doubts.h */
    bool has_listed_doubts;
    cx_catalog *listings; /* of repo/read/excerpt.h; NULL: none */
    cx_buffer kept;       /* of cx_fetched *: the packs that a search has read so far */
    char *cache; /* how the paths of this host's copies of the indexes begin; NULL: it has none */
};

/* That of the repository, which owns it. */
cx_catalog *cx_repo_catalog(cx_repo *repo);
/* Opens a further, empty one. */
cx_catalog *cx_catalog_open(cx_repo *repo);
void cx_catalog_close(cx_catalog **owner);

/* The number of the object of this name; 0: none. cx_catalog_add makes one then. */
uint32_t cx_catalog_find(const cx_catalog *catalog, const uint8_t name[CX_PACK_NAME_SIZE]);
uint32_t cx_catalog_add(cx_catalog *catalog, const uint8_t name[CX_PACK_NAME_SIZE]);
/* For a writer: a pack that gets its name later. */
uint32_t cx_catalog_add_unnamed(cx_catalog *catalog);
void cx_catalog_set_name(cx_catalog *catalog, uint32_t number,
                         const uint8_t name[CX_PACK_NAME_SIZE]);
/* Adds a piece at the end of a pack. */
cx_piece *cx_catalog_add_piece(cx_catalog *catalog, const cx_piece_id *id, uint32_t pack);
/* The number of the index that has this place; 0: none yet. */
uint32_t cx_catalog_index_of(const cx_catalog *catalog, const cx_piece *place);
/* Each place of a piece in turn, then NULL; *cursor begins with 0. */
cx_piece *cx_catalog_next_place(const cx_catalog *catalog, const cx_piece_id *id, size_t *cursor);

size_t cx_packed_copies(const cx_packed *object);
/* The key of a copy; caller owns. */
char *cx_packed_key(const cx_repo *repo, const cx_packed *object, size_t copy);
/* Stores the copies whose is_stored is false, and sets that. They are durable after a flush. From any thread. */
CX_MUST_CHECK bool cx_packed_put(const cx_repo *repo, const cx_packed *object, cx_bytes stored,
                                 bool is_stored[2], cx_err *err);
/* Whether nothing speaks against this copy; and how many such copies the object has. */
bool cx_catalog_has_copy(const cx_catalog *catalog, uint32_t number, size_t copy);
size_t cx_catalog_count_good(const cx_catalog *catalog, uint32_t number);
/* Why a copy is not good; always returns false. */
bool cx_catalog_fail(const cx_catalog *catalog, uint32_t number, cx_err *err);

/* Lists the objects and the notes of damage; again, if it was done before. */
CX_MUST_CHECK bool cx_catalog_list(cx_catalog *catalog, cx_err *err);
/* Stores a note for each copy that was found damaged. With `clears` it removes those that are wrong. It does what the storage
 * allows. */
void cx_catalog_write_notes(cx_catalog *catalog, bool clears);
/* Removes the notes of an object. */
CX_MUST_CHECK bool cx_catalog_remove_notes(cx_catalog *catalog, uint32_t number, cx_err *err);
/* Stores every copy that is not good. They are durable after cx_dest_flush. Adds their bytes to *stored_bytes. */
CX_MUST_CHECK bool cx_catalog_put(cx_catalog *catalog, uint32_t number, cx_bytes stored,
                                  int64_t *stored_bytes, cx_err *err);
