/* Which of two revocation lists of one CA a node keeps. */
#include "pki_fixture.h"

struct list {
    int64_t number;
    const char *serials; /* one hex digit each; in upper case, the key is compromised */
    int64_t age_ms;      /* of the revocations */
};

static X509_CRL *make_list(X509 *ca, EVP_PKEY *key, const struct list *list)
{
    cx_crl_entry entries[8] = {0};
    int64_t now_ms = cx_wall_ms();
    X509_CRL *crl = NULL;
    cx_err err;

    for (size_t i = 0; list->serials[i] != '\0'; i++) {
        entries[i].serial[0] = list->serials[i];
        entries[i].revoked_at_ms = now_ms - list->age_ms;
        entries[i].reason =
            list->serials[i] < 'a' ? CX_REVOKED_KEY_COMPROMISE : CX_REVOKED_SUPERSEDED;
    }
    assert_true(cx_crl_make(ca, key, entries, strlen(list->serials), list->number, now_ms,
                            now_ms + DAY_MS, &crl, &err));
    return crl;
}

static void no_list_replaces_one_whose_revocations_it_lacks(void **state)
{
    static const struct {
        const char *name;
        struct list offered, present;
        cx_crl_verdict verdict;
    } rows[] = {
        {"the same", {2, "a", 0}, {2, "a", 0}, CX_CRL_KEEP},
        {"signed again", {3, "a", 0}, {2, "a", 0}, CX_CRL_TAKE},
        {"signed before", {1, "a", 0}, {2, "a", 0}, CX_CRL_KEEP},
        {"more, with the same number", {2, "ab", 0}, {2, "a", 0}, CX_CRL_TAKE},
        {"more, with a lower number", {1, "ab", 0}, {2, "a", 0}, CX_CRL_TAKE},
        {"fewer, with a higher number", {9, "a", 0}, {2, "ab", 0}, CX_CRL_KEEP},
        {"empty, with a higher number", {9, "", 0}, {2, "a", 0}, CX_CRL_KEEP},
        {"others, with the same number", {2, "b", 0}, {2, "a", 0}, CX_CRL_DIVERGED},
        {"others, with a higher number", {9, "b", 0}, {2, "a", 0}, CX_CRL_DIVERGED},
        {"a key is compromised", {2, "A", 0}, {2, "a", 0}, CX_CRL_TAKE},
        {"a compromise is forgotten", {9, "a", 0}, {2, "A", 0}, CX_CRL_KEEP},
        {"dropped within a year", {9, "", 0}, {2, "a", 365 * DAY_MS}, CX_CRL_KEEP},
        {"dropped after a year", {9, "", 0}, {2, "a", 367 * DAY_MS}, CX_CRL_TAKE},
        {"from before an old revocation", {1, "b", 0}, {2, "a", 367 * DAY_MS}, CX_CRL_DIVERGED},
    };
    CX_AUTO(cx_key_free) EVP_PKEY *key = NULL;
    CX_AUTO(cx_cert_free) X509 *ca = NULL;
    cx_err err;

    (void)state;
    assert_true(cx_key_generate(CX_KEY_P256, &key, &err));
    assert_true(cx_cert_make_ca(key, "prod", cx_wall_ms(), DAY_MS, &ca, &err));
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_crl_free) X509_CRL *offered = make_list(ca, key, &rows[i].offered);
        CX_AUTO(cx_crl_free) X509_CRL *present = make_list(ca, key, &rows[i].present);

        if (cx_crl_compare(offered, present) != rows[i].verdict)
            fail_msg("%s: verdict %d", rows[i].name, cx_crl_compare(offered, present));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_list_replaces_one_whose_revocations_it_lacks),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
