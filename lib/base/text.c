#include "base/text.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include <sodium.h>

enum { ULID_TIME_DIGITS = 10, ULID_RANDOM_DIGITS = 16 };

static const char base64_characters[] =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/-_=";
static const char ulid_digits[] = "0123456789ABCDEFGHJKMNPQRSTVWXYZ";

enum {
    NEAREST_SIZE_MAX = 64, /* longer words are not compared: nobody mistypes those */
    ID_SIZE_MAX = 64,
    HOST_SIZE_MAX = 253, /* of a DNS name */
    PORT_MAX = 65535,
};

static size_t min_size(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Edit distance with swaps of neighbours (optimal string alignment), case does not count. Both
 * words have at most NEAREST_SIZE_MAX bytes. */
static size_t edit_distance(const char *a, const char *b)
{
    size_t rows[3][NEAREST_SIZE_MAX + 1];
    size_t a_size = strlen(a);
    size_t b_size = strlen(b);

    for (size_t j = 0; j <= b_size; j++)
        rows[0][j] = j;
    for (size_t i = 1; i <= a_size; i++) {
        size_t *row = rows[i % 3];
        const size_t *above = rows[(i - 1) % 3];
        int left = tolower((unsigned char)a[i - 1]);

        row[0] = i;
        for (size_t j = 1; j <= b_size; j++) {
            int right = tolower((unsigned char)b[j - 1]);

            row[j] = min_size(min_size(above[j], row[j - 1]) + 1, above[j - 1] + (left != right));
            if (i > 1 && j > 1 && left == tolower((unsigned char)b[j - 2]) &&
                right == tolower((unsigned char)a[i - 2]))
                row[j] = min_size(row[j], rows[(i - 2) % 3][j - 2] + 1);
        }
    }
    return rows[a_size % 3][b_size];
}

static bool is_letter_or_digit(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

static bool is_word(const char *text, size_t size, const char *also)
{
    for (size_t i = 0; i < size; i++)
        if (text[i] == '\0' || (!is_letter_or_digit(text[i]) && strchr(also, text[i]) == NULL))
            return false;
    return true;
}

/* An IPv6 address, perhaps with the zone of a link-local one. */
static bool is_ipv6(const char *host)
{
    const char *zone = strchr(host, '%');
    CX_AUTO(cx_free)
    char *address = cx_strndup(host, zone == NULL ? HOST_SIZE_MAX : (size_t)(zone - host));
    struct in6_addr ignored;

    return inet_pton(AF_INET6, address, &ignored) == 1 &&
           (zone == NULL || (zone[1] != '\0' && is_word(zone + 1, strlen(zone + 1), "._-")));
}

static bool parse_port(const char *text, uint16_t *port)
{
    unsigned long number = 0;

    if (*text == '\0')
        return false;
    for (; *text != '\0'; text++) {
        if (*text < '0' || *text > '9')
            return false;
        number = number * 10 + (unsigned long)(*text - '0');
        if (number > PORT_MAX)
            return false;
    }
    *port = (uint16_t)number;
    return number > 0;
}

static bool bad_address(cx_err *err, const char *text)
{
    cx_fail(err, CX_INVALID, "'%.128s' is not an address", text);
    return cx_hint(err, "write HOST:PORT or [IPV6]:PORT, with a port from 1 to 65535");
}

static int hex_value(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    if (c >= 'A' && c <= 'F')
        return c - 'A' + 10;
    return -1;
}

static char *to_base64(cx_bytes bytes, int variant)
{
    size_t size = sodium_base64_encoded_len(bytes.size, variant);
    char *text = cx_alloc(size, 1);

    return sodium_bin2base64(text, size, bytes.data, bytes.size, variant);
}

const char *cx_nearest(const char *word, const char *const *words, size_t count)
{
    size_t size = strlen(word);
    size_t best = 2 + size / 4;
    const char *nearest = NULL;

    if (size > NEAREST_SIZE_MAX)
        return NULL;
    for (size_t i = 0; i < count; i++) {
        if (strlen(words[i]) > NEAREST_SIZE_MAX)
            continue;

        size_t distant = edit_distance(word, words[i]);

        if (distant < best && distant < size) { /* something of the word must be left */
            best = distant;
            nearest = words[i];
        }
    }
    return nearest;
}

bool cx_check_id(const char *what, const char *text, cx_err *err)
{
    size_t size = strnlen(text, ID_SIZE_MAX + 1);

    if (size > 0 && size <= ID_SIZE_MAX && is_letter_or_digit(text[0]) &&
        is_word(text, size, "._-"))
        return true;
    cx_fail(err, CX_INVALID, "%s '%.64s%s' is not an id", what, text,
            size > ID_SIZE_MAX ? "…" : "");
    return cx_hint(err, "1 to 64 of A-Z a-z 0-9 . _ -, first a letter or digit");
}

bool cx_parse_host_port(const char *text, uint16_t default_port, char **host, uint16_t *port,
                        cx_err *err)
{
    bool bracket = text[0] == '[';
    const char *first = text + bracket;
    size_t size = strcspn(first, bracket ? "]" : ":");
    const char *rest = first + size;
    uint16_t number = default_port;

    if (size == 0 || size > HOST_SIZE_MAX || (bracket && *rest++ != ']'))
        return bad_address(err, text);
    if (*rest == '\0' ? number == 0 : *rest != ':' || !parse_port(rest + 1, &number))
        return bad_address(err, text);

    CX_AUTO(cx_free) char *name = cx_strndup(first, size);

    if (bracket ? !is_ipv6(name) : !is_word(name, size, ".-_") || name[0] == '-')
        return bad_address(err, text);
    *host = CX_TAKE(name);
    *port = number;
    return true;
}

char *cx_hex(cx_bytes bytes)
{
    const size_t size = bytes.size * 2 + 1;

    return sodium_bin2hex(cx_alloc(size, 1), size, bytes.data, bytes.size);
}

bool cx_from_hex(const char *text, uint8_t *data, size_t size, cx_err *err)
{
    const size_t digits = strlen(text);

    if (digits != size * 2)
        return cx_fail(err, CX_MALFORMED, "%zu hex digits, %zu are needed", digits, size * 2);
    return sodium_hex2bin(data, size, text, digits, NULL, NULL, NULL) == 0 ||
           cx_fail(err, CX_MALFORMED, "character %zu is not a hex digit",
                   strspn(text, "0123456789abcdefABCDEF") + 1);
}

char *cx_base64(cx_bytes bytes)
{
    return to_base64(bytes, sodium_base64_VARIANT_ORIGINAL);
}

char *cx_base64url(cx_bytes bytes)
{
    return to_base64(bytes, sodium_base64_VARIANT_URLSAFE_NO_PADDING);
}

/* libsodium reads one alphabet and one way of padding at a time. */
static int find_base64_variant(const char *text)
{
    const bool is_padded = strchr(text, '=') != NULL;

    if (strpbrk(text, "-_") != NULL)
        return is_padded ? sodium_base64_VARIANT_URLSAFE : sodium_base64_VARIANT_URLSAFE_NO_PADDING;
    return is_padded ? sodium_base64_VARIANT_ORIGINAL : sodium_base64_VARIANT_ORIGINAL_NO_PADDING;
}

bool cx_from_base64(const char *text, size_t size_max, cx_buffer *data, cx_err *err)
{
    /* libsodium 1.0.18 takes each byte above 127 for a digit, so it gets none. */
    const size_t length = strspn(text, base64_characters);
    const size_t size = strcspn(text, "=") * 3 / 4;
    const char *end = text;

    if (size > size_max)
        return cx_fail(err, CX_TOO_LARGE, "base64 of %zu bytes, at most %zu are allowed", size,
                       size_max);

    const bool is_read = sodium_base642bin(cx_buffer_reserve(data, size), size, text, length, NULL,
                                           NULL, &end, find_base64_variant(text)) == 0 &&
                         *end == '\0';

    data->size += is_read ? size : 0;
    data->data[data->size] = '\0';
    return is_read || cx_fail(err, CX_MALFORMED, "base64 is wrong or cut off at character %td",
                              end - text + 1);
}

void cx_percent_add(cx_buffer *to, const char *text, bool keeps_slash)
{
    for (const uint8_t *at = (const uint8_t *)text; *at != '\0'; at++) {
        bool is_plain = (*at >= 'A' && *at <= 'Z') || (*at >= 'a' && *at <= 'z') ||
                        (*at >= '0' && *at <= '9') || strchr("-._~", *at) != NULL ||
                        (keeps_slash && *at == '/');

        if (is_plain)
            cx_buffer_add(to, at, 1);
        else
            cx_buffer_addf(to, "%%%02X", *at);
    }
}

char *cx_percent_decoded(cx_bytes text)
{
    const char *from = (const char *)text.data;
    char *value = cx_alloc(text.size + 1, 1);
    size_t length = 0;

    for (size_t i = 0; i < text.size; i++) {
        int high = from[i] == '%' && i + 2 < text.size ? hex_value(from[i + 1]) : -1;
        int low = high < 0 ? -1 : hex_value(from[i + 2]);

        value[length++] = (char)(low < 0 ? from[i] : high << 4 | low);
        i += low < 0 ? 0 : 2;
    }
    return value;
}

char *cx_percent_encoded(const char *text)
{
    CX_AUTO(cx_buffer_free) cx_buffer encoded = {0};

    cx_buffer_add_text(&encoded, "");
    cx_percent_add(&encoded, text, false);
    return cx_buffer_take_text(&encoded);
}

static void put_ulid_time(int64_t wall_ms, char text[ULID_TIME_DIGITS])
{
    uint64_t time = wall_ms < 0 ? 0 : (uint64_t)wall_ms & ((UINT64_C(1) << 48) - 1);

    for (size_t i = ULID_TIME_DIGITS; i > 0; i--) {
        text[i - 1] = ulid_digits[time % 32];
        time /= 32;
    }
}

void cx_ulid(int64_t wall_ms, char text[CX_ULID_SIZE])
{
    uint8_t random[ULID_RANDOM_DIGITS];

    cx_random(random, sizeof(random));
    put_ulid_time(wall_ms, text);
    for (size_t i = 0; i < ULID_RANDOM_DIGITS; i++) /* 5 bits of each byte */
        text[ULID_TIME_DIGITS + i] = ulid_digits[random[i] % 32];
    text[ULID_TIME_DIGITS + ULID_RANDOM_DIGITS] = '\0';
}

void cx_ulid_next(int64_t wall_ms, char text[CX_ULID_SIZE])
{
    char time[ULID_TIME_DIGITS];

    put_ulid_time(wall_ms, time);
    if (strncmp(text, time, sizeof(time)) == 0)
        for (size_t i = CX_ULID_SIZE - 2; i >= ULID_TIME_DIGITS; i--) {
            if (text[i] != 'Z') {
                text[i] = strchr(ulid_digits, text[i])[1];
                return;
            }
            text[i] = '0';
        }
    cx_ulid(wall_ms, text);
}

/* A kernel without getrandom can run nothing of ours. */
void cx_random(void *data, size_t size)
{
    uint8_t *to = data;

    while (size > 0) {
        ssize_t count = getrandom(to, size, 0);

        if (count < 0 && errno != EINTR)
            abort();
        if (count > 0) {
            to += count;
            size -= (size_t)count;
        }
    }
}

void cx_sha256(cx_bytes bytes, uint8_t digest[CX_SHA256_SIZE])
{
    crypto_hash_sha256(digest, bytes.size > 0 ? bytes.data : digest, bytes.size);
}

bool cx_is_mail_address(const char *text)
{
    enum { ADDRESS_MAX = 254 }; /* RFC 5321 */
    size_t size = strlen(text), local = strcspn(text, "@");

    return local > 0 && local + 1 < size && size <= ADDRESS_MAX &&
           strcspn(text, " \t\r\n<>,;:\"()[]\\") == size;
}
