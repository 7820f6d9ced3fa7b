/* sync: asks the follower to bring this host up to date, and waits for it. */
#include "config/commands.h"
#include "config/settings.h"
#include "sync.h"

struct sync_options {
    const char *url;
};

static const cx_option options[] = {
    {"url", CX_TEXT(struct sync_options, url), "URL", NULL,
     "look for the CA at this address too; only for root"},
    {0},
};

static bool ask_for_sync(cx_run *run, const void *parsed, cx_err *err)
{
    const struct sync_options *option = parsed;
    CX_AUTO(cx_config_free) cx_config *config = NULL;
    CX_AUTO(cx_json_free) json_t *answer = NULL;
    CX_AUTO(cx_json_free)
    json_t *request = json_pack("{s:s, s:o}", "op", "sync", "url", cx_json_text(option->url));

    return config_load(run, &config, err) &&
           cx_settings_ask(config, request, cx_timeout_or(run, FOLLOW_SYNC_SECONDS * 1000), &answer,
                           err) &&
           cx_emit(run, answer, err);
}

const cx_command config_sync = {
    .name = "sync",
    .summary = "fetch the newest settings and revocations for this host at once",
    .description = "The follower does this by itself: at its start, every minute, and when another "
                   "node announces a newer version. `majority` says whether most nodes have "
                   "answered, and `refused` names nodes that offered a version that is not valid.",
    .options = options,
    .options_size = sizeof(struct sync_options),
    .run = ask_for_sync,
};
