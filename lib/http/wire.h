/* HTTP/1.1 (RFC 9112), read strictly: a request's head, a chunked body, and a node's answer.
 *
 * Strict means that two readers can't understand it differently, which is what request smuggling
 * lives on: lines end in CRLF, no folding, no blank before a colon, one Host, Content-Length or
 * Transfer-Encoding but not both and not twice, only "chunked". A request is refused with the HTTP
 * status to answer with; the connection is then closed.
 *
 * Pure: no clock, no I/O. */
#pragma once

#include "base/mem.h"

enum {
    CX_HTTPWIRE_FIELDS_MAX = 100, /* header lines, and as many query parameters */
    CX_HTTPWIRE_LINE_MAX = 256,   /* bytes of a chunk's size with extensions, of a trailer line */
    CX_HTTPWIRE_TRAILERS_MAX = 32,
};

typedef struct cx_httpwire_field {
    const char *name, *value;
} cx_httpwire_field;

/* A request's head. The texts point into its own memory. */
typedef struct cx_httpwire_head {
    const char *method;  /* GET HEAD POST PUT DELETE */
    const char *path;    /* decoded; begins with a slash, has no control characters */
    int minor;           /* HTTP/1.minor: 0 or 1 */
    bool keep_alive;     /* the client wants to ask more on this connection */
    bool is_chunked;     /* else content_length bytes follow */
    bool wants_continue; /* Expect: 100-continue */
    uint64_t content_length;
    cx_httpwire_field headers[CX_HTTPWIRE_FIELDS_MAX];
    size_t header_count;
    cx_httpwire_field query[CX_HTTPWIRE_FIELDS_MAX]; /* decoded */
    size_t query_count;
    char *text;
} cx_httpwire_head;

/* text: the head with its closing blank line (the caller bounds its size). 0, or the status of the
 * refusal, after which the head is empty. */
CX_MUST_CHECK int cx_httpwire_parse(cx_bytes text, cx_httpwire_head *head);
void cx_httpwire_head_free(cx_httpwire_head *head);
/* The value of a header (case-insensitive) or query parameter (exact), NULL when absent. */
const char *cx_httpwire_header(const cx_httpwire_head *head, const char *name);
const char *cx_httpwire_query(const cx_httpwire_head *head, const char *name);

/* A chunked body in progress. {0} is the start. */
typedef struct cx_httpwire_chunked {
    enum {
        CX_CHUNKED_SIZE,
        CX_CHUNKED_DATA,
        CX_CHUNKED_DATA_END,
        CX_CHUNKED_TRAILER,
        CX_CHUNKED_DONE,
    } state;
    uint64_t left; /* bytes of the chunk still to come */
    char line[CX_HTTPWIRE_LINE_MAX];
    size_t line_size;
    size_t trailers;
} cx_httpwire_chunked;

/* Takes bytes from the front of *input as far as they belong to the body and adds the content to
 * body, which never gets longer than body_max. 0 (state DONE: the body is whole; else input is used
 * up), or the status of the refusal: 400 or 413. */
CX_MUST_CHECK int cx_httpwire_chunked_take(cx_httpwire_chunked *chunked, cx_bytes *input,
                                           size_t body_max, cx_buffer *body);

/* An answer in progress. The caller sets the first three fields; the rest begins as 0. */
typedef struct cx_httpwire_reader {
    size_t head_max, body_max;
    bool is_for_head; /* the request was HEAD, so no body follows */
    enum {
        CX_READER_HEAD,
        CX_READER_LENGTH,
        CX_READER_CHUNKS,
        CX_READER_UNTIL_CLOSE, /* the body ends with the connection */
        CX_READER_DONE,
    } state;
    int status;      /* known after the head; interim answers (1xx) are skipped */
    bool keep_alive; /* when DONE: the connection can take another request */
    uint64_t left;   /* LENGTH: bytes still to come */
    cx_httpwire_chunked chunked;
} cx_httpwire_reader;

typedef enum cx_httpwire_fault {
    CX_HTTPWIRE_FINE,
    CX_HTTPWIRE_MALFORMED,
    CX_HTTPWIRE_HEAD_TOO_LARGE,
    CX_HTTPWIRE_BODY_TOO_LARGE,
} cx_httpwire_fault;

/* Adds the next bytes of an answer to head (its lines as they came) and to body. Neither gets longer
 * than its limit. After a fault the reader is not used again. */
CX_MUST_CHECK cx_httpwire_fault cx_httpwire_read(cx_httpwire_reader *reader, cx_bytes input,
                                                 cx_buffer *head, cx_buffer *body);
