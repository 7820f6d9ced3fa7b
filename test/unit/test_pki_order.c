/* lib/pki/order: what an operator signed, judged as of then. */
#include "pki/order.h"
#include "pki_fixture.h"

static struct authority ours, other;

static cx_trust *open_trust(const char *crl)
{
    cx_trust *trust = NULL;

    must(cx_trust_open(ours.path, crl, "prod", &trust, err));
    return trust;
}

static json_t *sign(const char *file, const char *text)
{
    CX_AUTO(cx_free) char *cert = in_scratch(file, ".crt");
    CX_AUTO(cx_free) char *key = in_scratch(file, ".key");
    json_t *order = NULL;

    must(cx_order_sign(text, cert, key, &order, err));
    return order;
}

static void an_order_counts_for_the_time_when_its_certificate_was_valid(void **state)
{
    static const struct {
        const char *name;
        struct wish wish;
        bool is_foreign;
        int64_t signed_ago_ms;
        cx_code code;
    } rows[] = {
        {.name = "an administrator", .wish = {.kind = CX_IDENTITY_OPERATOR, .role = CX_ROLE_ADMIN}},
        {"expired since",
         {.kind = CX_IDENTITY_OPERATOR, .age_ms = 20 * DAY_MS, .validity_ms = 10 * DAY_MS},
         .signed_ago_ms = 15 * DAY_MS},
        {"expired before",
         {.kind = CX_IDENTITY_OPERATOR, .age_ms = 20 * DAY_MS, .validity_ms = 10 * DAY_MS},
         .code = CX_CERT_EXPIRED},
        {"before it was issued",
         {.kind = CX_IDENTITY_OPERATOR},
         .signed_ago_ms = DAY_MS,
         .code = CX_CERT_INVALID},
        {"of another CA",
         {.kind = CX_IDENTITY_OPERATOR},
         .is_foreign = true,
         .code = CX_CERT_INVALID},
        {"a node", {.kind = CX_IDENTITY_NODE}, .code = CX_PERMISSION},
    };
    CX_AUTO(cx_trust_close) cx_trust *trust = open_trust(NULL);

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        struct wish wish = rows[i].wish;
        CX_AUTO(cx_json_free) json_t *order = NULL;
        CX_AUTO(cx_cert_free) X509 *cert = NULL;
        cx_identity who = {0};
        cx_err err = {0};

        wish.file = "signer";
        wish.name = "ann";
        cert = make_certificate(rows[i].is_foreign ? &other : &ours, &wish);
        order = sign("signer", "{}");
        if (cx_order_check(order, trust, cx_wall_ms() - rows[i].signed_ago_ms, false, &who, &err) !=
                (rows[i].code == CX_OK) ||
            err.code != rows[i].code)
            fail_msg("%s: %s", rows[i].name, err.message);
        if (rows[i].code == CX_OK)
            assert_string_equal(who.name, "ann");
    }
}

static void who_is_revoked_signs_nothing_new_and_what_was_kept_stays(void **state)
{
    CX_AUTO(cx_cert_free)
    X509 *cert = make_certificate(
        &ours, &(struct wish){.file = "gone", .name = "gone", .kind = CX_IDENTITY_OPERATOR});
    CX_AUTO(cx_free) char *crl = make_crl(&ours, "gone", cert, 0, DAY_MS);
    CX_AUTO(cx_trust_close) cx_trust *trust = open_trust(crl);
    CX_AUTO(cx_json_free) json_t *order = sign("gone", "{}");
    cx_identity who;
    cx_err refusal = {0};

    (void)state;
    assert_false(cx_order_check(order, trust, cx_wall_ms() - MINUTE_MS, false, &who, &refusal));
    assert_int_equal(refusal.code, CX_REVOKED);
    must(cx_order_check(order, trust, cx_wall_ms(), true, &who, err));
}

