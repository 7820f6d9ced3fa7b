#include "line.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/time.h"

enum { WORD_SIZE = 80 };

/* ---- fields */

static cx_bytes skip_bytes(cx_bytes text, size_t count)
{
    count = count < text.size ? count : text.size;
    return (cx_bytes){text.data + count, text.size - count};
}

static bool is_among(uint8_t byte, const char *set)
{
    return byte != '\0' && strchr(set, byte) != NULL;
}

static cx_bytes cut_at(cx_bytes text, const char *ends)
{
    size_t size = 0;

    while (size < text.size && !is_among(text.data[size], ends))
        size++;
    return (cx_bytes){text.data, size};
}

static bool begins_with(cx_bytes text, const char *prefix)
{
    return text.size >= strlen(prefix) && memcmp(text.data, prefix, strlen(prefix)) == 0;
}

/* Returns `word`, which is "" if the text is too long for it. */
static char *copy_word(cx_bytes text, char word[WORD_SIZE])
{
    size_t size = text.size < WORD_SIZE ? text.size : 0;

    if (size > 0)
        memcpy(word, text.data, size);
    word[size] = '\0';
    return word;
}

/* Takes the next field off `rest`: a text in quotes, or a word. False: there is none. */
static bool take_field(cx_bytes *rest, const char *separators, cx_bytes *field, bool *is_quoted)
{
    size_t size = 0;

    while (rest->size > 0 && rest->data[0] != '"' && is_among(rest->data[0], separators))
        *rest = skip_bytes(*rest, 1);
    if (rest->size == 0)
        return false;
    *is_quoted = rest->data[0] == '"';
    if (!*is_quoted) {
        *field = cut_at(*rest, separators);
        *rest = skip_bytes(*rest, field->size);
        return true;
    }
    *rest = skip_bytes(*rest, 1);
    while (size < rest->size && rest->data[size] != '"')
        size += rest->data[size] == '\\' && size + 1 < rest->size ? 2 : 1;
    *field = (cx_bytes){rest->data, size};
    *rest = skip_bytes(*rest, size + 1);
    return true;
}

/* ---- values */

/* Returns 0 if the field is no status. */
static int read_status(cx_bytes field)
{
    char word[WORD_SIZE];

    if (field.size != 3 || strspn(copy_word(field, word), "0123456789") != 3)
        return 0;
    return (int)strtol(word, NULL, 10);
}

/* Reads 05/Jan/2027:03:25:18 +0100, RFC 3339, or seconds since 1970; 0: none of them. */
static int64_t read_time(cx_bytes field)
{
    static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    char word[WORD_SIZE], text[WORD_SIZE];
    const char *month;
    int64_t wall_ms;

    field = cut_at(skip_bytes(field, begins_with(field, "[")), "]");
    if (strspn(copy_word(field, word), "0123456789") == 10)
        return strtoll(word, NULL, 10) * 1000;
    if (strlen(word) == 26 && word[2] == '/' &&
        (month = memmem(months, sizeof months - 1, word + 3, 3)) != NULL)
        snprintf(text, sizeof text, "%.4s-%02d-%.2sT%.8s%.3s:%.2s", word + 7,
                 (int)(month - months) / 3 + 1, word, word + 12, word + 21, word + 24);
    else if (strlen(word) == 24 && is_among((uint8_t)word[19], "+-")) /* strftime's %z */
        snprintf(text, sizeof text, "%.22s:%.2s", word, word + 22);
    else if (strlen(word) >= 20 && word[10] == 'T')
        memcpy(text, word, strlen(word) + 1);
    else
        return 0;
    return cx_time_parse(text, &wall_ms, &(cx_err){0}) ? wall_ms : 0;
}

static void note_client(cx_bytes field, access_line *line)
{
    char word[WORD_SIZE];
    struct in6_addr address;

    if (line->client[0] == '\0' && field.size < sizeof line->client &&
        inet_pton(strchr(copy_word(field, word), ':') != NULL ? AF_INET6 : AF_INET, word,
                  &address) == 1)
        memcpy(line->client, word, strlen(word) + 1);
}

/* Accepts only the names of the settings: the header Host is a stranger's. */
static void note_site(cx_bytes field, const json_t *names, access_line *line)
{
    char word[WORD_SIZE];

    if (line->site != NULL || names == NULL)
        return;
    for (char *at = copy_word(cut_at(field, ":"), word); *at != '\0'; at++)
        *at = (char)tolower((unsigned char)*at);
    line->site = json_string_value(json_object_get(names, word));
}

static void note_agent(cx_bytes field, access_line *line)
{
    line->is_own |= begins_with(field, "cx/") || cx_bytes_equal(field, cx_bytes_of("cx"));
}

