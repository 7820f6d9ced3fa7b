/* Secrets by their place in a command that is known: `curl -u user:…`, `mysql -p…`, `sshpass -p …`. */
#include <ctype.h>
#include <string.h>

#include "redact_private.h"

enum { COMMAND_MAX = 400, TOKEN_MIN = 15, KEY_MIN = 20 };

/* ---- arguments */

static bool ends_argument(cx_bytes text, size_t at)
{
    return at >= text.size || text.data[at] == '\0' || redact_is_space(text.data[at]) ||
           redact_is_any(text, at, "|;&)`") || redact_escape(text, at) > 0;
}

void redact_take_argument(cx_bytes text, size_t at, redact_argument *argument)
{
    size_t quote = redact_quote(text, at);

    argument->at = at + quote;
    argument->size = 0;
    if (quote > 0) {
        argument->size = redact_quoted(text, argument->at, quote);
    } else {
        while (!ends_argument(text, at + argument->size) &&
               !(redact_is_any(text, at + argument->size, ",\"'")))
            argument->size++;
    }
    argument->end = argument->at + argument->size;
    argument->end += quote > 0 ? redact_quote(text, argument->end) : 0;
}

/* Whether `at` is in a list such as [notify, --key, …], as YAML has it without quotes. */
static bool is_in_list(cx_bytes text, size_t at)
{
    for (size_t from = at; from > 0 && at - from < COMMAND_MAX; from--) {
        if (text.data[from - 1] == '[')
            return true;
        if (text.data[from - 1] == ']' || text.data[from - 1] == '\n')
            return false;
    }
    return false;
}

bool redact_next_argument(cx_bytes text, size_t end, redact_argument *next)
{
    size_t quote = redact_quote(text, end), at = end + quote;
    size_t blanks = redact_blanks(text, at), line;
    bool listed = false;

    if (at < text.size && text.data[at] == '\0') {
        at++;
        return !redact_is_any(text, at, "-") &&
               (redact_take_argument(text, at, next), next->size > 0);
    }
    at += blanks;
    if (redact_is_any(text, at, ",") && (quote > 0 || is_in_list(text, end))) {
        listed = quote > 0;
        at++;
        at += redact_span(text, at, REDACT_NAME_MAX, redact_is_space);
    } else if (redact_is_any(text, at, "\\\r\n") &&
               redact_quote(text, at) == 0) { /* the next line */
        bool goes_on = text.data[at] == '\\' && redact_is_any(text, at + 1, "\r\n");

        if (text.data[at] == '\\' && !goes_on)
            return false;
        line = redact_line_end(text, at) + 1;
        at = line + redact_blanks(text, line);
        if (redact_is_at(text, at, "- ", false))
            at += 1 + redact_blanks(text, at + 1);
        else if (!goes_on)
            return false;
    } else if (blanks == 0) {
        return false;
    }
    if (at >= text.size || (listed && redact_quote(text, at) == 0))
        return false;
    redact_take_argument(text, at, next);
    return next->size > 0 && text.data[next->at] != '-';
}

/* ---- options of one letter */

static const struct {
    const char *program;
    char letter;
    char before; /* what ends the user's name, or 0: all of it is the secret */
    bool apart;  /* an argument of its own; else also attached */
} options[] = {
    {"curl", 'b', '=', true},       {"curl", 'u', ':', false},      {"curl", 'U', ':', false},
    {"curl", 'E', ':', true},       {"http", 'a', ':', true},       {"https", 'a', ':', true},
    {"ab", 'A', ':', true},         {"ab", 'P', ':', true},         {"etcdctl", 'u', ':', true},
    {"smbclient", 'U', '%', false}, {"rpcclient", 'U', '%', false}, {"net", 'U', '%', false},
    {"sshpass", 'p', 0, false},     {"redis-cli", 'a', 0, true},    {"valkey-cli", 'a', 0, true},
    {"ldappasswd", 's', 0, true},   {"snmpwalk", 'c', 0, true},     {"snmpget", 'c', 0, true},
    {"snmpset", 'c', 0, true},      {"snmpwalk", 'A', 0, true},     {"snmpget", 'A', 0, true},
    {"snmpget", 'X', 0, true},      {"snmpset", 'A', 0, true},      {"snmpset", 'X', 0, true},
    {"snmpwalk", 'X', 0, true},     {"winexe", 'U', '%', false},    {"ssh-keygen", 'N', 0, true},
    {"7z", 'p', 0, false},          {"7za", 'p', 0, false},         {"rar", 'p', 0, false},
    {"unrar", 'p', 0, false},       {"openssl", 'k', 0, true},      {"openssl", 'K', 0, true},
    {"nsupdate", 'y', ':', true},   {"dig", 'y', ':', true},        {"check_http", 'a', ':', true},
    {"ss-server", 'k', 0, true},    {"ss-local", 'k', 0, true},
};