static void a_change_of_any_part_shows(void **state)
{
    CX_AUTO(cx_cert_free)
    X509 *cert = make_certificate(
        &ours, &(struct wish){.file = "ann", .name = "ann", .kind = CX_IDENTITY_OPERATOR});
    CX_AUTO(cx_cert_free)
    X509 *bob = make_certificate(
        &ours, &(struct wish){.file = "bob", .name = "bob", .kind = CX_IDENTITY_OPERATOR});
    static const char *const keys[] = {"text", "certificate", "signature"};
    CX_AUTO(cx_trust_close) cx_trust *trust = open_trust(NULL);
    CX_AUTO(cx_json_free) json_t *others = sign("bob", "[1]");
    cx_identity who;

    (void)state;
    for (size_t i = 0; i < CX_COUNT(keys); i++) {
        CX_AUTO(cx_json_free) json_t *order = sign("ann", "{}");
        cx_err refusal = {0};

        must(cx_order_check(order, trust, cx_wall_ms(), false, &who, err));
        json_object_set(order, keys[i], json_object_get(others, keys[i]));
        if (cx_order_check(order, trust, cx_wall_ms(), false, &who, &refusal))
            fail_msg("%s was changed", keys[i]);
        assert_int_equal(refusal.code, CX_CERT_INVALID);
        json_object_set_new(order, keys[i], json_string("AAAA"));
        assert_false(cx_order_check(order, trust, cx_wall_ms(), false, &who, &refusal));
        json_object_del(order, keys[i]);
        assert_false(cx_order_check(order, trust, cx_wall_ms(), false, &who, &refusal));
    }
}

static void a_countersignature_holds_for_one_order_and_outlasts_its_signer(void **state)
{
    CX_AUTO(cx_cert_free)
    X509 *cert = make_certificate(&ours, &(struct wish){.file = "eve",
                                                        .name = "eve",
                                                        .kind = CX_IDENTITY_OPERATOR,
                                                        .role = CX_ROLE_ADMIN,
                                                        .is_owner = true,
                                                        .age_ms = 20 * DAY_MS,
                                                        .validity_ms = DAY_MS});
    CX_AUTO(cx_cert_free)
    X509 *second = make_certificate(
        &ours, &(struct wish){.file = "max", .name = "max", .kind = CX_IDENTITY_OPERATOR});
    CX_AUTO(cx_free) char *crl = make_crl(&ours, "eve", cert, 0, DAY_MS);
    CX_AUTO(cx_trust_close) cx_trust *trust = open_trust(crl);
    CX_AUTO(cx_json_free) json_t *order = sign("eve", "{}"), *other_text = sign("eve", "[]");
    CX_AUTO(cx_json_free) json_t *other_signer = sign("max", "{}"), *good = NULL, *foreign = NULL;
    cx_identity who;
    cx_err refusal;

    (void)state;
    must(cx_order_countersign(order, ours.key, &good, err));
    must(cx_order_countersign(order, other.key, &foreign, err));
    must(cx_order_check_countersignature(order, good, trust, &who, err));
    assert_true(who.is_owner);
    assert_false(cx_order_check_countersignature(other_text, good, trust, &who, &refusal));
    assert_false(cx_order_check_countersignature(other_signer, good, trust, &who, &refusal));
    assert_false(cx_order_check_countersignature(order, NULL, trust, &who, &refusal));
    assert_false(cx_order_check_countersignature(order, foreign, trust, &who, &refusal));
    json_object_set(foreign, "authority", json_object_get(good, "authority"));
    assert_false(cx_order_check_countersignature(order, foreign, trust, &who, &refusal));
    assert_int_equal(refusal.code, CX_CERT_INVALID);
}

static int set_up(void **state)
{
    if (make_scratch(state) != 0)
        return -1;
    ours = make_authority("ca", "prod", 100 * DAY_MS);
    other = make_authority("other", "prod", 100 * DAY_MS);
    return 0;
}

static int tear_down(void **state)
{
    free_authority(&ours);
    free_authority(&other);
    return remove_scratch(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_order_counts_for_the_time_when_its_certificate_was_valid),
        cmocka_unit_test(who_is_revoked_signs_nothing_new_and_what_was_kept_stays),
        cmocka_unit_test(a_change_of_any_part_shows),
        cmocka_unit_test(a_countersignature_holds_for_one_order_and_outlasts_its_signer),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
