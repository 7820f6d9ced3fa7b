/* Manifests, indexes, the set of segments, S3's XML: what is written comes back, what is wrong does not
 * come in. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/json.h"
#include "long_test.h"
#include "repo/format/index.h"
#include "repo/format/manifest.h"
#include "repo/format/segments.h"
#include "repo/store/s3_safety.h"
#include "repo/store/xml.h"

/* ---- manifests */

static cx_manifest *make_manifest(void)
{
    cx_manifest *manifest = cx_alloc(1, sizeof *manifest);

    *manifest = (cx_manifest){
        .format = 1,
        .id = cx_backup_id(1763863200000, "node-1", "full", 0x1a2b),
        .type = cx_strdup("full"),
        .cluster = cx_strdup("prod"),
        .node_id = cx_strdup("node-1"),
        .version = cx_strdup("0.1.0"),
        .created_ms = 1763863200000,
        .files = 3,
        .bytes = 99,
        .missing = 2,
        .recipients = {{{9}}, 1},
        .components = cx_alloc(1, sizeof(cx_manifest_component)),
        .component_count = 1,
    };
    manifest->components[0] = (cx_manifest_component){
        .name = cx_strdup("agent_state"),
        .files = 3,
        .bytes = 99,
        .segments = cx_alloc(2, sizeof(cx_segment)),
        .segment_count = 2,
    };
    manifest->components[0].segments[1] =
        (cx_segment){.id = {1, 2}, .sha256 = {3}, .size = 1024, .stored_bytes = 300};
    return manifest;
}

static void a_name_depends_on_who_can_open_it_and_not_on_their_order(void **state)
{
    const cx_naming naming = {{1}};
    const cx_age_recipients one = {{{5}}, 1}, both = {{{5}, {7}}, 2}, turned = {{{7}, {5}}, 2},
                            twice = {{{7}, {5}, {7}}, 3};
    const cx_naming of_one = cx_naming_for(&naming, &one), of_both = cx_naming_for(&naming, &both);
    const cx_naming of_turned = cx_naming_for(&naming, &turned);
    const cx_naming of_twice = cx_naming_for(&naming, &twice);

    (void)state;
    assert_memory_not_equal(&of_one, &of_both, sizeof of_one);
    assert_memory_not_equal(&of_one, &naming, sizeof of_one);
    assert_memory_equal(&of_both, &of_turned, sizeof of_both);
    assert_memory_equal(&of_both, &of_twice, sizeof of_both);
}

static void a_manifest_comes_back_as_it_was(void **state)
{
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = make_manifest();
    CX_AUTO(cx_json_free) json_t *json = cx_manifest_to_json(manifest, true);
    CX_AUTO(cx_free) char *text = cx_json_line(json);
    CX_AUTO(cx_manifest_free) cx_manifest *read = NULL;
    cx_err err;

    (void)state;
    assert_true(cx_manifest_parse(cx_bytes_of(text), "m", &read, &err));
    assert_string_equal(read->id, "20251123T020000Z-node-1-full-1a2b");
    assert_null(read->parent);
    assert_int_equal(read->created_ms, 1763863200000);
    assert_int_equal(read->missing, 2);
    assert_int_equal(read->recipients.count, 1);
    assert_memory_equal(read->recipients.keys, manifest->recipients.keys, CX_AGE_KEY_SIZE);
    assert_int_equal(read->components[0].segment_count, 2);
    assert_memory_equal(&read->components[0].segments[1], &manifest->components[0].segments[1],
                        sizeof(cx_segment));
    assert_non_null(cx_manifest_find(read, "agent_state"));
    assert_null(cx_manifest_find(read, "other"));
}