/* These take the password in the same argument only: `-p shop` is a question and a database. */
static const char *const attached[] = {"mysql",      "mysqldump", "mysqladmin",   "mysqlimport",
                                       "mysqlcheck", "mysqlshow", "mysqlbinlog",  "mariadb",
                                       "mysqlsh",    "mysqlslap", "mariadb-dump", "mariadb-admin",
                                       "xtrabackup", "mydumper",  "mariabackup",  "innobackupex"};

/* Where the command begins that the argument at `at` belongs to, as far as it matters. */
static size_t command_start(cx_bytes text, size_t at)
{
    size_t from = at;

    while (from > 0 && at - from < COMMAND_MAX) {
        uint8_t before = text.data[from - 1];

        if (before == '|' || before == ';' || before == '&' || before == '`')
            break;
        if (before == '\n') {
            size_t last = from - 1;

            while (last > 0 && redact_is_space(text.data[last - 1]))
                last--;
            if (last == 0 || (strchr("\\,[", text.data[last - 1]) == NULL &&
                              !redact_is_at(text, from + redact_blanks(text, from), "- ", false)))
                break;
        }
        from--;
    }
    return from;
}

static bool has_word(cx_bytes text, size_t from, size_t end, const char *word)
{
    size_t size = strlen(word);

    while (from + size <= end) {
        const uint8_t *found = memmem(text.data + from, end - from, word, size);
        size_t at = found == NULL ? 0 : (size_t)(found - text.data);

        if (found == NULL)
            return false;
        if ((at == 0 || !redact_is_name(text.data[at - 1])) &&
            (at + size >= text.size || !redact_is_name(text.data[at + size])))
            return true;
        from = at + 1;
    }
    return false;
}

static bool is_number(cx_bytes text, size_t at, size_t size)
{
    for (size_t i = at; i < at + size; i++)
        if (!isdigit(text.data[i]) && text.data[i] != ':')
            return false;
    return true;
}

static bool hit_part(cx_bytes text, size_t begin, size_t at, size_t size, char before,
                     redact_hit *hit)
{
    size_t from = at, end = at + size, mark;

    if (before != 0) { /* a mark has a colon, too */
        while (from < end && text.data[from] != (uint8_t)before)
            from += (mark = redact_mark_size(text, from)) > 0 ? mark : 1;
        from++;
        if (redact_is_random(text, at, from - 1 - at) &&
            (from == end || from - 1 - at >= KEY_MIN)) { /* curl -u KEY:, -u KEY:x */
            from = at;
            end -= text.data[end - 1] == ':';
        }
    }
    if (from >= end || redact_mark_size(text, from) == end - from ||
        redact_is_nothing(text, from, end - from) ||
        (before != 0 && is_number(text, from, end - from)))
        return false;
    *hit = (redact_hit){.keep = from - begin, .cut = end - from, .kind = CX_SECRET_ARGUMENT};
    return true;
}

static bool option_value(cx_bytes text, size_t at, bool apart, char before, redact_hit *hit)
{
    redact_argument value;

    redact_take_argument(text, at, &value);
    if (value.size > 2)
        return !apart && hit_part(text, at, at + 2, value.size - 2, before, hit);
    return redact_next_argument(text, at + 2, &value) &&
           hit_part(text, at, value.at, value.size, before, hit);
}

/* Where the word before `at` begins; *end is where it ends. */
static size_t word_before(cx_bytes text, size_t at, size_t *end)
{
    while (at > 0 && redact_is_blank(text.data[at - 1]))
        at--;
    *end = at;
    while (at > 0 && *end - at < REDACT_NAME_MAX && !redact_is_space(text.data[at - 1]))
        at--;
    return at;
}

static bool has_attached(cx_bytes text, size_t at)
{
    size_t from = command_start(text, at);

    for (size_t i = 0; i < CX_COUNT(attached); i++)
        if (has_word(text, from, at, attached[i]))
            return true;
    return false;
}

/* Of most programs, -p, -P, -w and -W take a password. Of these, a folder, a pattern, a port. */
static const char *const others[] = {"mkdir", "cp",   "install", "grep",  "egrep",
                                     "ssh",   "scp",  "rsync",   "xargs", "tar",
                                     "ps",    "perl", "lpr",     "rg",    "rmdir"};
