#include "recovery_json.h"

#include <string.h>

#include "base/time.h"

enum {
    NAME_MAX_BYTES = 300,
    ABOUT_MAX_BYTES = 16 * 1024,
};

static bool need_text(const json_t *json, const char *key, size_t max, char **text, cx_err *err)
{
    const char *value = NULL;

    if (!cx_json_need_text(json, "lease", key, &value, err))
        return false;
    if (strlen(value) > max)
        return cx_fail(err, CX_PROTOCOL, "lease: %s is too long", key);
    *text = cx_strdup(value);
    return true;
}

json_t *node_recovery_lease_to_json(const cx_lease *lease, int64_t now_ms)
{
    bool held = cx_lease_is_held(lease, now_ms) && lease->fence > 0;

    return json_pack("{s:o, s:o, s:o, s:I, s:I, s:I, s:I, s:o, s:b}", "name",
                     cx_json_text(lease->name), "owner", cx_json_text(held ? lease->owner : ""),
                     "about", cx_json_text(held ? lease->about : ""), "fence",
                     (json_int_t)(held ? lease->fence : 0), "ttl_ms",
                     (json_int_t)(held ? lease->ttl_ms : 0), "expires_in_ms",
                     (json_int_t)(held ? lease->expires_ms - now_ms : 0), "last_fence",
                     (json_int_t)lease->last_fence, "last_owner", cx_json_text(lease->last_owner),
                     "closed", lease->closed);
}

bool node_recovery_parse_lease(const json_t *json, int64_t now_ms, cx_lease *lease, cx_err *err)
{
    int64_t in_ms = 0, fence_max = cx_lease_fence_limit(cx_wall_ms()) + CX_LEASE_FENCE_SLACK;

    if (!json_is_object(json))
        return cx_fail(err, CX_PROTOCOL, "lease: not an object");
    if (!need_text(json, "name", NAME_MAX_BYTES, &lease->name, err) ||
        !need_text(json, "owner", CX_LEASE_OWNER_MAX, &lease->owner, err) ||
        !need_text(json, "about", ABOUT_MAX_BYTES, &lease->about, err) ||
        !need_text(json, "last_owner", CX_LEASE_OWNER_MAX, &lease->last_owner, err) ||
        !cx_json_need_int(json, "lease", "fence", 0, fence_max, &lease->fence, err) ||
        !cx_json_need_int(json, "lease", "last_fence", 0, fence_max, &lease->last_fence, err) ||
        !cx_json_need_int(json, "lease", "ttl_ms", 0, CX_LEASE_TTL_MAX_MS, &lease->ttl_ms, err) ||
        !cx_json_need_int(json, "lease", "expires_in_ms", 0, CX_LEASE_TTL_MAX_MS, &in_ms, err) ||
        !cx_json_get_bool(json, "lease", "closed", &lease->closed, err))
        return false;
    lease->granted_ms = now_ms;
    lease->expires_ms = now_ms + in_ms;
    return true;
}

json_t *node_recovery_word_to_json(cx_recovery_word word)
{
    return json_pack("{s:I, s:b, s:b, s:I}", "birth", (json_int_t)word.birth, "remembers",
                     word.remembers, "grants", word.grants, "your_birth",
                     (json_int_t)word.your_birth);
}

bool node_recovery_parse_word(const json_t *json, cx_recovery_word *word, cx_err *err)
{
    return cx_json_need_int(json, "memory", "birth", 1, CX_RECOVERY_BIRTH_MAX, &word->birth, err) &&
           cx_json_get_bool(json, "memory", "remembers", &word->remembers, err) &&
           cx_json_get_bool(json, "memory", "grants", &word->grants, err) &&
           cx_json_need_int(json, "memory", "your_birth", CX_RECOVERY_REMOVED,
                            CX_RECOVERY_BIRTH_MAX, &word->your_birth, err);
}
