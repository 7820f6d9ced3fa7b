/* What the files of config.h share: the table of keys, and where each value came from. */
#pragma once

#include "config/config.h"

enum { URL_MAX = 512 };

enum kind {
    KIND_ID,       /* const char * */
    KIND_ADDRESS,  /* const char *, host:port */
    KIND_SEEDS,    /* cx_list of addresses */
    KIND_TAGS,     /* cx_list of KEY=VALUE */
    KIND_COMMAND,  /* cx_list of words */
    KIND_FOLDER,   /* const char *, absolute */
    KIND_COUNT,    /* int64_t */
    KIND_DURATION, /* int64_t, milliseconds */
    KIND_WORD,     /* const char *, one of choices */
    KIND_FLAG,     /* bool */
    KIND_URL,      /* const char *, "" for none */
    KIND_STORE,    /* const char *, a URL of PostgreSQL; "" for none */
};

struct setting {
    const char *name;
    enum kind kind;
    size_t offset;
    const char *fallback; /* the default as typed; NULL: it follows from other settings */
    const char *choices;  /* KIND_WORD: "a|b" */
    int64_t min, max;     /* KIND_COUNT, KIND_DURATION (ms) and the size of KIND_FOLDER */
    uint16_t port;        /* KIND_ADDRESS: where the text has none */
    bool reloads;         /* a change needs no restart */
    const char *doc;
};

#define AT(field) offsetof(cx_config, field)

struct cx_config_memory {
    cx_list texts; /* owns what the config's const char * point to */
    struct origin {
        enum { FROM_DEFAULT, FROM_FILE, DERIVED, LEARNED } source;
        size_t line, column;
    } origins[]; /* one for each row */
};

/* config_keys.c */
extern const struct setting cx_config_rows[];
extern const size_t cx_config_row_count;
const char *cx_config_kind_text(enum kind kind); /* for messages: "an address" */
bool cx_config_has_kind(const struct setting *setting, cx_conf_kind kind);

/* config_ports.c: sets `ports` and `open`, and moves the addresses to loopback if the ports are closed. */
CX_MUST_CHECK bool cx_config_read_ports(cx_config *config, cx_err *err);

/* config_values.c */
const char *cx_config_keep_text(cx_config *config, char *text); /* the config becomes its owner */
void cx_config_read_setting(cx_config *config, const struct setting *setting, const cx_conf *conf,
                            cx_conf_errors *errors);
bool cx_config_set_url(cx_config *config, const struct setting *setting, const char *text,
                       cx_err *err);
