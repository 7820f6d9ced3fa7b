#include "action_mail.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <curl/curl.h>

#include "action_words.h"
#include "base/interrupt.h"
#include "base/text.h"
#include "base/time.h"
#include "mail_greeting.h"

enum {
    CONNECT_MS = 10 * 1000, /* a host that is off is not waited for as long as a busy server */
    /* RFC 5321, 4.5.3.2.6: the server has the mail by then, so giving up early makes duplicates. */
    FINAL_MS = 10 * 60 * 1000,
    TLS_PORT = 465, /* RFC 8314: TLS from the first byte */
};

/* How far the dialogue with the server is. */
struct dialogue {
    CURL *curl;
    cx_bytes rest; /* of the mail */
    cx_action_outcome *outcome;
    int64_t step_ms, started_ms;
    int64_t deadline_ms;           /* of the current step; monotonic */
    bool is_greeted, is_continued; /* is_continued: the last line was not the last of its reply */
    char refusal[300];             /* the last reply with a code of 400 or more */
};

/* The tls words of the policy. */
static const struct mode {
    const char *word, *scheme;
    uint16_t port;
    long use_ssl;
} modes[] = {
    {"starttls", "smtp", 587, CURLUSESSL_ALL},
    {"tls", "smtps", 465, CURLUSESSL_ALL},
    {"none", "smtp", 25, CURLUSESSL_NONE},
};

static const struct mode *find_mode(const char *word)
{
    for (size_t i = 0; i < CX_COUNT(modes); i++)
        if (strcmp(modes[i].word, word) == 0)
            return &modes[i];
    return &modes[0];
}