static void a_manifest_of_half_a_terabyte_is_read(void **state)
{
    enum { COUNT = 450000 };
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = make_manifest();
    CX_AUTO(cx_manifest_free) cx_manifest *parsed = NULL;
    CX_AUTO(cx_json_free) json_t *json = cx_manifest_to_json(manifest, true);
    CX_AUTO(cx_free) char *line = cx_json_line(json);
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    const char *first = strstr(line, "\"segments\":[") + strlen("\"segments\":[");
    const char *second = strstr(first, "},") + 2;
    cx_err err;

    (void)state;
    cx_buffer_add(&text, line, (size_t)(first - line));
    for (int i = 1; i < COUNT; i++)
        cx_buffer_add(&text, first, (size_t)(second - first));
    cx_buffer_add_text(&text, second);
    assert_true(text.size > CX_JSON_DOCUMENT_MAX);
    assert_true(cx_manifest_parse(cx_buffer_bytes(&text), "manifest", &parsed, &err));
    assert_int_equal(parsed->components[0].segment_count, COUNT);
    assert_memory_equal(&parsed->components[0].segments[COUNT - 1],
                        &manifest->components[0].segments[1], sizeof(cx_segment));
}

static bool count_segments(const cx_index_entry *entry, void *arg, cx_err *err)
{
    (void)err;
    *(size_t *)arg += entry->segment_count;
    return true;
}

static void the_index_of_a_file_of_a_hundred_gigabytes_is_read(void **state)
{
    enum { COUNT = 100000 };
    CX_AUTO(cx_free) void *ids = cx_alloc(COUNT, CX_SEGMENT_ID_SIZE);
    CX_AUTO(cx_buffer_free) cx_buffer lines = {0};
    size_t count = 0;
    cx_err err;

    (void)state;
    cx_index_add(&(cx_index_entry){.component = "files",
                                   .meta = {.kind = CX_ENTRY_FILE, .path = "disk.img"},
                                   .segments = (const uint8_t(*)[CX_SEGMENT_ID_SIZE])(uintptr_t)ids,
                                   .segment_count = COUNT},
                 &lines);
    assert_true(cx_index_read(cx_buffer_bytes(&lines), count_segments, &count, &err));
    assert_int_equal(count, COUNT);
}

static void a_manifest_with_a_wrong_field_is_refused(void **state)
{
    static const struct {
        const char *find, *replace;
    } rows[] = {
        {"\"format\":1", "\"format\":0"},
        {"\"format\":1", "\"format\":2"},
        {"\"format\":1", "\"format\":3"},
        {"\"format\":1", "\"format\":\"1\""},
        {"20251123T020000Z-node-1-full-1a2b", "../../../etc"},
        {"20251123T020000Z-node-1-full-1a2b", ""},
        {"\"type\":\"full\"", "\"type\":\"other\""},
        {"\"parent\":null", "\"parent\":\"../x\""},
        {"\"node-1\"", "\"../x\""},
        {"\"agent_state\"", "\"a/b\""},
        {"\"size\":1024", "\"size\":-1"},
        {"\"size\":1024", "\"size\":999999999999"},
        {"\"stored_bytes\":300", "\"stored_bytes\":99999999999"},
        {"\"id\":\"0102", "\"id\":\"01"},
        {"\"id\":\"0102", "\"id\":\"010X"},
        {"\"id\":\"0102", "\"id\":\"010A"},
        {"\"segments\":[", "\"segment\":["},
        {"\"index\":{", "\"index\":[],\"x\":{"},
        {"2025-11-23T02:00:00Z", "yesterday"},
        {"\"files\":3", "\"files\":-3"},
        {"\"missing\":2", "\"missing\":-2"},
        {"\"recipients\":[", "\"recipients\":[\"age1x\","},
    };
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = make_manifest();
    CX_AUTO(cx_json_free) json_t *json = cx_manifest_to_json(manifest, true);
    CX_AUTO(cx_free) char *text = cx_json_line(json);

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        const char *at = strstr(text, rows[i].find);
        CX_AUTO(cx_manifest_free) cx_manifest *read = NULL;
        cx_err err;

        if (at == NULL)
            fail_msg("row %zu: %s is not there", i, rows[i].find);

        CX_AUTO(cx_free)
        char *changed = cx_format("%.*s%s%s", (int)(at - text), text, rows[i].replace,
                                  at + strlen(rows[i].find));

        if (cx_manifest_parse(cx_bytes_of(changed), "m", &read, &err))
            fail_msg("%s is taken", rows[i].replace);
    }
}

