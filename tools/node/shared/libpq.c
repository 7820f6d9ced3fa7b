#include "libpq.h"

#include <dlfcn.h>

/* A library is loaded for the whole process, so this state is global. */
static libpq_functions functions;

const libpq_functions *const libpq = &functions;

static bool find_functions(void *library)
{
    bool has_all = true;

#define FIND_FUNCTION(name)                      \
    functions.name = dlsym(library, "PQ" #name); \
    has_all = has_all && functions.name != NULL;
    LIBPQ_FUNCTIONS(FIND_FUNCTION)
#undef FIND_FUNCTION
    return has_all;
}

bool libpq_load(cx_err *err)
{
    void *library = dlopen("libpq.so.5", RTLD_NOW);

    if (library != NULL && find_functions(library))
        return true;
    cx_fail(err, CX_CONFIG, "store: libpq can't be loaded: %s",
            library == NULL ? dlerror() : "it is too old");
    return cx_hint(err, "apt install libpq5");
}
