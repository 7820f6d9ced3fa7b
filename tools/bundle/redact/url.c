/* Finds the credentials in URLs (`https://name:password@host`) and in connection strings without `://`.
 * Only shape.c calls it; the rules for changes at the top of that file hold here too. */
#include <string.h>

#include "redact_private.h"

enum { NAME_SIZE = 32 }; /* how much of a scheme or a host name is read */

static bool is_scheme(uint8_t byte)
{
    return redact_is_name(byte) || byte == '+';
}

/* Credentials end with an @. Looking for it first is much faster than reading a URL byte by byte. */
static bool has_at_sign(cx_bytes text, size_t colon)
{
    size_t left = text.size - colon, size_max = strlen("://") + REDACT_URL_MAX;

    return memchr(text.data + colon, '@', left < size_max ? left : size_max) != NULL;
}

/* The size of what stands between :// and the last @ of the authority; 0: nothing. A password may
 * hold a slash. So if the authority has a colon but is not host:port, the URL's last @ counts. */
static size_t userinfo_size(cx_bytes text, size_t from)
{
    size_t url_size = redact_span(text, from, REDACT_URL_MAX, redact_is_of_url), authority = 0,
           at_sign = 0, colon = SIZE_MAX;

    while (authority < url_size && strchr("/?#", text.data[from + authority]) == NULL) {
        if (text.data[from + authority] == '@')
            at_sign = authority;
        if (text.data[from + authority] == ':' && colon == SIZE_MAX)
            colon = authority;
        authority++;
    }
    if (at_sign > 0 || colon == SIZE_MAX || authority == url_size)
        return at_sign;
    for (size_t i = colon + 1; i < authority; i++)
        if (text.data[from + i] < '0' || text.data[from + i] > '9')
            for (size_t end = url_size; end > authority; end--)
                if (text.data[from + end - 1] == '@')
                    return end - 1;
    return 0;
}

/* Whether the word introduces an address, as in `mailto:ada@example.com`. */
static bool is_address_prefix(cx_bytes text, size_t at, size_t size)
{
    static const char *const words[] = {"mailto", "sip",   "sips",  "xmpp", "acct", "email",
                                        "mail",   "user",  "users", "to",   "from", "cc",
                                        "bcc",    "login", "owner", "by",   "uid",  "author"};

    for (size_t i = 0; i < CX_COUNT(words); i++)
        if (strlen(words[i]) == size && redact_is_at(text, at, words[i], true))
            return true;
    return false;
}

static bool is_of_host(uint8_t byte)
{
    return redact_is_name(byte) && byte != '_';
}

/* db1:3306, but not sha256:3306… */
static bool is_host_with_port(cx_bytes text, size_t at)
{
    size_t host = redact_span(text, at, NAME_SIZE, is_of_host), port = at + host + 1;

    return host > 0 && redact_is_any(text, port - 1, ":") &&
           redact_span(text, port, 6, redact_is_digit) >= 2 &&
           redact_span(text, port, 6, redact_is_word) <= 5 &&
           redact_span(text, port, 6, redact_is_word) ==
               redact_span(text, port, 6, redact_is_digit);
}

/* name:password@host without a scheme, such as name:…@tcp(host) of Go's MySQL driver. `scheme` is the
 * size of the word before the colon. */
static bool find_in_connection_string(cx_bytes text, size_t at, size_t scheme, redact_hit *hit)
{
    size_t from = at + scheme, size = 0;
    /* jdbc:oracle:thin:name/…@host */
    bool oracle = redact_is_at(text, at, "thin:", false) || redact_is_at(text, at, "oci:", false);

    if (!redact_is_any(text, from, ":") || redact_is_any(text, from + 1, " /:"))
        return false;
    from++;
    while (size < REDACT_URL_MAX && from + size < text.size &&
           redact_is_of_url(text.data[from + size])) {
        if (oracle && size > 0 && text.data[from + size] == '@')
            return redact_set_hit(hit, from - at, size, CX_SECRET_URL_CREDENTIALS);
        if (text.data[from + size] == '@' && (redact_is_at(text, from + size, "@tcp(", false) ||
                                              redact_is_at(text, from + size, "@(", false) ||
                                              redact_is_at(text, from + size, "@unix(", false)))
            return redact_mark_size(text, from) != size &&
                   redact_set_hit(hit, from - at, size, CX_SECRET_URL_CREDENTIALS);
        if (text.data[from + size] == '@' && is_host_with_port(text, from + size + 1))
            return !is_address_prefix(text, at, scheme) &&
                   redact_set_hit(hit, from - at, size, CX_SECRET_URL_CREDENTIALS);
        /* `register => name:…@host.example` */
        if (text.data[from + size] == '@' && redact_is_made_up(text, from, size) &&
            memchr(text.data + from + size, '.',
                   1 + redact_span(text, from + size + 1, NAME_SIZE, is_of_host)) != NULL)
            return !is_address_prefix(text, at, scheme) &&
                   redact_set_hit(hit, from - at, size, CX_SECRET_URL_CREDENTIALS);
        size++;
    }
    return false;
}

bool redact_url(cx_bytes text, size_t at, redact_hit *hit)
{
    static const char *const remote_login[] = {"ssh", "git+ssh", "sftp"};
    size_t scheme = redact_span(text, at, NAME_SIZE, is_scheme), from = at + scheme + 3, size;

    if (scheme == 0 || !redact_is_any(text, at + scheme, ":") || !has_at_sign(text, at + scheme))
        return false;
    if (!redact_is_at(text, at + scheme, "://", false))
        return find_in_connection_string(text, at, scheme, hit);
    size = userinfo_size(text, from);
    if (size == 0 || redact_mark_size(text, from) == size)
        return false;
    for (size_t i = 0; i < CX_COUNT(remote_login); i++)
        if (scheme == strlen(remote_login[i]) && redact_is_at(text, at, remote_login[i], true) &&
            memchr(text.data + from, ':', size) == NULL)
            return false; /* git@host: a user's name alone is no secret */
    return redact_set_hit(hit, from - at, size, CX_SECRET_URL_CREDENTIALS);
}
