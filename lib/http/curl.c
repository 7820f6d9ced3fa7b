#include "http/curl.h"

#include <dlfcn.h>
#include <pthread.h>

/* A library is loaded for the whole process, so this state is global. It is written once. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static cx_curl_functions functions;
static bool is_loaded;

const cx_curl_functions *const cx_curl = &functions;

static bool find_functions(void *library)
{
    bool has_all = true;

#define FIND_FUNCTION(name)                         \
    functions.name = dlsym(library, "curl_" #name); \
    has_all = has_all && functions.name != NULL;
    CX_CURL_FUNCTIONS(FIND_FUNCTION)
#undef FIND_FUNCTION
    return has_all;
}

static bool load_library(cx_err *err)
{
    void *library = dlopen("libcurl.so.4", RTLD_NOW);

    if (library == NULL || !find_functions(library)) {
        cx_fail(err, CX_UNAVAILABLE, "libcurl can't be loaded: %s",
                library == NULL ? dlerror() : "it is too old");
        return cx_hint(err, "apt install libcurl4");
    }
    if (functions.global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        return cx_fail(err, CX_INTERNAL, "libcurl can't be initialised");
    return true;
}

bool cx_curl_load(cx_err *err)
{
    pthread_mutex_lock(&lock);
    if (!is_loaded)
        is_loaded = load_library(err);

    bool is_ready = is_loaded;

    pthread_mutex_unlock(&lock);
    return is_ready;
}