/* RFC 5322; by hand, because strftime follows the locale. */
static char *date_text(time_t now)
{
    static const char days[7][4] = {"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
    static const char months[12][4] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                       "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
    struct tm utc = {0};

    gmtime_r(&now, &utc);
    return cx_format("%s, %02d %s %04d %02d:%02d:%02d +0000", days[utc.tm_wday], utc.tm_mday,
                     months[utc.tm_mon], utc.tm_year + 1900, utc.tm_hour, utc.tm_min, utc.tm_sec);
}

static size_t read_mail(char *to, size_t size, size_t count, void *arg)
{
    struct dialogue *dialogue = arg;
    cx_bytes *rest = &dialogue->rest;
    size_t taken = size * count < rest->size ? size * count : rest->size;

    if (taken > 0)
        memcpy(to, rest->data, taken);
    *rest = (cx_bytes){rest->data + taken, rest->size - taken};
    dialogue->deadline_ms =
        cx_now_ms() +
        (rest->size > 0 || dialogue->step_ms > FINAL_MS ? dialogue->step_ms : FINAL_MS);
    return taken;
}

static size_t ignore_output(char *from, size_t size, size_t count, void *arg)
{
    (void)from;
    (void)arg;
    return size * count;
}

/* Appends a line of the server to a text, as far as it fits, without control characters. */
static void append_line(char *text, size_t capacity, const char *line, size_t size)
{
    size_t end = strlen(text);

    if (end > 0 && end < capacity - 1)
        text[end++] = ' ';
    for (size_t i = 0; i < size && end < capacity - 1 && line[i] != '\r' && line[i] != '\n'; i++)
        text[end++] = (unsigned char)line[i] < ' ' || line[i] == 0x7F ? ' ' : line[i];
    text[end] = '\0';
}

/* Called for each line of the server's answer. If the server refuses one recipient, the others
 * must still get the mail, and the refusal must be reported. The codes 450 to 452 and 550 to 553
 * refuse only a recipient (RFC 5321, 4.3.2). */
static size_t on_reply(char *line, size_t item_size, size_t size, void *arg)
{
    struct dialogue *dialogue = arg;
    char *refused = dialogue->outcome->refused;

    dialogue->deadline_ms = cx_now_ms() + dialogue->step_ms;
    dialogue->is_greeted = true;
    if (size < 4 || (line[0] != '4' && line[0] != '5'))
        return item_size * size;
    if (line[1] == '5' && refused[0] == '\0')
        append_line(refused, sizeof dialogue->outcome->refused, line, size);
    if (!dialogue->is_continued)
        dialogue->refusal[0] = '\0';
    append_line(dialogue->refusal, sizeof dialogue->refusal, line, size);
    dialogue->is_continued = line[3] == '-';
    return item_size * size;
}

static bool is_connected(const struct dialogue *dialogue)
{
    curl_off_t took_us = 0;

    curl_easy_getinfo(dialogue->curl, CURLINFO_CONNECT_TIME_T, &took_us);
    return dialogue->is_greeted || took_us > 0;
}

/* libcurl calls it about once a second, also while it waits. Not 0: give up. */
static int on_progress(void *arg, curl_off_t to_get, curl_off_t got, curl_off_t to_send,
                       curl_off_t sent)
{
    const struct dialogue *dialogue = arg;

    (void)to_get, (void)got, (void)to_send, (void)sent;
    return cx_now_ms() > dialogue->deadline_ms || cx_interrupted() ||
           (cx_now_ms() > dialogue->started_ms + CONNECT_MS && !is_connected(dialogue));
}

static struct curl_slist *recipients_of(const json_t *definition)
{
    struct curl_slist *list = NULL;
    size_t at;
    json_t *address;

    json_array_foreach (json_object_get(definition, "to"), at, address) {
        CX_AUTO(cx_free) char *text = cx_format("<%s>", json_string_value(address));

        list = curl_slist_append(list, text);
    }
    return list;
}

static void set_options(CURL *curl, const json_t *definition, const char *url, const char *from,
                        const char *password, const struct mode *mode)
{
    const char *username = cx_json_text_or_empty(definition, "username");

    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "smtp,smtps");
    curl_easy_setopt(curl, CURLOPT_USE_SSL, mode->use_ssl);
    curl_easy_setopt(curl, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_MAIL_FROM, from);
    curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, ignore_output);
    if (username[0] != '\0')
        curl_easy_setopt(curl, CURLOPT_USERNAME, username);
    if (password != NULL)
        curl_easy_setopt(curl, CURLOPT_PASSWORD, password);
}

/* The steps have their own deadlines. libcurl's limits end a server that keeps talking. */
static void set_dialogue(CURL *curl, struct dialogue *dialogue)
{
    int64_t longest_ms = dialogue->step_ms + FINAL_MS;

    dialogue->curl = curl;
    dialogue->started_ms = cx_now_ms();
    dialogue->deadline_ms = dialogue->started_ms + dialogue->step_ms;
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, (long)longest_ms);
    curl_easy_setopt(curl, CURLOPT_SERVER_RESPONSE_TIMEOUT, (long)(longest_ms / 1000));
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)(2 * longest_ms));
    curl_easy_setopt(curl, CURLOPT_FORBID_REUSE, 1L); /* so QUIT is a step, too */
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, dialogue);
    curl_easy_setopt(curl, CURLOPT_READFUNCTION, read_mail);
    curl_easy_setopt(curl, CURLOPT_READDATA, dialogue);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, on_reply);
    curl_easy_setopt(curl, CURLOPT_HEADERDATA, dialogue);
}

