#include "pki/san.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "pki/openssl.h"

enum { DNS_NAME_MAX = 253, DNS_LABEL_MAX = 63 };

static const char DNS[] = "DNS:", IP[] = "IP:", URI[] = "URI:", SENDS_TO[] = "sends_to:";

static bool has_prefix(const char *text, const char *prefix)
{
    return strncasecmp(text, prefix, strlen(prefix)) == 0;
}

/* Writes the address in network order. Returns its size, or 0 when text is no address. */
static size_t parse_ip(const char *text, uint8_t bytes[16])
{
    if (inet_pton(AF_INET, text, bytes) == 1)
        return 4;
    return inet_pton(AF_INET6, text, bytes) == 1 ? 16 : 0;
}

/* Takes ownership of text. */
static void add_once(cx_list *sans, char *text)
{
    if (cx_list_has(sans, text))
        cx_free(&text);
    else
        cx_list_take(sans, text);
}

static void add_ip(cx_list *sans, const uint8_t *bytes, size_t size)
{
    char text[INET6_ADDRSTRLEN] = "";

    if (size != 4 && size != 16)
        return;
    inet_ntop(size == 4 ? AF_INET : AF_INET6, bytes, text, sizeof(text));
    add_once(sans, cx_format("%s%s", IP, text));
}

static void add_dns(cx_list *sans, const char *name)
{
    char *text = cx_format("%s%s", DNS, name);

    for (char *at = text + sizeof(DNS) - 1; *at != '\0'; at++)
        *at = (char)tolower((unsigned char)*at);
    add_once(sans, text);
}

static bool parse_and_add(cx_list *sans, const char *text, cx_err *err)
{
    bool as_ip = has_prefix(text, IP), as_dns = has_prefix(text, DNS);
    const char *name = text + (as_ip ? sizeof(IP) - 1 : as_dns ? sizeof(DNS) - 1 : 0);
    uint8_t bytes[16];
    size_t size = as_dns ? 0 : parse_ip(name, bytes);

    if (has_prefix(text, URI)) {
        cx_fail(err, CX_INVALID, "alternative name \"%.100s\": a certificate has one URI only",
                text);
        return cx_hint(err, "the URI is the identity, made of cluster and name");
    }
    if (sans->count >= CX_SANS_MAX)
        return cx_fail(err, CX_INVALID, "more than %d alternative names", CX_SANS_MAX);
    if (size > 0)
        add_ip(sans, bytes, size);
    else if (!as_ip && cx_is_dns_name(name))
        add_dns(sans, name);
    else {
        cx_fail(err, CX_INVALID, "alternative name \"%.100s\": neither a host name nor an address",
                text);
        return cx_hint(err, "write DNS:host.example.com or IP:10.0.0.1");
    }
    return true;
}

static GENERAL_NAME *new_general_name(int kind, ASN1_STRING *value)
{
    GENERAL_NAME *name = GENERAL_NAME_new();

    if (name == NULL || value == NULL)
        abort();
    GENERAL_NAME_set0_value(name, kind, value);
    return name;
}

static ASN1_STRING *new_asn1_string(int type, const void *data, size_t size)
{
    ASN1_STRING *string = ASN1_STRING_type_new(type);

    /* Names are bounded far below INT_MAX. */
    if (string == NULL || ASN1_STRING_set(string, data, (int)size) != 1)
        abort();
    return string;
}

static GENERAL_NAME *new_agent_name(const char *agent)
{
    GENERAL_NAME *name = GENERAL_NAME_new();
    ASN1_OBJECT *type = OBJ_txt2obj(CX_SENDS_TO_OID, 1);
    ASN1_TYPE *value = ASN1_TYPE_new();

    if (name == NULL || type == NULL || value == NULL)
        abort();
    ASN1_TYPE_set(value, V_ASN1_UTF8STRING,
                  new_asn1_string(V_ASN1_UTF8STRING, agent, strlen(agent)));
    if (GENERAL_NAME_set0_othername(name, type, value) != 1)
        abort();
    return name;
}

/* Skips every other name, and one that is no agent's id. */
static void add_agent_of(cx_list *sans, const GENERAL_NAME *name)
{
    char type_text[sizeof CX_SENDS_TO_OID + 1] = "";
    ASN1_OBJECT *type;
    ASN1_TYPE *value;
    cx_err ignored;

    if (GENERAL_NAME_get0_otherName(name, &type, &value) != 1 ||
        OBJ_obj2txt(type_text, sizeof type_text, type, 1) <= 0 ||
        strcmp(type_text, CX_SENDS_TO_OID) != 0 || ASN1_TYPE_get(value) != V_ASN1_UTF8STRING)
        return;

    size_t size = (size_t)ASN1_STRING_length(value->value.utf8string);
    const char *data = (const char *)ASN1_STRING_get0_data(value->value.utf8string);
    CX_AUTO(cx_free) char *agent = cx_strndup(size > 0 ? data : "", size);

    if (strlen(agent) == size && cx_check_id("agent", agent, &ignored))
        add_once(sans, cx_format("%s%s", SENDS_TO, agent));
}

static GENERAL_NAME *to_general_name(const char *san)
{
    const char *dns = san + sizeof(DNS) - 1;
    uint8_t bytes[16] = {0};

    if (cx_san_agent(san) != NULL)
        return new_agent_name(cx_san_agent(san));
    if (!has_prefix(san, IP))
        return new_general_name(GEN_DNS, new_asn1_string(V_ASN1_IA5STRING, dns, strlen(dns)));
    return new_general_name(GEN_IPADD, new_asn1_string(V_ASN1_OCTET_STRING, bytes,
                                                       parse_ip(san + sizeof(IP) - 1, bytes)));
}