/* In a command with one of these, even an ordinary word is one. */
static const char *const users[] = {"-u",
                                    "-U",
                                    "-D",
                                    "-a",
                                    "-x",
                                    "--user",
                                    "--username",
                                    "--principal",
                                    "useradd",
                                    "usermod",
                                    "zip",
                                    "unzip",
                                    "doveadm",
                                    "kadmin",
                                    "unlock-keychain",
                                    "gpg-preset-passphrase",
                                    "add-generic-password",
                                    "add-internet-password",
                                    "bcp",
                                    "beeline",
                                    "cqlsh",
                                    "ipa-client-install",
                                    "ipmitool",
                                    "ldapadd",
                                    "ldapcompare",
                                    "ldapdelete",
                                    "ldapmodify",
                                    "ldappasswd",
                                    "ldapsearch",
                                    "ldapwhoami",
                                    "login",
                                    "mongo",
                                    "mongodump",
                                    "mongoexport",
                                    "mongorestore",
                                    "mongosh",
                                    "mosquitto_pub",
                                    "mosquitto_sub",
                                    "rdesktop",
                                    "sqlcmd",
                                    "ssh-keygen"};

static bool has_one_of(cx_bytes text, size_t at, const char *const *words, size_t count)
{
    size_t from = command_start(text, at);

    for (size_t i = 0; i < count; i++)
        if (has_word(text, from, at, words[i]))
            return true;
    return false;
}

/* Neither a port nor a path. */
static bool is_word(cx_bytes text, size_t at, size_t size)
{
    return size >= REDACT_STRANGE_MIN &&
           (!is_number(text, at, size) ||
            (size >= REDACT_PLAIN_MIN && redact_is_code(text, at, size))) &&
           !redact_is_any(text, at, "/.~$") && memmem(text.data + at, size, "://", 3) == NULL;
}

static bool letter_option(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t from = SIZE_MAX;
    char letter = (char)text.data[at + 1];

    if (at > 0 && text.data[at - 1] != '\0' && !redact_is_space(text.data[at - 1]) &&
        !redact_is_any(text, at - 1, "\"'!")) /* Nagios has ! between arguments */
        return false;
    for (size_t i = 0; i < CX_COUNT(options); i++) {
        if (options[i].letter != letter)
            continue;
        from = from == SIZE_MAX ? command_start(text, at) : from;
        if (has_word(text, from, at, options[i].program) &&
            option_value(text, at, options[i].apart, options[i].before, hit))
            return true;
    }
    if (strchr("kta", letter) != NULL) { /* a token, whatever the program */
        redact_argument value;

        redact_take_argument(text, at, &value);
        if (value.size == 2 && redact_next_argument(text, at + 2, &value) &&
            value.size >= TOKEN_MIN &&
            redact_span(text, value.at, value.size, redact_is_url64) == value.size &&
            redact_is_random(text, value.at, value.size))
            return hit_part(text, at, value.at, value.size, 0, hit);
    }
    if (strchr("pPwW", letter) != NULL && !has_attached(text, at)) {
        redact_argument value;

        redact_take_argument(text, at, &value);
        if (value.size == 2 && redact_next_argument(text, at + 2, &value) &&
            is_word(text, value.at, value.size) &&
            !has_one_of(text, at, others, CX_COUNT(others)) &&
            (!redact_is_ordinary(text, value.at, value.size) ||
             has_one_of(text, at, users, CX_COUNT(users))))
            return hit_part(text, at, value.at, value.size, 0, hit);
    }
    if (letter != 'p' || ends_argument(text, at + 2) || redact_is_any(text, at + 2, "\","))
        return false;
    if (has_attached(text, at)) {
        size_t quote = redact_quote(text, at + 2);
        redact_argument value;

        redact_take_argument(text, quote > 0 ? at + 2 : at, &value);
        return quote > 0 ? hit_part(text, at, value.at, value.size, 0, hit)
                         : hit_part(text, at, at + 2, value.size - 2, 0, hit);
    }
    return false;
}

/* `--user name:…`, as curl, etcdctl, skopeo and others have it. */
static bool login_option(cx_bytes text, size_t at, redact_hit *hit)
{
    static const char *const names[] = {"--user",    "--proxy-user", "--creds",     "--auth",
                                        "--userpwd", "--src-creds",  "--dest-creds"};

    for (size_t i = 0; i < CX_COUNT(names); i++) {
        size_t end = at + strlen(names[i]);
        redact_argument value;

        if (!redact_is_at(text, at, names[i], false) ||
            (end < text.size && redact_is_name(text.data[end])))
            continue;
        if (redact_is_any(text, end, "="))
            redact_take_argument(text, end + 1, &value);
        else if (!redact_next_argument(text, end, &value))
            return false;
        return hit_part(text, at, value.at, value.size, ':', hit);
    }
    return false;
}

/* ---- passwords that a command prints for another one */

