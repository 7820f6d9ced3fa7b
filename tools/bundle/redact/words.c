/* Whether a word is an ordinary word of logs (words.txt). Near a word such as "password", any other may be the secret. */
#include <ctype.h>
#include <string.h>

#include "redact_private.h"

enum { WORD_MAX = 24 };

/* The Makefile knows that this object depends on the file. */
__asm__(".pushsection .rodata\n"
        ".hidden redact_words, redact_words_end\n"
        "redact_words: .incbin \"tools/bundle/redact/words.txt\"\n"
        "redact_words_end: .byte 0\n"
        ".popsection");
extern const char redact_words[] __attribute__((visibility("hidden")));
extern const char redact_words_end[] __attribute__((visibility("hidden")));

static uint8_t lower(uint8_t letter)
{
    return isupper(letter) ? letter | 0x20 : letter;
}

/* A binary search among the lines of words.txt. Its comments sort before every word. */
static bool is_word(const uint8_t *word, size_t size)
{
    size_t low = 0, high = (size_t)((uintptr_t)redact_words_end - (uintptr_t)redact_words);

    while (low < high) {
        size_t line = low + (high - low) / 2, same = 0;

        while (line > low && redact_words[line - 1] != '\n')
            line--;
        while (same < size && redact_words[line + same] != '\n' &&
               lower(word[same]) == (uint8_t)redact_words[line + same])
            same++;
        if (same == size && redact_words[line + same] == '\n')
            return true;
        if (same == size || lower(word[same]) < (uint8_t)redact_words[line + same])
            high = line;
        else
            low = line + strcspn(redact_words + line, "\n") + 1;
    }
    return false;
}

bool redact_is_listed(const char *list, cx_bytes text, size_t at, size_t size)
{
    char word[WORD_MAX + 2] = " ";

    if (size == 0 || size > WORD_MAX || at + size > text.size)
        return false;
    for (size_t i = 0; i < size; i++)
        word[i + 1] = (char)lower(text.data[at + i]);
    word[size + 1] = ' ';
    return memmem(list, strlen(list), word, size + 2) != NULL;
}

/* Also with one of the usual endings. */
static bool has_stem(cx_bytes text, size_t at, size_t size)
{
    static const char *const endings[] = {"",      "s",   "es",  "d",    "ed",   "ing",  "ly",
                                          "er",    "ers", "ion", "ions", "able", "ment", "ity",
                                          "ation", "or",  "al",  "ive",  "y",    "ance", "ence"};

    for (size_t i = 0; i < CX_COUNT(endings); i++) {
        size_t ending = strlen(endings[i]);

        if (size >= ending + REDACT_STRANGE_MIN &&
            redact_is_at(text, at + size - ending, endings[i], true) &&
            is_word(text.data + at, size - ending))
            return true;
    }
    return false;
}

static bool is_known(cx_bytes text, size_t at, size_t size)
{
    static const char *const beginnings[] = {"un",  "re",  "in",  "non",  "mis",
                                             "dis", "pre", "sub", "auto", "de"};

    if (has_stem(text, at, size))
        return true;
    for (size_t i = 0; i < CX_COUNT(beginnings); i++) {
        size_t beginning = strlen(beginnings[i]);

        if (size >= beginning + REDACT_STRANGE_MIN && redact_is_at(text, at, beginnings[i], true) &&
            has_stem(text, at + beginning, size - beginning))
            return true;
    }
    return false;
}

/* `mail.example.org`, `login.php`: a dot and a short ending in small letters. */
static bool is_file_or_host(cx_bytes text, size_t at, size_t size)
{
    size_t ending = 0;

    while (ending < size && islower(text.data[at + size - 1 - ending]))
        ending++;
    return ending >= 1 && ending <= 5 && ending + 1 < size &&
           text.data[at + size - 1 - ending] == '.';
}

/* `0822455D0A16`: letters and digits without a word. */
static bool is_mixed(cx_bytes text, size_t at, size_t size)
{
    size_t letters = 0, digits = 0, run = 0;

    for (size_t i = at; i < at + size; i++) {
        run = isalpha(text.data[i]) ? run + 1 : 0;
        letters += run > 0;
        digits += isdigit(text.data[i]) != 0;
        if (run >= REDACT_STRANGE_MIN || text.data[i] == ':')
            return false;
    }
    return size >= 8 && letters >= 2 && digits >= 2;
}

bool redact_is_ordinary(cx_bytes text, size_t at, size_t size)
{
    size_t end = at + size;

    for (size_t i = at + 1; i + 1 < end; i++)
        if (text.data[i] == '=' && text.data[i + 1] != '=')
            return true; /* that is another name and its value */
    if (redact_is_at(text, at, "0x", false) ||
        (text.data[end - 1] == '=' && redact_span(text, at, size, redact_is_word) == size - 1))
        return true;
    if (redact_is_random(text, at, size))
        return false;
    if (redact_is_any(text, at, "/-.~$%") || is_file_or_host(text, at, size))
        return true;
    for (size_t i = at; i < end; i++)
        if (redact_is_any(text, i, "(\\<>") ||
            (text.data[i] == '@' && i > at &&
             redact_span(text, i + 1, end - i - 1, redact_is_name) > 2)) /* ada@web1 */
            return true;
    if (is_mixed(text, at, size))
        return false;
    while (at < end) {
        size_t from = at;

        while (at < end && isupper(text.data[at]))
            at++;
        if (at - from > 1) /* ECONNREFUSED */
            continue;
        while (at < end && (islower(text.data[at]) || text.data[at] >= 0x80))
            at++;
        if (at - from >= REDACT_STRANGE_MIN && text.data[from] != 0xe2 /* … */ &&
            !is_known(text, from, at - from))
            return false;
        at += at == from;
    }
    return true;
}