static void the_id_of_a_backup_says_what_it_is_of(void **state)
{
    static const struct {
        const char *id, *node_id, *name;
    } rows[] = {
        {"20251123T020000Z-node-1-full-1a2b", "node-1", NULL},
        {"20251123T020000Z-node-1-shop-db-full-1a2b", "node-1", "shop-db"},
        {"20251123T020000Z-node-1-full-incremental-1a2b", "node-1", "full"},
        {"20251123T020000Z-node-1", "node-1", NULL},
        {"20251123T020000Z-node-10-full-1a2b", "node-1", NULL},
        {"2", "node-1", NULL},
        {"20251123T020000Z-node-1-", "node-1", NULL},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_free) char *name = cx_backup_name(rows[i].id, rows[i].node_id);

        if (rows[i].name == NULL ? name != NULL : name == NULL || strcmp(name, rows[i].name) != 0)
            fail_msg("%s: %s", rows[i].id, name);
    }
}

static void the_longest_names_make_an_id(void **state)
{
    CX_AUTO(cx_free) char *names = cx_format("%064d-%064d", 1, 2);
    CX_AUTO(cx_free) char *id = cx_backup_id(1763863200000, names, "incremental", 0x1a2b);
    cx_err err;

    (void)state;
    assert_true(cx_check_backup_id(id, &err));
}

/* ---- indexes */

struct collected {
    size_t count;
    char *path, *target;
    cx_file_entry meta;
    uint8_t sha256[32];
    size_t segments;
};

static bool collect(const cx_index_entry *entry, void *arg, cx_err *err)
{
    struct collected *collected = arg;

    (void)err;
    cx_free(&collected->path);
    cx_free(&collected->target);
    collected->count++;
    collected->path = cx_strdup(entry->meta.path);
    collected->target = cx_strdup(entry->meta.target);
    collected->meta = entry->meta;
    collected->segments = entry->segment_count;
    memcpy(collected->sha256, entry->sha256, 32);
    return true;
}

static void an_entry_of_the_index_comes_back_whatever_its_name(void **state)
{
    static const char *const names[] = {
        "plain",
        "with \"quotes\" and \\",
        "tab\tnewline\n",
        "caf\xc3\xa9",
        "\xf0\x9f\x90\x98",
        "not \xff utf-8",
        "\xc0\x80",
        "\xed\xa0\x80",
        "\xf4\x90\x80\x80",
        "\xe2\x82",
        "\x7f\x01",
    };
    uint8_t segments[2][CX_SEGMENT_ID_SIZE] = {{1}, {2}};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(names); i++) {
        CX_AUTO(cx_buffer_free) cx_buffer lines = {0};
        struct collected collected = {0};
        cx_index_entry entry = {
            .component = "agent_state",
            .meta = {.kind = i % 2 == 0 ? CX_ENTRY_FILE : CX_ENTRY_LINK,
                     .path = names[i],
                     .target = names[i],
                     .mode = 0640,
                     .uid = 7,
                     .user = "caf\xc3\xa9",
                     .size = 12,
                     .mtime_seconds = 1763863200,
                     .mtime_ns = 999999999},
            .sha256 = {9},
            .segments = (const uint8_t(*)[CX_SEGMENT_ID_SIZE])segments,
            .segment_count = 2,
        };
        cx_err err;

        cx_index_add(&entry, &lines);
        if (!cx_index_read(cx_buffer_bytes(&lines), collect, &collected, &err))
            fail_msg("name %zu: %s", i, err.message);
        assert_int_equal(collected.count, 1);
        assert_string_equal(collected.path, names[i]);
        if (entry.meta.kind == CX_ENTRY_LINK)
            assert_string_equal(collected.target, names[i]);
        else
            assert_memory_equal(collected.sha256, entry.sha256, 32);
        assert_int_equal(collected.meta.mtime_seconds, 1763863200);
        assert_int_equal(collected.meta.mtime_ns, 999999999);
        assert_int_equal(collected.segments, 2);
        cx_free(&collected.path);
        cx_free(&collected.target);
    }
}

