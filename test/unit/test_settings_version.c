/* The settings: the format of a version, who may sign it, and the difference between two. */
#include "config/settings/difference.h"
#include "pki/order.h"
#include "pki_fixture.h"

static void add_file(settings_files *files, const char *path, const char *content)
{
    cx_buffer_add_text(&settings_files_add(files, path)->content, content);
}

static void make_version(const char *signer, const settings_version *parent, int64_t fence,
                         settings_version *version)
{
    CX_AUTO(settings_files_free) settings_files files = {0};
    CX_AUTO(cx_free) char *cert = in_scratch(signer, ".crt"), *key = in_scratch(signer, ".key");

    add_file(&files, "secrets/hook", "guess");
    add_file(&files, "files/same", "guess");
    add_file(&files, "files/empty", "");

    const settings_draft draft = {.cluster = "prod",
                                  .parent = parent,
                                  .files = &files,
                                  .lease_fence = fence,
                                  .by = signer,
                                  .at_ms = cx_wall_ms(),
                                  .cert = cert,
                                  .key = key};

    must(settings_version_make(&draft, version, err));
}

static struct authority authority;

static int set_up(void **state)
{
    if (make_scratch(state) != 0)
        return -1;
    authority = make_authority("ca", "prod", DAY_MS);
    for (int is_owner = 0; is_owner <= 1; is_owner++)
        X509_free(make_certificate(&authority, &(struct wish){.file = is_owner ? "owner" : "admin",
                                                              .kind = CX_IDENTITY_OPERATOR,
                                                              .role = CX_ROLE_ADMIN,
                                                              .is_owner = is_owner}));
    return 0;
}

static int tear_down(void **state)
{
    free_authority(&authority);
    return remove_scratch(state);
}

static cx_code parse_code(const json_t *package)
{
    CX_AUTO(settings_version_free) settings_version version = {0};
    cx_err err = {0};

    return settings_version_parse(package, &version, &err) ? CX_OK : err.code;
}

static cx_code verify_code(const settings_version *version, const char *cluster, int64_t later_ms)
{
    CX_AUTO(cx_trust_close) cx_trust *trust = NULL;
    cx_err error = {0};

    must(cx_trust_open(authority.path, NULL, "prod", &trust, err));
    return settings_version_verify(version, trust, cluster, cx_wall_ms() + later_ms, &error)
               ? CX_OK
               : error.code;
}

static void a_version_outranks_its_parent_whatever_the_lease_says(void **state)
{
    CX_AUTO(settings_version_free) settings_version none = {0}, first = {0}, second = {0};

    (void)state;
    make_version("owner", &none, 7, &first);
    make_version("owner", &first, 2, &second);
    assert_true(first.is_whole && first.number == 1 && first.fence == 7);
    assert_true(second.number == 2 && second.fence == 8);
    assert_string_equal(second.parent, first.id);
    assert_true(settings_version_compare(&none, &first) < 0);
    assert_true(settings_version_compare(&second, &first) > 0);
}

static void only_a_valid_owner_or_the_ca_vouches_for_a_version(void **state)
{
    CX_AUTO(settings_version_free) settings_version none = {0}, owners = {0}, admins = {0};
    json_t *countersignature = NULL;

    (void)state;
    make_version("owner", &none, 1, &owners);
    make_version("admin", &none, 1, &admins);
    assert_int_equal(verify_code(&owners, "prod", 0), CX_OK);
    assert_int_equal(verify_code(&owners, "test", 0), CX_PERMISSION);
    assert_int_equal(verify_code(&owners, "prod", 100 * DAY_MS), CX_CERT_EXPIRED);
    must(cx_order_countersign(json_object_get(owners.package, "order"), authority.key,
                              &countersignature, err));
    json_object_set_new(owners.package, "countersignature", countersignature);
    json_object_set(admins.package, "countersignature", countersignature);
    assert_int_equal(verify_code(&owners, "prod", 100 * DAY_MS), CX_OK);
    assert_int_equal(verify_code(&admins, "prod", 0), CX_PERMISSION);
}

