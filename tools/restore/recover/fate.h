/* What happens to a path when a lost host comes back on a new machine. Pure: recovery.c gathers the facts. */
#pragma once

#include <stdbool.h>

typedef enum restore_fate {
    RESTORE_FATE_NONE,    /* what the new host has there stays, and nothing is fetched */
    RESTORE_FATE_BACK,    /* the old one takes its place */
    RESTORE_FATE_RIGHTS,  /* the new one stays, and gets the old one's owner and mode */
    RESTORE_FATE_ASIDE,   /* the old one goes into the directory of old files */
    RESTORE_FATE_UNFIT,   /* the same, and a person must know */
    RESTORE_FATE_TRIED,   /* the same, until a trial has shown that it locks nobody out */
    RESTORE_FATE_LOCKED,  /* the same, because not even root can change what is here */
    RESTORE_FATE_REMOVED, /* the new one goes, since the old host did without it */
} restore_fate;

typedef enum restore_kind {
    RESTORE_KIND_NONE,
    RESTORE_KIND_FILE,
    RESTORE_KIND_FOLDER,
    RESTORE_KIND_LINK,
} restore_kind;

typedef struct restore_facts {
    const char *path;         /* without its first slash */
    restore_kind saved, here; /* in the backup, and on the new host */

    bool is_untouched;     /* it is on a disk that is not this restore's */
    bool is_set_aside;     /* the caller deals with it, or wants nothing in its place */
    bool is_in_shared;     /* it is saved with a directory that the system uses, too */
    bool is_other_release; /* of Debian */

    bool was_packaged, was_changed; /* a package of the old host had it; with other content */
    bool is_packaged;               /* one of the new host has it, */
    bool is_same_in_package;        /* with the same content as the old host's package */
    bool is_mounted;                /* here, by itself */
    bool is_locked;                 /* chattr protects it here, or a directory above it */
    bool is_placed;                 /* an earlier run of a move has brought the file that is here */
    bool is_installed;              /* it appeared while the recovery installed packages */
    bool leads_nowhere;             /* the saved link leads to a package's file that is not here */

    /* Of what only the new host has: */
    bool is_left_out;    /* the backup would not have had it */
    bool leads_to_known; /* the link here leads to something that the old host had */
} restore_facts;

restore_fate restore_decide_fate(const restore_facts *facts);
/* Whether every host uses this directory, so that a recovery must merge into it. */
bool restore_is_shared(const char *path);
/* Whether the path is about this machine itself, or is kept by a program of the system. */
bool restore_is_of_machine(const char *path);
/* Whether the machine, cx or a program of the system writes this path by itself. */
bool restore_is_of_system(const char *path);
