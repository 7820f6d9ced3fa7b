/* Secrets by their place in a command that is known: `curl -u user:…`, `mysql -p…`, `sshpass -p …`. */
#include <ctype.h>
#include <string.h>

#include "redact_private.h"

enum { COMMAND_MAX = 400, TOKEN_MIN = 15, KEY_MIN = 20 };

/* ---- options of one letter */

static const struct {
    const char *program;
    char letter;
    char before; /* what ends the user's name, or 0: all of it is the secret */
} options[] = {
    {"curl", 'b', '='},      {"curl", 'u', ':'},      {"curl", 'U', ':'},
    {"curl", 'E', ':'},      {"http", 'a', ':'},      {"https", 'a', ':'},
    {"ab", 'A', ':'},        {"ab", 'P', ':'},        {"etcdctl", 'u', ':'},
    {"smbclient", 'U', '%'}, {"rpcclient", 'U', '%'}, {"net", 'U', '%'},
    {"sshpass", 'p', 0},     {"redis-cli", 'a', 0},   {"valkey-cli", 'a', 0},
    {"ldappasswd", 's', 0},  {"snmpwalk", 'c', 0},    {"snmpget", 'c', 0},
    {"snmpset", 'c', 0},     {"snmpwalk", 'A', 0},    {"snmpget", 'A', 0},
    {"snmpget", 'X', 0},     {"snmpset", 'A', 0},     {"snmpset", 'X', 0},
    {"snmpwalk", 'X', 0},    {"winexe", 'U', '%'},    {"ssh-keygen", 'N', 0},
    {"7z", 'p', 0},          {"7za", 'p', 0},         {"rar", 'p', 0},
    {"unrar", 'p', 0},       {"openssl", 'k', 0},     {"openssl", 'K', 0},
    {"nsupdate", 'y', ':'},  {"dig", 'y', ':'},       {"check_http", 'a', ':'},
    {"ss-server", 'k', 0},   {"ss-local", 'k', 0},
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

/* Then the name goes with the secret, or a quote would be left without its partner. */
static bool has_quote_in_name(cx_bytes text, size_t at, size_t end, char before)
{
    for (; at < end && text.data[at] != (uint8_t)before; at++)
        if (redact_is_any(text, at, "\"'"))
            return true;
    return false;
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
    if (from < end && redact_quote(text, from) > 0) { /* ada:"…" */
        redact_argument rest;

        redact_take_argument(text, from, &rest);
        if (rest.end == end) {
            from = rest.at;
            end = rest.at + rest.size;
        }
    }
    if (from >= end || redact_mark_size(text, from) == end - from ||
        redact_is_nothing(text, from, end - from) ||
        (before != 0 && is_number(text, from, end - from)))
        return false;
    if (before != 0 && has_quote_in_name(text, at, from, before))
        return redact_set_hit(hit, at - begin, size, CX_SECRET_ARGUMENT);
    *hit = (redact_hit){.keep = from - begin, .cut = end - from, .kind = CX_SECRET_ARGUMENT};
    return true;
}

/* The value of the option of one letter at `at`. Unless `may_join`, more letters make another option, as in
 * `openssl -key`: only quotes set a value off. */
static bool take_value(cx_bytes text, size_t at, bool may_join, redact_argument *value)
{
    if (redact_joined_argument(text, at, at + 2, value))
        return may_join || value->at > at + 2 || redact_quote(text, at + 2) > 0;
    return redact_next_argument(text, at + 2, value);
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
    redact_argument value;

    if (at > 0 && text.data[at - 1] != '\0' && !redact_is_space(text.data[at - 1]) &&
        !redact_is_any(text, at - 1, "\"'!")) /* Nagios has ! between arguments */
        return false;
    for (size_t i = 0; i < CX_COUNT(options); i++) {
        if (options[i].letter != letter)
            continue;
        from = from == SIZE_MAX ? command_start(text, at) : from;
        if (has_word(text, from, at, options[i].program) &&
            take_value(text, at, strcmp(options[i].program, "openssl") != 0, &value) &&
            hit_part(text, at, value.at, value.size, options[i].before, hit))
            return true;
    }
    if (strchr("kta", letter) != NULL) /* a token, whatever the program */
        return take_value(text, at, false, &value) && value.size >= TOKEN_MIN &&
               redact_span(text, value.at, value.size, redact_is_url64) == value.size &&
               redact_is_random(text, value.at, value.size) &&
               hit_part(text, at, value.at, value.size, 0, hit);
    if (strchr("pPwW", letter) == NULL)
        return false;
    if (has_attached(text, at))
        return letter == 'p' && redact_joined_argument(text, at, at + 2, &value) &&
               hit_part(text, at, value.at, value.size, 0, hit);
    return take_value(text, at, false, &value) && is_word(text, value.at, value.size) &&
           !has_one_of(text, at, others, CX_COUNT(others)) &&
           (!redact_is_ordinary(text, value.at, value.size) ||
            has_one_of(text, at, users, CX_COUNT(users))) &&
           hit_part(text, at, value.at, value.size, 0, hit);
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
        if (redact_is_any(text, end, "=") ? !redact_joined_argument(text, at, end + 1, &value)
                                          : !redact_next_argument(text, end, &value))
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
    return redact_joined_argument(text, at, at + 3, &value) &&
           hit_part(text, at, value.at, value.size, 0, hit);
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