/* Takes a path, or a request such as GET /path HTTP/1.1. An @ is encoded too, or /@all would call a whole chat. */
static void note_path(cx_bytes target, access_line *line)
{
    size_t method_size = cut_at(target, " /").size, size = 0, at;

    if (begins_with(skip_bytes(target, method_size), " "))
        target = skip_bytes(target, method_size + 1);
    if (begins_with(target, "http://") || begins_with(target, "https://")) {
        target = skip_bytes(target, cut_at(target, "/").size + 2);
        target = skip_bytes(target, cut_at(target, "/?").size);
    }
    target = cut_at(target, " ?#;");
    for (at = 0; at < target.size && size + sizeof "%XX..." <= sizeof line->path; at++) {
        uint8_t byte = target.data[at];

        if (begins_with(skip_bytes(target, at), "\\/")) /* of JSON */
            continue;
        if (begins_with(skip_bytes(target, at), "\\x")) { /* the server's own escape */
            line->path[size++] = '%';
            at++;
        } else if (byte < 128 && (isalnum(byte) || is_among(byte, "/-._~%+,="))) {
            line->path[size++] = (char)byte;
        } else {
            size += (size_t)snprintf(line->path + size, sizeof "%XX", "%%%02X", byte);
        }
    }
    snprintf(line->path + size, sizeof "...", "%s", at < target.size ? "..." : "");
}

/* ---- formats. Each returns the request. */

/* The request is the first text in quotes that a status follows. Both servers escape a stranger's quotes. */
static cx_bytes read_fields(cx_bytes rest, const json_t *names, access_line *line)
{
    cx_bytes field, request = {rest.data, 0};
    bool is_quoted, follows_quoted = false;

    while (take_field(&rest, " \t\r|,=\"", &field, &is_quoted)) {
        note_site(field, names, line);
        if (line->status != 0) {
            note_agent(field, line);
            continue;
        }
        if (follows_quoted && (line->status = read_status(field)) != 0)
            continue;
        if (cx_bytes_equal(field, cx_bytes_of("status"))) /* status=200 */
            continue;
        follows_quoted = is_quoted;
        request = field;
        note_client(field, line);
        if (begins_with(field, "[") && !is_quoted) /* The time has a blank. */
            field.size += rest.size;
        if (field.size >= 20)
            line->wall_ms = read_time(field) ?: line->wall_ms;
    }
    return request;
}

static bool is_key(const char *key, const char *keys)
{
    return strstr(keys, key) != NULL;
}

/* Writes " key ", in lower case and without punctuation: remote_addr and remoteAddr are one key. */
static void fold_key(cx_bytes field, char key[WORD_SIZE])
{
    size_t size = 0;

    key[size++] = ' ';
    for (size_t at = 0; at < field.size && size < WORD_SIZE - 2; at++)
        if (isalnum(field.data[at]))
            key[size++] = (char)tolower(field.data[at]);
    memcpy(key + size, " ", 2);
}

/* Reads keys at any depth. A strict parser would refuse the \x22 and the invalid UTF-8 that the servers write. */
static cx_bytes read_json(cx_bytes rest, const json_t *names, access_line *line)
{
    cx_bytes field, request = {rest.data, 0};
    char key[WORD_SIZE] = "?";
    bool is_quoted;

    while (take_field(&rest, " \t\r{}[],:\"", &field, &is_quoted)) {
        if (is_quoted && (begins_with(rest, ":") || begins_with(rest, " :"))) {
            fold_key(field, key);
            continue;
        }
        if (is_key(key, " status statuscode responsestatus httpstatus responsecode response "))
            line->status = line->status ?: read_status(field);
        else if (is_key(key, " request requesturi uri url path requestpath requesturl "))
            request = request.size > 0 ? request : field;
        else if (is_key(key, " time timelocal timeiso8601 timestamp ts msec date datetime "))
            line->wall_ms = line->wall_ms ?: read_time(field);
        else if (is_key(key, " remoteaddr remoteip clientip client ip remotehost "))
            note_client(field, line);
        else if (is_key(key, " host httphost servername vhost server domain "))
            note_site(field, names, line);
        else if (is_key(key, " httpuseragent useragent agent ua "))
            note_agent(field, line);
    }
    return request;
}

/* ---- public */

bool access_line_parse(cx_bytes text, const json_t *names, access_line *line)
{
    cx_bytes request;

    *line = (access_line){0};
    if (text.size == 0)
        return false;
    request = text.data[0] == '{' ? read_json(text, names, line) : read_fields(text, names, line);
    if (access_line_has_failed(line))
        note_path(request, line);
    return line->status != 0;
}

bool access_line_has_failed(const access_line *line)
{
    return line->status / 100 == 5;
}

bool access_line_next(cx_bytes *rest, cx_bytes *text)
{
    const uint8_t *end = rest->size > 0 ? memchr(rest->data, '\n', rest->size) : NULL;

    if (end == NULL)
        return false;
    *text = (cx_bytes){rest->data, (size_t)(end - rest->data)};
    *rest = skip_bytes(*rest, text->size + 1);
    return true;
}
