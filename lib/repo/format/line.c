#include "repo/format/line.h"

#include <string.h>

enum { DIGITS_MAX = 20 }; /* of 2^64 */

static const char number_max[] = "18446744073709551615";

/* Writes the text, and returns room for size more bytes behind it. */
static uint8_t *begin_value(cx_buffer *line, const char *before, size_t size)
{
    uint8_t *to = cx_buffer_reserve_raw(line, strlen(before) + size);

    while (*before != '\0')
        *to++ = (uint8_t)*before++;
    return to;
}

static void end_value(cx_buffer *line, uint8_t *end)
{
    *end = '\0';
    line->size = (size_t)(end - line->data);
}

static void add_number(cx_buffer *line, const char *before, bool is_negative, uint64_t number)
{
    uint8_t *to = begin_value(line, before, 1 + DIGITS_MAX);
    uint8_t digits[DIGITS_MAX];
    size_t count = 0;

    if (is_negative)
        *to++ = '-';
    do {
        digits[count++] = (uint8_t)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    while (count > 0)
        *to++ = digits[--count];
    end_value(line, to);
}

void cx_line_add_int(cx_buffer *line, const char *before, int64_t number)
{
    add_number(line, before, number < 0, number < 0 ? -(uint64_t)number : (uint64_t)number);
}

void cx_line_add_uint(cx_buffer *line, const char *before, uint64_t number)
{
    add_number(line, before, false, number);
}

void cx_line_add_hex(cx_buffer *line, const char *before, cx_bytes bytes)
{
    static const uint8_t digits[] = "0123456789abcdef";
    uint8_t *to = begin_value(line, before, 2 * bytes.size + 2);

    *to++ = '"';
    for (size_t i = 0; i < bytes.size; i++) {
        *to++ = digits[bytes.data[i] >> 4];
        *to++ = digits[bytes.data[i] & 15];
    }
    *to++ = '"';
    end_value(line, to);
}

void cx_scan_text(cx_scan *scan, const char *text)
{
    const char *at = scan->at;

    for (; *text != '\0' && *at == *text; text++)
        at++;
    scan->at = at;
    scan->failed |= *text != '\0';
}

bool cx_scan_if(cx_scan *scan, const char *text)
{
    cx_scan ahead = *scan;

    cx_scan_text(&ahead, text);
    if (!ahead.failed)
        *scan = ahead;
    return !ahead.failed;
}

uint64_t cx_scan_number(cx_scan *scan, const char *before)
{
    uint64_t number = 0;
    size_t count = 0;

    cx_scan_text(scan, before);

    bool is_negative = *scan->at == '-';
    const uint8_t *digits = (const uint8_t *)scan->at + is_negative;

    for (; digits[count] >= '0' && digits[count] <= '9' && count < DIGITS_MAX; count++)
        number = number * 10 + (digits[count] & 15U);
    scan->at += is_negative + count;
    scan->failed |= count == 0 || (count > 1 && digits[0] == '0') ||
                    (count == DIGITS_MAX && memcmp(digits, number_max, count) > 0) ||
                    (is_negative && number > UINT64_C(1) << 63);
    return is_negative ? -number : number;
}

void cx_scan_hex(cx_scan *scan, const char *before, uint8_t *bytes, size_t size)
{
    cx_scan_text(scan, before);
    cx_scan_text(scan, "\"");
    for (size_t i = 0; i < size; i++)
        bytes[i] = cx_scan_byte(scan);
    cx_scan_text(scan, "\"");
}

uint8_t cx_scan_byte(cx_scan *scan)
{
    /* One more than the digit's value; 0: no digit. */
    static const uint8_t values[256] = {
        ['0'] = 1,  ['1'] = 2,  ['2'] = 3,  ['3'] = 4,  ['4'] = 5,  ['5'] = 6,
        ['6'] = 7,  ['7'] = 8,  ['8'] = 9,  ['9'] = 10, ['a'] = 11, ['b'] = 12,
        ['c'] = 13, ['d'] = 14, ['e'] = 15, ['f'] = 16,
    };
    unsigned high = values[(uint8_t)scan->at[0]];
    unsigned low = high == 0 ? 0 : values[(uint8_t)scan->at[1]];

    if (low == 0) {
        scan->failed = true;
        return 0;
    }
    scan->at += 2;
    return (uint8_t)((high - 1) << 4 | (low - 1));
}