static void a_wrong_line_of_an_index_is_refused(void **state)
{
    static const char *const rows[] = {
        "{}",
        "[]",
        "x",
        "{\"component\":\"c\",\"path\":\"../a\",\"type\":\"folder\",\"mode\":\"0755\",\"uid\":0,"
        "\"gid\":0,\"size\":0,\"mtime\":\"2025-01-01T00:00:00Z\",\"segments\":[]}",
        "{\"component\":\"c\",\"path\":\"a\",\"type\":\"device\",\"mode\":\"0755\",\"uid\":0,"
        "\"gid\":0,\"size\":0,\"mtime\":\"2025-01-01T00:00:00Z\",\"segments\":[]}",
        "{\"component\":\"c\",\"path\":\"a\",\"type\":\"folder\",\"mode\":\"9999\",\"uid\":0,"
        "\"gid\":0,\"size\":0,\"mtime\":\"2025-01-01T00:00:00Z\",\"segments\":[]}",
        "{\"component\":\"c\",\"path\":\"a\",\"type\":\"folder\",\"mode\":\"0755\",\"uid\":-1,"
        "\"gid\":0,\"size\":0,\"mtime\":\"2025-01-01T00:00:00Z\",\"segments\":[]}",
        "{\"component\":\"c\",\"path\":\"a\",\"type\":\"folder\",\"mode\":\"0755\",\"uid\":0,"
        "\"gid\":0,\"size\":0,\"mtime\":\"2025-01-01T00:00:00Z\",\"segments\":[\"short\"]}",
        "{\"component\":\"c\",\"path\":\"a\",\"type\":\"file\",\"mode\":\"0755\",\"uid\":0,"
        "\"gid\":0,\"size\":0,\"mtime\":\"2025-01-01T00:00:00Z\",\"segments\":[]}",
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        struct collected collected = {0};
        cx_err err;

        if (cx_index_read(cx_bytes_of(rows[i]), collect, &collected, &err))
            fail_msg("row %zu is taken", i);
        assert_int_equal(collected.count, 0);
    }
}

static bool write_again(const cx_index_entry *entry, void *arg, cx_err *err)
{
    (void)err;
    cx_index_add(entry, arg);
    return true;
}

/* A blank before a line leaves it to the JSON parser. */
static void assert_read_as_json(const char *line)
{
    CX_AUTO(cx_free) char *indented = cx_format(" %s", line);
    CX_AUTO(cx_buffer_free) cx_buffer scanned = {0};
    CX_AUTO(cx_buffer_free) cx_buffer parsed = {0};
    cx_err err;

    if (cx_index_read(cx_bytes_of(line), write_again, &scanned, &err) !=
            cx_index_read(cx_bytes_of(indented), write_again, &parsed, &err) ||
        !cx_bytes_equal(cx_buffer_bytes(&scanned), cx_buffer_bytes(&parsed)))
        fail_msg("%s", line);
}

static void the_usual_line_of_an_index_means_what_its_json_says(void **state)
{
    static const char replacements[] = "09-.a\"\\/\t\xff";
    uint8_t segment[1][CX_SEGMENT_ID_SIZE] = {{0xab, 1}};
    CX_AUTO(cx_buffer_free) cx_buffer line = {0};
    cx_index_entry entry = {
        .component = "files",
        .meta = {.path = "a/b",
                 .mode = 04750,
                 .uid = UINT32_MAX,
                 .gid = 10,
                 .user = "u",
                 .group = "g",
                 .size = INT64_MAX,
                 .mtime_seconds = -1,
                 .mtime_ns = 999999999},
        .sha256 = {0xcd},
        .segments = (const uint8_t(*)[CX_SEGMENT_ID_SIZE])segment,
        .segment_count = 1,
    };

    (void)state;
    cx_index_add(&entry, &line);
    for (size_t at = 1; at < line.size; at++)
        for (size_t i = 0; i < sizeof replacements; i++) {
            CX_AUTO(cx_free) char *changed = cx_strdup((const char *)line.data);

            changed[at] = replacements[i];
            assert_read_as_json(changed);
        }
}

/* ---- the set */

