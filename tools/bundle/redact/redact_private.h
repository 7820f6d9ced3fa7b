/* What the files of the redactor share; for them alone. */
#pragma once

#include <stddef.h>
#include <string.h>
#include <strings.h>

#include "redact.h"

#define REDACT_MARK "<redacted:"

/* A secret that was found: `keep` bytes stay, the next `cut` bytes are replaced by a mark. */
typedef struct redact_hit {
    size_t keep, cut;
    cx_secret kind;
    bool quoted; /* the mark needs quotes, or JSON would not be JSON any more */
} redact_hit;

/* Fills in the hit. False: there is nothing to cut. */
static inline bool redact_set_hit(redact_hit *hit, size_t keep, size_t cut, cx_secret kind)
{
    *hit = (redact_hit){.keep = keep, .cut = cut, .kind = kind};
    return cut > 0;
}

/* All look at text.data[at]; `at` begins a word. */
bool redact_shape(cx_bytes text, size_t at, redact_hit *hit);   /* shape.c */
bool redact_url(cx_bytes text, size_t at, redact_hit *hit);     /* url.c */
bool redact_named(cx_bytes text, size_t at, redact_hit *hit);   /* named.c */
bool redact_command(cx_bytes text, size_t at, redact_hit *hit); /* command.c */
bool redact_format(cx_bytes text, size_t at, redact_hit *hit);  /* format.c */

/* The patterns of rule.c, and which of them may have a byte at their first places: a bit each. */
enum { REDACT_RULES_MAX = 448, REDACT_PLACES = 3 };
typedef struct redact_group {
    cx_secret kind;
    const char *const *patterns;
    size_t count;
} redact_group;
extern const redact_group redact_groups[]; /* patterns.c; the last is empty */

typedef struct redact_rules {
    const char *patterns[REDACT_RULES_MAX];
    cx_secret kinds[REDACT_RULES_MAX];
    uint64_t bytes[REDACT_PLACES][256][REDACT_RULES_MAX / 64];
    uint64_t any[REDACT_PLACES][REDACT_RULES_MAX / 64];
    uint64_t lines[REDACT_RULES_MAX / 64]; /* those that begin a line */
    const char *row; /* what the last heading said of the lines below it, or NULL */
    size_t misses;
    size_t depth; /* of the text of JSON that is looked at, in others */
} redact_rules;
void redact_open_rules(redact_rules *rules);
bool redact_rule(redact_rules *rules, cx_bytes text, size_t at, redact_hit *hit);

/* Takes out what stands below the name of a secret in a table or a CSV file (table.c). */
void redact_tables(cx_buffer *text, cx_redactions *found);
void redact_add_mark(cx_buffer *out, cx_secret kind, bool quoted, cx_redactions *found);

enum { REDACT_NAME_MAX = 128, REDACT_URL_MAX = 512 };

/* What a name says of its value (name.c). */
typedef enum redact_name_kind {
    REDACT_OTHER_NAME,
    REDACT_LIKELY_NAME, /* a secret if it looks random: `key`, `auth` */
    REDACT_CODE_NAME,   /* `pin`, `otp`: a secret if it is a number of some digits, or made up */
    REDACT_PASS_NAME,   /* `pass`, `pwd`: a secret unless it is a path or a figure */
    REDACT_SECRET_NAME,
} redact_name_kind;

/* How many bytes a name has; also letters beyond ASCII, but no quotes and signs. */
size_t redact_name_size(cx_bytes text, size_t at);
redact_name_kind redact_name_of(cx_bytes text, size_t at, size_t size);

/* A name and what follows it up to its value. */
typedef struct redact_key {
    size_t at, size;
    redact_name_kind kind;
    size_t value;   /* where the value begins */
    char separator; /* = : > ( , or ' ' */
    bool quoted;    /* the name is in quotes, as in JSON */
    bool spaced;    /* blanks around the separator */
    bool leads;     /* nothing before it in its line but blanks and dashes */
    bool starts;    /* the same, but the prefix of a comment or trace may come first */
    size_t indent;  /* the column of a name that leads */
} redact_key;

enum {
    REDACT_JUDGED_MAX = 256, /* bytes that decide whether an unquoted value is a secret */
    REDACT_BEFORE_MAX = 80,  /* how far a sentence is read back */
    REDACT_TAIL_MAX = 160,   /* how far it is read forward */
    REDACT_LONG_MIN = 16,    /* of a token in a sentence */
    REDACT_PLAIN_MIN = 6,    /* of a password that is a word, in a sentence */
};