static bool explain_failure(CURL *curl, CURLcode code, const char *server, const char *detail,
                            const struct dialogue *dialogue, cx_err *err)
{
    cx_action_outcome *outcome = dialogue->outcome;
    const char *refusal = dialogue->refusal;
    long status = 0;

    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    outcome->status = refusal[0] != '\0' ? (int)strtol(refusal, NULL, 10) : (int)status;
    if (cx_interrupted())
        return cx_fail(err, CX_INTERRUPTED, "mail by %s: interrupted", server);
    if (code == CURLE_ABORTED_BY_CALLBACK || code == CURLE_OPERATION_TIMEDOUT)
        return cx_fail(
            err, CX_TIMEOUT, "mail by %s: %s", server,
            dialogue->is_greeted ? "the server did not answer in time"
            : !is_connected(dialogue)
                ? "no connection in time"
                : "no greeting in time; if this port speaks TLS at once, set `tls: tls`");
    outcome->retryable = refusal[0] == '4' ||
                         (code != CURLE_LOGIN_DENIED && code != CURLE_PEER_FAILED_VERIFICATION &&
                          code != CURLE_USE_SSL_FAILED && outcome->status < 500);
    if (refusal[0] != '\0')
        return cx_fail(err, CX_UNAVAILABLE, "mail by %s: the server says: %s", server, refusal);
    return cx_fail(err, CX_UNAVAILABLE, "mail by %s: %s", server,
                   detail[0] != '\0' ? detail : curl_easy_strerror(code));
}

static bool deliver_mail(CURL *curl, const json_t *definition, struct dialogue *dialogue,
                         cx_err *err)
{
    char detail[CURL_ERROR_SIZE] = "";
    struct curl_slist *to = recipients_of(definition);
    CURLcode code;

    set_dialogue(curl, dialogue);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, detail);
    curl_easy_setopt(curl, CURLOPT_MAIL_RCPT, to);
    curl_easy_setopt(curl, CURLOPT_MAIL_RCPT_ALLLOWFAILS, 1L);
    code = curl_easy_perform(curl);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, NULL);
    curl_slist_free_all(to);
    if (code == CURLE_OK)
        return true;
    dialogue->outcome->refused[0] = '\0'; /* nobody has got the mail: the error says why */
    return explain_failure(curl, code, cx_json_text_or_empty(definition, "server"), detail,
                           dialogue, err);
}

/* libcurl takes the name for EHLO from the path. */
static char *make_url(const struct mode *mode, const char *host, uint16_t port)
{
    CX_AUTO(cx_free) char *name = mail_greeting_name(host);
    CX_AUTO(cx_free) char *path = cx_percent_encoded(name);

    return cx_format(strchr(host, ':') != NULL ? "%s://[%s]:%u/%s" : "%s://%s:%u/%s", mode->scheme,
                     host, port, path);
}

bool cx_action_mail(const json_t *definition, const json_t *notices, const char *password,
                    int64_t timeout_ms, cx_action_outcome *outcome, cx_err *err)
{
    const struct mode *mode = find_mode(cx_json_text_or_empty(definition, "tls"));
    struct dialogue dialogue = {.outcome = outcome, .step_ms = timeout_ms};
    const char *from = cx_json_text_or_empty(definition, "from");
    CX_AUTO(cx_free) char *host = NULL;
    CX_AUTO(cx_free) char *url = NULL;
    CX_AUTO(cx_free) char *sender = cx_format("<%s>", from);
    CX_AUTO(cx_free) char *date = date_text(time(NULL));
    CX_AUTO(cx_buffer_free) cx_buffer mail = {0};
    uint16_t port = 0;
    CURL *curl;
    bool sent;

    if (!cx_parse_host_port(cx_json_text_or_empty(definition, "server"), mode->port, &host, &port,
                            err))
        return cx_wrap(err, "server");
    if (port == TLS_PORT && mode == find_mode("starttls"))
        mode = find_mode("tls");
    if (!cx_notices_mail(notices, from, json_object_get(definition, "to"), date, &mail, err))
        return false;
    url = make_url(mode, host, port);
    curl = curl_easy_init();
    if (curl == NULL)
        return cx_fail(err, CX_INTERNAL, "libcurl can't be initialised");
    set_options(curl, definition, url, sender, password, mode);
    dialogue.rest = cx_buffer_bytes(&mail);
    sent = deliver_mail(curl, definition, &dialogue, err);
    curl_easy_cleanup(curl);
    return sent;
}