static void a_package_has_only_what_was_signed(void **state)
{
    CX_AUTO(settings_version_free) settings_version none = {0}, version = {0}, partial = {0};

    (void)state;
    make_version("owner", &none, 1, &version);

    json_t *package = version.package, *files = json_object_get(package, "files");
    const json_t *entries = json_object_get(version.manifest, "files");

    /* The same content, but the secret's digest can't be guessed. */
    assert_string_not_equal(cx_json_text_or_empty(json_array_get(entries, 1), "sha256"),
                            cx_json_text_or_empty(json_array_get(entries, 2), "sha256"));
    json_object_del(package, "salt");
    assert_int_equal(parse_code(package), CX_INVALID);
    json_object_del(files, "secrets/hook");
    must(settings_version_parse(package, &partial, err));
    assert_false(partial.is_whole);
    assert_string_equal(partial.id, version.id);
    json_object_set_new(files, "files/more", json_string(""));
    assert_int_equal(parse_code(package), CX_INVALID);
    json_object_del(files, "files/more");
    json_object_set_new(files, "files/same", json_string("b3RoZXI="));
    assert_int_equal(parse_code(package), CX_CORRUPT);
}

static cx_code parse_entries(const char *entries)
{
    CX_AUTO(cx_free)
    char *text = cx_format("{\"kind\":\"settings\",\"format\":1,\"cluster\":\"prod\",\"epoch\":0,"
                           "\"version\":1,\"fence\":1,\"by\":\"x\",\"at\":\"0\",\"files\":[%s]}",
                           entries);
    CX_AUTO(cx_json_free) json_t *package = json_pack("{s:{s:s}}", "order", "text", text);

    return parse_code(package);
}

#define ENTRY(path, size) "{\"path\":\"" path "\",\"size\":" #size ",\"sha256\":\"0\"}"

static void a_manifest_keeps_to_the_four_directories_and_the_limit(void **state)
{
    static const char *const refused[] = {
        "",           "/etc/x",   "files/../x",     "files/..",       "files/a..b",
        "files/",     "files/.x", "files/a/b",      "files/runbooks", "files/runbooks/a/b",
        "secrets/-x", "trust/x",  "policies/x.yml", "services/.yaml", "secrets/a b",
    };
    cx_err error;

    (void)state;
    for (size_t i = 0; i < CX_COUNT(refused); i++)
        if (settings_check_path(refused[i], &error))
            fail_msg("%s is accepted", refused[i]);
    assert_int_equal(parse_entries(ENTRY("files/runbooks/a", 4194303) "," ENTRY("files/b", 1)),
                     CX_OK);
    assert_int_equal(parse_entries(ENTRY("files/a", 4194304) "," ENTRY("files/b", 1)),
                     CX_TOO_LARGE);
    assert_int_equal(parse_entries(ENTRY("files/a", 1) "," ENTRY("files/a", 1)), CX_INVALID);
    assert_int_equal(parse_entries(ENTRY("files/../a", 1)), CX_INVALID);
}

static void the_difference_has_lines_but_none_of_a_secret(void **state)
{
    CX_AUTO(settings_files_free) settings_files before = {0}, after = {0};

    (void)state;
    add_file(&before, "files/a", "1\n2\n3\n4\n5\n6\n7\n8\n9\n");
    add_file(&after, "files/a", "1\n2\n3\n4\nfive\n6\n7\n8\n9\n");
    add_file(&before, "files/gone", "x");
    add_file(&before, "secrets/s", "old");
    add_file(&after, "secrets/s", "new");

    CX_AUTO(cx_free) char *text = settings_difference(&before, &after);

    assert_string_equal(text, "changed files/a\n@ line 3\n 3\n 4\n-5\n+five\n 6\n 7\n"
                              "changed secrets/s\nremoved files/gone\n-x\n");
}

static void a_long_file_shows_the_line_that_was_added(void **state)
{
    CX_AUTO(settings_files_free) settings_files before = {0}, after = {0};

    (void)state;
    add_file(&before, "files/a", "");
    add_file(&after, "files/a", "new\n");
    for (int i = 0; i < 5000; i++) {
        cx_buffer_addf(&before.items->content, "%d\n", i);
        cx_buffer_addf(&after.items->content, "%d\n", i);
    }

    CX_AUTO(cx_free) char *text = settings_difference(&before, &after);

    assert_string_equal(text, "changed files/a\n+new\n 0\n 1\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_version_outranks_its_parent_whatever_the_lease_says),
        cmocka_unit_test(only_a_valid_owner_or_the_ca_vouches_for_a_version),
        cmocka_unit_test(a_package_has_only_what_was_signed),
        cmocka_unit_test(a_manifest_keeps_to_the_four_directories_and_the_limit),
        cmocka_unit_test(the_difference_has_lines_but_none_of_a_secret),
        cmocka_unit_test(a_long_file_shows_the_line_that_was_added),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