/* key.c: the name that begins at `at`, if it is one of a secret; what stands around it. */
bool redact_take_name(cx_bytes text, size_t at, redact_key *named);
void redact_look_before(cx_bytes text, redact_key *named);
bool redact_look_after(cx_bytes text, redact_key *named); /* false: no separator and no value */

/* words.c: the ordinary words of logs. */
enum { REDACT_STRANGE_MIN = 4 }; /* shorter words are too many to tell */
bool redact_is_ordinary(cx_bytes text, size_t at, size_t size);
/* Whether it is one of the words, which have a blank before and after each. */
bool redact_is_listed(const char *list, cx_bytes text, size_t at, size_t size);

/* clause.c: the secret after a name without a separator; after a word of a login. */
bool redact_clause_name(cx_bytes text, const redact_key *named, redact_hit *hit);
bool redact_clause(cx_bytes text, size_t at, redact_hit *hit);
bool redact_is_password(cx_bytes text, const redact_key *named);

/* named.c: a value without quotes. */
bool redact_goes_on(cx_bytes text, const redact_key *named, size_t at, bool whole_line);
bool redact_is_secret(cx_bytes text, const redact_key *named, size_t at, size_t size);

/* sentence.c: a word; the same without the signs that end a sentence, a list or a bracket. */
size_t redact_word_size(cx_bytes text, size_t at);
size_t redact_bare_word(cx_bytes text, size_t at, size_t size);
size_t redact_line_start(cx_bytes text, size_t at);
/* Whether the words before tell of a failure: `could not read the token: …`. */
bool redact_is_complaint(cx_bytes text, size_t at);
/* `…: value` in the midst of a line: the size of the secret, or 0. */
size_t redact_told_size(cx_bytes text, const redact_key *named);
size_t redact_list_size(cx_bytes text, const redact_key *named, size_t size);
/* What a value looks like (value.c). */
bool redact_is_random(cx_bytes text, size_t at, size_t size);  /* like a generated key */
bool redact_is_made_up(cx_bytes text, size_t at, size_t size); /* no word, path or figure */
bool redact_is_path(cx_bytes text, size_t at, size_t size);    /* `/…`, `./…`, `~/…` */
/* The dozen words and more from which a wallet or a recovery key is made again. */
bool redact_is_seed(cx_bytes text, size_t at, size_t size);
bool redact_is_code(cx_bytes text, size_t at, size_t size);    /* four to ten digits, `483-920` */
bool redact_is_nothing(cx_bytes text, size_t at, size_t size); /* `null`, `***`, `${NAME}` */
bool redact_is_prose(cx_bytes text, size_t at, size_t size);   /* `is`, `for`, `the` */
bool redact_is_wordy(cx_bytes text, size_t at, size_t size);   /* like the name of a function */
bool redact_is_state(cx_bytes text, size_t at, size_t size);   /* one word: `expired` */
bool redact_is_message(cx_bytes text, size_t at, size_t size); /* a sentence about a failure */

/* The length of a mark that stands there, or 0. */
size_t redact_mark_size(cx_bytes text, size_t at);
/* These run for every word of a text, so they are inline. */

/* Whether `word` stands at `at`. */
static inline bool redact_is_at(cx_bytes text, size_t at, const char *word, bool any_case)
{
    const char *here;
    size_t size;

    /* Nearly always the first bytes differ in more than their case, which saves two calls. */
    if (at < text.size && word[0] != '\0' && (text.data[at] | 0x20) != ((uint8_t)word[0] | 0x20))
        return false;
    size = strlen(word);
    if (at > text.size || text.size - at < size)
        return false;
    here = (const char *)text.data + at;
    return any_case ? strncasecmp(here, word, size) == 0 : memcmp(here, word, size) == 0;
}

/* How many bytes from `at` on are of the class, at most so many: hostile text must not make the time
 * grow with its square. */
typedef bool redact_class(uint8_t byte);
static inline size_t redact_span(cx_bytes text, size_t at, size_t size_max, redact_class *is_of)
{
    size_t size = 0;

    while (size < size_max && at + size < text.size && is_of(text.data[at + size]))
        size++;
    return size;
}

enum {
    REDACT_LETTER = 1, /* A-Z a-z 0-9 */
    REDACT_LINE = 2,   /* _ */
    REDACT_DASH = 4,   /* - */
    REDACT_DOT = 8,    /* . */
    REDACT_PLUS = 16,  /* + / */
    REDACT_SIGN = 32,  /* ~ = */
    REDACT_BLANK = 64,
    REDACT_BREAK = 128, /* CR LF */
    REDACT_AFTER = 256, /* what stands between a name and its value */
    REDACT_OF_TOKEN =
        REDACT_LETTER | REDACT_LINE | REDACT_DASH | REDACT_DOT | REDACT_PLUS | REDACT_SIGN,
};
extern const uint16_t redact_classes[256]; /* redact.c */

