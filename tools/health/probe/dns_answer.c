#include "dns_answer.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <resolv.h>
#include <string.h>
#include <strings.h>

enum { IS_ANSWER = 0x80, IS_TRUNCATED = 0x02 }; /* in the third byte */

static size_t number_at(const uint8_t *at)
{
    return (size_t)at[0] << 8 | at[1];
}

int dns_type_number(const char *name)
{
    static const struct {
        const char *name;
        int number;
    } types[] = {{"A", ns_t_a},   {"AAAA", ns_t_aaaa}, {"CNAME", ns_t_cname}, {"MX", ns_t_mx},
                 {"NS", ns_t_ns}, {"PTR", ns_t_ptr},   {"SRV", ns_t_srv},     {"TXT", ns_t_txt}};

    for (size_t i = 0; i < CX_COUNT(types); i++)
        if (strcmp(types[i].name, name) == 0)
            return types[i].number;
    return 0;
}

bool dns_is_answer_to(cx_bytes query, cx_bytes message)
{
    if (message.size < NS_HFIXEDSZ || memcmp(message.data, query.data, 2) != 0 ||
        (message.data[2] & IS_ANSWER) == 0)
        return false;
    /* Some servers refuse without repeating the question. */
    if (number_at(message.data + 4) == 0)
        return dns_refusal(message) != NULL;
    for (size_t i = NS_HFIXEDSZ; i < query.size; i++)
        if (i >= message.size || tolower(message.data[i]) != tolower(query.data[i]))
            return false;
    return true;
}

bool dns_is_truncated(cx_bytes answer)
{
    return (answer.data[2] & IS_TRUNCATED) != 0;
}

const char *dns_refusal(cx_bytes answer)
{
    switch (answer.data[3] & 0x0f) {
    case ns_r_noerror: return NULL;
    case ns_r_nxdomain: return "no such name (NXDOMAIN)";
    case ns_r_servfail: return "the server has failed (SERVFAIL)";
    case ns_r_refused: return "the server refuses to answer (REFUSED)";
    default: return "the server does not understand the question";
    }
}

/* A long text comes in pieces, which belong together (RFC 7208, 3.3). */
static char *read_text(cx_bytes data)
{
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};

    cx_buffer_add_text(&text, "");
    for (size_t at = 0; at < data.size; at += 1U + data.data[at]) {
        if (data.data[at] >= data.size - at)
            return NULL;
        cx_buffer_add(&text, data.data + at + 1, data.data[at]);
    }
    return cx_buffer_take_text(&text);
}

/* NULL: it is malformed. */
static char *read_record(cx_bytes answer, int type, cx_bytes data)
{
    size_t numbers_size = type == ns_t_mx ? 2 : type == ns_t_srv ? 6 : 0;
    char text[NS_MAXDNAME];

    if (type == ns_t_txt)
        return read_text(data);
    if (type == ns_t_a || type == ns_t_aaaa)
        return data.size != (type == ns_t_a ? NS_INADDRSZ : NS_IN6ADDRSZ)
                   ? NULL
                   : cx_strdup(inet_ntop(type == ns_t_a ? AF_INET : AF_INET6, data.data, text,
                                         sizeof text));
    if (data.size <= numbers_size || dn_expand(answer.data, answer.data + answer.size,
                                               data.data + numbers_size, text, sizeof text) < 0)
        return NULL;
    return cx_strdup(text);
}

/* Steps over a name and the fields of fixed size behind it. */
static bool skip_entry(cx_bytes answer, size_t fixed_size, size_t *at)
{
    int size = dn_skipname(answer.data + *at, answer.data + answer.size);

    *at += (size_t)size + fixed_size;
    return size > 0 && *at <= answer.size;
}

bool dns_read_records(cx_bytes answer, int type, cx_list *records)
{
    size_t at = NS_HFIXEDSZ;

    if (answer.size < NS_HFIXEDSZ)
        return false;
    for (size_t i = number_at(answer.data + 4); i > 0; i--)
        if (!skip_entry(answer, NS_QFIXEDSZ, &at))
            return false;
    for (size_t i = number_at(answer.data + 6); i > 0; i--) {
        if (!skip_entry(answer, NS_RRFIXEDSZ, &at))
            return false;

        cx_bytes data = {answer.data + at, number_at(answer.data + at - 2)};

        if (data.size > answer.size - at)
            return false;
        at += data.size;
        if (number_at(data.data - NS_RRFIXEDSZ) != (size_t)type)
            continue;

        char *record = read_record(answer, type, data);

        if (record == NULL)
            return false;
        cx_list_take(records, record);
    }
    return true;
}

bool dns_record_is(int type, const char *record, const char *expected)
{
    size_t size = strlen(record);
    char text[INET6_ADDRSTRLEN];
    struct in6_addr address;

    if (type == ns_t_txt)
        return strcmp(record, expected) == 0;
    if (type == ns_t_aaaa && inet_pton(AF_INET6, expected, &address) == 1)
        return strcmp(record, inet_ntop(AF_INET6, &address, text, sizeof text)) == 0;
    return strncasecmp(record, expected, size) == 0 &&
           (expected[size] == '\0' || strcmp(expected + size, ".") == 0);
}