bool cx_sans_add(cx_list *sans, const char *text, cx_err *err)
{
    CX_AUTO(cx_free) char *copy = cx_strdup(text);
    char *rest = copy;

    for (char *name = strsep(&rest, ","); name != NULL; name = strsep(&rest, ","))
        if (!parse_and_add(sans, name, err))
            return false;
    return true;
}

bool cx_sans_add_agents(cx_list *sans, const char *text, cx_err *err)
{
    CX_AUTO(cx_free) char *copy = cx_strdup(text);
    char *rest = copy;

    for (char *agent = strsep(&rest, ","); agent != NULL; agent = strsep(&rest, ",")) {
        if (!cx_check_id("agent", agent, err))
            return false;
        if (sans->count >= CX_SANS_MAX)
            return cx_fail(err, CX_INVALID, "more than %d names and agents", CX_SANS_MAX);
        add_once(sans, cx_format("%s%s", SENDS_TO, agent));
    }
    return true;
}

const char *cx_san_agent(const char *san)
{
    return has_prefix(san, SENDS_TO) ? san + sizeof(SENDS_TO) - 1 : NULL;
}

void cx_sans_split(const cx_list *sans, cx_list *hosts, cx_list *agents)
{
    for (size_t i = 0; i < sans->count; i++) {
        const char *agent = cx_san_agent(sans->items[i]);

        if (agent != NULL && agents != NULL)
            cx_list_add(agents, agent);
        if (agent == NULL && hosts != NULL)
            cx_list_add(hosts, sans->items[i]);
    }
}

bool cx_is_dns_name(const char *text)
{
    size_t size = strlen(text);

    if (size == 0 || size > DNS_NAME_MAX)
        return false;
    for (const char *label = text;; label += strcspn(label, ".") + 1) {
        size_t length = strcspn(label, ".");

        if (length == 0 || length > DNS_LABEL_MAX || label[0] == '-' || label[length - 1] == '-')
            return false;
        for (size_t i = 0; i < length; i++)
            if (!isalnum((unsigned char)label[i]) && label[i] != '-' && label[i] != '_')
                return false;
        if (label[length] == '\0')
            return true;
    }
}

bool cx_sans_equal(const cx_list *a, const cx_list *b)
{
    if (a->count != b->count)
        return false;
    for (size_t i = 0; i < a->count; i++)
        if (!cx_list_has(b, a->items[i]))
            return false;
    return true;
}

const char *cx_sans_missing(const cx_list *wanted, const cx_list *sans)
{
    for (size_t i = 0; i < wanted->count; i++)
        if (!cx_list_has(sans, wanted->items[i]))
            return wanted->items[i];
    return NULL;
}

static char *join_by_commas(const cx_list *texts)
{
    cx_buffer text = {0};

    cx_buffer_add_text(&text, "");
    for (size_t i = 0; i < texts->count; i++)
        cx_buffer_addf(&text, "%s%s", i > 0 ? "," : "", texts->items[i]);
    return cx_buffer_take_text(&text);
}

char *cx_sans_text(const cx_list *sans)
{
    CX_AUTO(cx_list_free) cx_list hosts = {0};

    cx_sans_split(sans, &hosts, NULL);
    return join_by_commas(&hosts);
}

char *cx_sans_agents_text(const cx_list *sans)
{
    CX_AUTO(cx_list_free) cx_list agents = {0};

    cx_sans_split(sans, NULL, &agents);
    return agents.count > 0 ? join_by_commas(&agents) : NULL;
}

bool cx_sans_to_names(const cx_list *sans, const char *uri, GENERAL_NAMES **names, cx_err *err)
{
    CX_AUTO(cx_names_free) GENERAL_NAMES *new_names = sk_GENERAL_NAME_new_null();

    if (uri != NULL &&
        sk_GENERAL_NAME_push(
            new_names,
            new_general_name(GEN_URI, new_asn1_string(V_ASN1_IA5STRING, uri, strlen(uri)))) <= 0)
        return cx_openssl_fail(err, CX_INTERNAL, "alternative names");
    for (size_t i = 0; i < sans->count; i++)
        if (sk_GENERAL_NAME_push(new_names, to_general_name(sans->items[i])) <= 0)
            return cx_openssl_fail(err, CX_INTERNAL, "alternative names");
    *names = CX_TAKE(new_names);
    return true;
}

void cx_sans_from_names(const GENERAL_NAMES *names, cx_list *sans)
{
    for (int i = 0; i < sk_GENERAL_NAME_num(names) && sans->count < CX_SANS_MAX; i++) {
        int kind;
        const ASN1_STRING *value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, i), &kind);
        const uint8_t *data = NULL;
        size_t size;

        add_agent_of(sans, sk_GENERAL_NAME_value(names, i));
        if (kind != GEN_DNS && kind != GEN_IPADD)
            continue;
        data = ASN1_STRING_get0_data(value);
        size = (size_t)ASN1_STRING_length(value);
        if (kind == GEN_IPADD)
            add_ip(sans, data, size);
        else if (memchr(data, '\0', size) == NULL && size <= DNS_NAME_MAX) {
            CX_AUTO(cx_free) char *name = cx_strndup((const char *)data, size);

            add_dns(sans, name);
        }
    }
}

char *cx_sans_options(const cx_list *sans)
{
    CX_AUTO(cx_free) char *names = cx_sans_text(sans);
    CX_AUTO(cx_free) char *agents = cx_sans_agents_text(sans);

    return cx_format("%s%s%s%s", names[0] != '\0' ? " --san " : "", names,
                     agents != NULL ? " --sends-to " : "", agents != NULL ? agents : "");
}
