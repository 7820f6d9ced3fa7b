/* A directory in memory for a target whose subject reads files. It is removed when the run ends. */
#pragma once

#include <stdlib.h>

#include "base/io.h"

static char scratch[] = "/dev/shm/cx-fuzz-XXXXXX";

static void remove_scratch(void)
{
    cx_err ignored;

    (void)!cx_remove_tree(scratch, &ignored);
}

static void make_scratch(void)
{
    if (mkdtemp(scratch) == NULL || atexit(remove_scratch) != 0)
        abort();
}