/* `--password-command "echo …"`, `BORG_PASSCOMMAND='echo …'`, `passwordeval "printf …"` */
static bool prints_password(cx_bytes text, size_t at)
{
    static const char *const names[] = {"command", "cmd", "eval"};
    bool runs = false;

    for (size_t from = at; from > 0 && at - from < REDACT_NAME_MAX; from--) {
        if (redact_is_any(text, from - 1, "\n|;&"))
            return false;
        for (size_t i = 0; i < CX_COUNT(names); i++)
            runs |= redact_is_at(text, from - 1, names[i], true);
        if (runs && redact_is_at(text, from - 1, "pass", true))
            return true;
    }
    return false;
}

/* Whether what is printed goes to a command that reads a secret or to its file: `… | docker login
 * --password-stdin`, `… > ~/.passwd-s3fs`, but not `… | grep password`. A shell's trace has the two on two lines. */
static bool is_piped(cx_bytes text, size_t from)
{
    static const char *const readers[] = {
        "passw", "stdin",  "sudo -S", "with-token", "kinit",  "kadmin",
        "join",  "login",  "secret",  "cryptsetup", "-fd 0",  "credential",
        "vault", "cookie", "token",   "load-key",   "unlock", "decrypt"};
    static const char *const filters[] = {"grep", "egrep", "sed", "awk", "tee", "wc", "cut", "jq"};
    size_t line = redact_line_end_within(text, from, COMMAND_MAX), end = line;
    size_t at = from;

    while (at < end && !redact_is_any(text, at, "|>"))
        at++;
    if (at++ == end) {
        if (!redact_is_at(text, line, "\n+", false))
            return false;
        at = line + 2;
        end = redact_line_end_within(text, at, COMMAND_MAX);
    }
    at += redact_blanks(text, at);
    for (size_t i = 0; i < CX_COUNT(filters); i++)
        if (redact_is_at(text, at, filters[i], false))
            return false;
    for (size_t i = 0; i < CX_COUNT(readers) && at < end; i++)
        if (memmem(text.data + at, end - at, readers[i], strlen(readers[i])) != NULL)
            return true;
    return false;
}

/* `--vault-password-file <(echo …)`: whether the option before names a secret. */
static bool is_file_of_secret(cx_bytes text, size_t at)
{
    static const char *const names[] = {"pass", "psk", "secret", "token"};
    size_t end, from = word_before(text, at, &end);

    for (size_t i = 0; i < CX_COUNT(names); i++)
        if (memmem(text.data + from, end - from, names[i], strlen(names[i])) != NULL)
            return true;
    return false;
}

static bool find_echoed_secret(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t from = at + (redact_is_at(text, at, "echo ", false) ? 5 : 7);
    bool is_file = at >= 2 && redact_is_at(text, at - 2, "<(", false); /* private-key <(echo …) */
    redact_argument value = {0};
    const uint8_t *colon;

    if ((!redact_is_at(text, at, "echo ", false) && !redact_is_at(text, at, "printf ", false)) ||
        (!is_piped(text, from) && !prints_password(text, at) && !is_file))
        return false;
    if (redact_is_any(text, from, "-")) /* echo -n */
        from += redact_span(text, from, REDACT_NAME_MAX, redact_is_name) + 1;
    if (from >= text.size)
        return false;
    value.end = from - 1;
    while (redact_next_argument(text, value.end, &value) && redact_is_any(text, value.at, "%"))
        continue; /* printf's format */
    if (value.at < from || value.size == 0 ||
        (is_file &&
         ((!redact_is_made_up(text, value.at, value.size) && !is_file_of_secret(text, at - 2)) ||
          memchr(text.data + value.at, '$', value.size) != NULL)))
        return false;
    colon = memchr(text.data + value.at, ':', value.size); /* root:… | chpasswd */
    return hit_part(text, at, value.at, value.size,
                    colon != NULL && redact_line_has(text, value.end, "chpasswd") ? ':' : 0, hit);
}

/* `/u:ada /p:…`, as programs of Windows have it. */
static bool slash_option(cx_bytes text, size_t at, redact_hit *hit)
{
    size_t from = command_start(text, at);
    redact_argument value;

    if (memmem(text.data + from, redact_line_end_within(text, at, COMMAND_MAX) - from, "/u:", 3) ==
        NULL)
        return false;
    redact_take_argument(text, at + 3, &value);
    return hit_part(text, at, value.at, value.size, 0, hit);
}

bool redact_command(cx_bytes text, size_t at, redact_hit *hit)
{
    switch (text.data[at]) {
    case '/': return redact_is_at(text, at, "/p:", false) && slash_option(text, at, hit);
    case '-':
        if (at + 2 >= text.size)
            return false;
        return text.data[at + 1] == '-'
                   ? login_option(text, at, hit)
                   : isalpha(text.data[at + 1]) && letter_option(text, at, hit);
    case 'e':
    case 'p': return find_echoed_secret(text, at, hit);
    default: return false;
    }
}