static inline bool redact_is_word(uint8_t byte) /* A-Z a-z 0-9 _ */
{
    return (redact_classes[byte] & (REDACT_LETTER | REDACT_LINE)) != 0;
}

static inline bool redact_is_base64(uint8_t byte) /* A-Z a-z 0-9 + / */
{
    return (redact_classes[byte] & (REDACT_LETTER | REDACT_PLUS)) != 0;
}

static inline bool redact_is_url64(uint8_t byte) /* A-Z a-z 0-9 - _ */
{
    return (redact_classes[byte] & (REDACT_LETTER | REDACT_LINE | REDACT_DASH)) != 0;
}

static inline bool redact_is_name(uint8_t byte) /* A-Z a-z 0-9 _ - . */
{
    return (redact_classes[byte] & (REDACT_LETTER | REDACT_LINE | REDACT_DASH | REDACT_DOT)) != 0;
}

static inline bool redact_is_token(uint8_t byte) /* and ~ + / = */
{
    return (redact_classes[byte] & REDACT_OF_TOKEN) != 0;
}

static inline bool redact_is_digit(uint8_t byte)
{
    return byte >= '0' && byte <= '9';
}

static inline bool redact_is_of_url(uint8_t byte)
{
    return byte > ' ' && byte != 0x7f && byte != '"' && byte != '\'' && byte != '<' &&
           byte != '>' && byte != '`' && byte != '\\';
}

static inline bool redact_is_blank(uint8_t byte)
{
    return (redact_classes[byte] & REDACT_BLANK) != 0;
}

static inline bool redact_is_space(uint8_t byte)
{
    return (redact_classes[byte] & (REDACT_BLANK | REDACT_BREAK)) != 0;
}

static inline bool redact_is_any(cx_bytes text, size_t at, const char *bytes)
{
    while (at < text.size && *bytes != '\0' && text.data[at] != (uint8_t)*bytes)
        bytes++; /* a few: faster than a call */
    return at < text.size && *bytes != '\0';
}

static inline size_t redact_blanks(cx_bytes text, size_t at)
{
    return redact_span(text, at, REDACT_NAME_MAX, redact_is_blank);
}

static inline size_t redact_line_end(cx_bytes text, size_t at)
{
    const uint8_t *end = at < text.size ? memchr(text.data + at, '\n', text.size - at) : NULL;

    return end == NULL ? text.size : (size_t)(end - text.data);
}

/* The same, or so many bytes on when the line is longer: for what is asked for every name of a text, which
 * may be one line. */
static inline size_t redact_line_end_within(cx_bytes text, size_t at, size_t size_max)
{
    if (at < text.size && text.size - at > size_max)
        text.size = at + size_max;
    return redact_line_end(text, at);
}

/* Whether the rest of the line, or what is near of it, has the words. */
static inline bool redact_line_has(cx_bytes text, size_t at, const char *words)
{
    size_t end = redact_line_end_within(text, at, 400);

    return at < end && memmem(text.data + at, end - at, words, strlen(words)) != NULL;
}

/* A quote and the backslashes before it: how many bytes, or 0. */
size_t redact_quote(cx_bytes text, size_t at);
/* What a quote that is written with so many backslashes encloses: up to the next one that is written
 * the same way, else to the end of the line. */
size_t redact_quoted(cx_bytes text, size_t from, size_t quote);
/* Whether a text in JSON begins there: `"message":"…`. */
bool redact_begins_text(cx_bytes text, size_t at);

/* An argument of a command, as a shell, a list in JSON or YAML and /proc/PID/cmdline write it (argument.c). */
typedef struct redact_argument {
    size_t at, size; /* without the quotes around it; those between its parts are in it */
    size_t end;      /* after them */
} redact_argument;

void redact_take_argument(cx_bytes text, size_t at, redact_argument *argument);
/* The value at `at` that is one word with the option that begins at `option`: `-p…`, `-p"…"`, `'-p…'`. */
bool redact_joined_argument(cx_bytes text, size_t option, size_t at, redact_argument *value);
/* The argument after the one that ends at `end`, also on the next line. */
bool redact_next_argument(cx_bytes text, size_t end, redact_argument *next);

/* How much an escape such as \n of a JSON text takes there: 2, or 0. */
size_t redact_escape(cx_bytes text, size_t at);