static void a_set_holds_every_segment_once(void **state)
{
    CX_AUTO(cx_segments_close) cx_segments *set = cx_segments_open(12345);
    enum { COUNT = 5000 };

    (void)state;
    for (int round = 0; round < 2; round++)
        for (uint32_t i = 0; i < COUNT; i++) {
            uint8_t id[CX_SEGMENT_ID_SIZE] = {0}; /* alike in most bytes, as if chosen to collide */

            memcpy(id + 28, &i, sizeof i);
            cx_segments_add(set, id)->mark = i;
        }
    assert_int_equal(cx_segments_count(set), COUNT);
    for (uint32_t i = 0; i < COUNT + 10; i++) {
        uint8_t id[CX_SEGMENT_ID_SIZE] = {0};
        const cx_segment_slot *slot;

        memcpy(id + 28, &i, sizeof i);
        slot = cx_segments_find(set, id);
        assert_true((slot != NULL) == (i < COUNT));
        if (slot != NULL)
            assert_int_equal(slot->mark, i);
    }
}

static void a_segments_object_name_leads_back_to_it(void **state)
{
    uint8_t id[CX_SEGMENT_ID_SIZE] = {0xab, 0xcd}, read[CX_SEGMENT_ID_SIZE];
    CX_AUTO(cx_free) char *name = cx_segment_object(id);

    (void)state;
    assert_true(cx_segment_of_object(name, read));
    assert_memory_equal(id, read, sizeof id);
    for (size_t at = 0; name[at] != '\0'; at++) {
        char kept = name[at];

        name[at] = '!';
        assert_false(cx_segment_of_object(name, read));
        name[at] = kept;
    }
    assert_false(cx_segment_of_object("", read));
    assert_false(cx_segment_of_object("segments/../../etc/passwd", read));
}

/* ---- XML */

static bool note(const char *path, const char *text, void *arg, cx_err *err)
{
    (void)err;
    cx_buffer_addf(arg, "%s=%s;", path, text);
    return true;
}

static void elements_end_with_their_text(void **state)
{
    static const char xml[] = " \n<?xml version='1.0'?><a k='v'><b>1 &lt; 2</b><b/></a>";
    CX_AUTO(cx_buffer_free) cx_buffer seen = {0};
    cx_err err;

    (void)state;
    assert_true(cx_xml_read(cx_bytes_of(xml), note, &seen, &err));
    assert_string_equal((const char *)seen.data, "a/b=1 < 2;a/b=;a=;");
}

static void xml_that_is_cut_too_long_or_has_a_dtd_is_refused(void **state)
{
    CX_AUTO(cx_free) char *long_name = cx_format("<a%0*d/>", CX_XML_PATH_MAX, 0);
    CX_AUTO(cx_free) char *long_text = cx_format("<a>%0*d</a>", CX_XML_TEXT_MAX + 1, 0);
    const char *const rows[] = {"<a>", long_name, long_text,
                                "<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>"};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_buffer_free) cx_buffer seen = {0};
        cx_err err;

        if (cx_xml_read(cx_bytes_of(rows[i]), note, &seen, &err) || seen.size > 0)
            fail_msg("%.50s is taken", rows[i]);
    }
}

static void what_a_storage_refuses_has_a_code_that_says_what_to_do(void **state)
{
    static const struct {
        int status;
        const char *word;
        cx_code code;
    } rows[] = {
        {400, "ExpiredToken", CX_PERMISSION}, {403, "AccessDenied", CX_PERMISSION},
        {404, "NoSuchBucket", CX_NOT_FOUND},  {301, "PermanentRedirect", CX_CONFIG},
        {503, "SlowDown", CX_UNAVAILABLE},    {400, "InvalidRequest", CX_PROTOCOL},
    };
    cx_s3_place place = {0};
    cx_err err;

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        cx_s3_answer answer = {.status = rows[i].status};

        cx_buffer_addf(&answer.body, "<Error><Code>%s</Code></Error>", rows[i].word);
        assert_false(cx_s3_fail(&answer, "get", &err));
        if (err.code != rows[i].code)
            fail_msg("%s", rows[i].word);
        cx_s3_answer_free(&answer);
    }
    assert_false(cx_s3_place_parse("s3://bk/p", &place, &err));
    assert_non_null(strstr(err.message, "too short"));
    cx_s3_place_free(&place);
}

