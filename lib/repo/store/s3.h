/* S3: where a bucket is, who we are there, and one signed request at a time. A part of dest.h.
 *
 * http/client.h signs (SigV4); the payload's hash in a header, and paths and queries in canonical form
 * (docs.aws.amazon.com, "Signature Version 4"), are made here. The hash is the body's own, so the server
 * refuses what the way changed. */
#pragma once

#include "base/err.h"

typedef struct cx_s3_place {
    char *endpoint; /* https://host[:port], without the bucket */
    char *bucket;
    char *prefix; /* "" or "a/b/" */
    char *region;
    bool path_style; /* the bucket is the path's first part, and not the host's */
    char *access_key, *secret_key, *session_token; /* the token may be NULL */
    char *storage_class;                           /* of bulk data; NULL: the bucket's default */
    char *ca_file;                                 /* NULL: the system's */
    char *credentials_file;                        /* NULL: the URL names none */
} cx_s3_place;

/* "s3://bucket/prefix?endpoint=…&region=…&path_style=1&storage_class=…&credentials_file=…".
 * Credentials only from credentials_file if it is given. Else from AWS_ACCESS_KEY_ID,
 * AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN, else from the file aws-credentials in
 * $CREDENTIALS_DIRECTORY, $AWS_SHARED_CREDENTIALS_FILE or ~/.aws/credentials (profile $AWS_PROFILE,
 * else default). Without an endpoint in the URL $AWS_ENDPOINT_URL_S3 is used, else $AWS_ENDPOINT_URL,
 * else Amazon's of the region. */
CX_MUST_CHECK bool cx_s3_place_parse(const char *url, cx_s3_place *place, cx_err *err);
void cx_s3_place_free(cx_s3_place *place);
/* Reads the credentials again, as cx_s3_place_parse does. True when the place has other ones now. */
bool cx_s3_renew_credentials(cx_s3_place *place);
/* The keys of one profile of a credentials file; those that it does not have stay as they are. INVALID when one
 * can't be a key. With profile NULL: the keys in [default] and before any section, also in upper case. */
CX_MUST_CHECK bool cx_s3_read_credentials(cx_bytes file, const char *profile, cx_s3_place *place,
                                          cx_err *err);

typedef struct cx_s3 cx_s3;

/* Takes the place over. */
cx_s3 *cx_s3_open(cx_s3_place *place);
void cx_s3_close(cx_s3 **owner);
void cx_s3_set_patience(cx_s3 *s3, int64_t request_ms); /* see dest.h; before any request */
const cx_s3_place *cx_s3_get_place(const cx_s3 *s3);

typedef struct cx_s3_request {
    const char *method;
    const char *key;    /* below the prefix; NULL: the bucket itself */
    const char *query;  /* encoded and sorted, without "?"; NULL: none */
    const char *header; /* one more "Name: value"; NULL: none */
    cx_bytes body;
    size_t answer_max;
    const char *root; /* the XML element that a successful answer consists of; NULL: any */
} cx_s3_request;

typedef struct cx_s3_answer {
    int status;
    bool is_done; /* 2xx, and the body is no error and no other document than was asked for */
    char *location;
    int64_t retry_after_ms; /* 0: none */
    cx_buffer body;
    char *etag;                   /* without quotes; NULL: none */
    int64_t length;               /* Content-Length; -1: none */
    int64_t date_ms, modified_ms; /* Date and Last-Modified; 0: none */
} cx_s3_answer;

/* Sends it until the answer is not retryable, with pauses that grow and differ, and are at least as long as Retry-After.
 * An outage (5xx, 408, 429, a lost connection) is retried for about a minute; the other errors that S3 calls temporary,
 * a few times. A refusal is retried if the credentials file has changed. A temporary redirect is followed within the
 * same host, or within amazonaws.com.
 *
 * False when there is no answer, or when it is larger than answer_max (TOO_LARGE). From any thread. */
CX_MUST_CHECK bool cx_s3_send(cx_s3 *s3, const cx_s3_request *request, cx_s3_answer *answer,
                              cx_err *err);
void cx_s3_answer_free(cx_s3_answer *answer);
/* What an answer that is not done means; always returns false. */
bool cx_s3_fail(const cx_s3_answer *answer, const char *what, cx_err *err);
bool cx_s3_is_missing_bucket(const cx_s3_answer *answer);
