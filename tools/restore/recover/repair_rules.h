/* Which changes on the new host of a move can be repairs, by their paths. Pure: repairs.c gathers the facts. */
#pragma once

#include <stdbool.h>

typedef enum restore_role {
    RESTORE_ROLE_PROGRAM,   /* a setting or a program: a change stays, and so does a removal */
    RESTORE_ROLE_GENERATED, /* the same, but packages write it, so a change is not listed */
    RESTORE_ROLE_DATA,      /* a change stays, and a removed file comes back */
    RESTORE_ROLE_STATE,     /* it always comes from the old host */
    RESTORE_ROLE_CACHE,     /* the same, but it is worth nothing without what is around it */
    RESTORE_ROLE_STORE,     /* the same as a state, and what only the new host has there must go */
} restore_role;

typedef struct restore_role_facts {
    const char *path; /* without its first slash */
    bool is_executable;
    bool is_in_environment; /* a virtual one of Python */
    bool is_in_database;    /* below the directory of a database server */
    bool is_of_package;     /* below a package's directory in /var/lib */
} restore_role_facts;

restore_role restore_decide_role(const restore_role_facts *facts);