static void the_shortest_lifecycle_rule_for_our_objects_counts(void **state)
{
#define OLD(days)                                         \
    "<NoncurrentVersionExpiration><NoncurrentDays>" #days \
    "</NoncurrentDays></NoncurrentVersionExpiration>"
#define RULE(status, filter, action) "<Rule><Status>" status "</Status>" filter action "</Rule>"
    static const struct {
        const char *rules;
        int days;
        bool expires_current;
    } rows[] = {
        {RULE("Enabled", "", OLD(30))
             RULE("Enabled", "<Prefix>cx/prod/web/v2/packs/</Prefix>", OLD(7)),
         7, false},
        {RULE("Disabled", "", OLD(1))
             RULE("Enabled", "<Filter><Prefix>cx/</Prefix></Filter>", OLD(30)),
         30, false},
        {RULE("Enabled", "<Filter><And><Prefix>logs/</Prefix></And></Filter>", OLD(1)), 0, false},
        {RULE("Enabled", "<Filter><Tag><Key>a</Key></Tag></Filter>",
              "<Expiration><Days>1</Days></Expiration>"),
         0, false},
        {RULE("Enabled", "",
              "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></"
              "Expiration>"),
         0, false},
        {RULE("Enabled", "", "<Expiration><Date>2040-01-01T00:00:00Z</Date></Expiration>"), 0,
         true},
    };
    cx_s3_rules rules;
    cx_err err;

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_free)
        char *text =
            cx_format("<LifecycleConfiguration>%s</LifecycleConfiguration>", rows[i].rules);

        assert_true(cx_s3_parse_rules(cx_bytes_of(text), "cx/prod/web/", &rules, &err));
        assert_int_equal(rules.days, rows[i].days);
        assert_int_equal(rules.expires_current, rows[i].expires_current);
    }
}

static void a_bucket_at_amazon_has_a_host_name_that_the_certificate_covers(void **state)
{
    CX_AUTO(cx_s3_place_free) cx_s3_place plain = {0};
    CX_AUTO(cx_s3_place_free) cx_s3_place dotted = {0};
    cx_err err;

    (void)state;
    setenv("AWS_ACCESS_KEY_ID", "test", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "test", 1);
    unsetenv("AWS_ENDPOINT_URL");
    unsetenv("AWS_ENDPOINT_URL_S3");
    assert_true(cx_s3_place_parse("s3://my-bucket?region=cn-north-1", &plain, &err));
    assert_false(plain.path_style);
    assert_string_equal(plain.endpoint, "https://s3.cn-north-1.amazonaws.com.cn");
    assert_true(cx_s3_place_parse("s3://my.bucket?region=eu-central-1", &dotted, &err));
    assert_true(dotted.path_style);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_bucket_at_amazon_has_a_host_name_that_the_certificate_covers),
        cmocka_unit_test(the_shortest_lifecycle_rule_for_our_objects_counts),
        cmocka_unit_test(a_name_depends_on_who_can_open_it_and_not_on_their_order),
        cmocka_unit_test(the_id_of_a_backup_says_what_it_is_of),
        cmocka_unit_test(the_longest_names_make_an_id),
        cmocka_unit_test(what_a_storage_refuses_has_a_code_that_says_what_to_do),
        cmocka_unit_test(a_manifest_comes_back_as_it_was),
        long_unit_test(a_manifest_of_half_a_terabyte_is_read),
        long_unit_test(the_index_of_a_file_of_a_hundred_gigabytes_is_read),
        cmocka_unit_test(a_manifest_with_a_wrong_field_is_refused),
        cmocka_unit_test(an_entry_of_the_index_comes_back_whatever_its_name),
        cmocka_unit_test(a_wrong_line_of_an_index_is_refused),
        cmocka_unit_test(the_usual_line_of_an_index_means_what_its_json_says),
        cmocka_unit_test(a_set_holds_every_segment_once),
        cmocka_unit_test(a_segments_object_name_leads_back_to_it),
        cmocka_unit_test(elements_end_with_their_text),
        cmocka_unit_test(xml_that_is_cut_too_long_or_has_a_dtd_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
