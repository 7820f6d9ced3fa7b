/* libcurl, loaded when it is first needed.
 *
 * libcurl brings thirty other libraries. Loading them takes longer than a whole request to a node,
 * and most commands ask only nodes. So no program links it; the package depends on it by name. */
#pragma once

#include <curl/curl.h>

#include "base/err.h"

/* The functions that we use, without their prefix "curl_". */
#define CX_CURL_FUNCTIONS(X) \
    X(easy_cleanup)          \
    X(easy_getinfo)          \
    X(easy_init)             \
    X(easy_perform)          \
    X(easy_setopt)           \
    X(easy_strerror)         \
    X(free)                  \
    X(getdate)               \
    X(global_init)           \
    X(multi_add_handle)      \
    X(multi_assign)          \
    X(multi_cleanup)         \
    X(multi_info_read)       \
    X(multi_init)            \
    X(multi_remove_handle)   \
    X(multi_setopt)          \
    X(multi_socket_action)   \
    X(slist_append)          \
    X(slist_free_all)        \
    X(url)                   \
    X(url_cleanup)           \
    X(url_get)               \
    X(url_set)

typedef struct cx_curl_functions {
#define CX_CURL_FIELD(name) __typeof__(curl_##name) *name;
    CX_CURL_FUNCTIONS(CX_CURL_FIELD)
#undef CX_CURL_FIELD
} cx_curl_functions;

/* May be used after cx_curl_load has succeeded once: `cx_curl->easy_init()`. */
extern const cx_curl_functions *const cx_curl;

/* Loads and initialises the library, unless that is done. It stays until the process ends. Any
 * thread may call this. UNAVAILABLE: it is not installed. */
CX_MUST_CHECK bool cx_curl_load(cx_err *err);
