/* The documents of format 2, and the cache: what is written comes back, what is wrong does not come in. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "repo/format/cache.h"
#include "repo/format/listing.h"
#include "repo/needs.h"

static const cx_piece_id ids[] = {{{0xab}}, {{2}}, {{3}}};

static char *replace(const char *text, const char *const row[2])
{
    const char *at = strstr(text, row[0]);

    assert_non_null(at);
    return cx_format("%.*s%s%s", (int)(at - text), text, row[1], at + strlen(row[0]));
}

static cx_minisign_secret *make_key(cx_minisign_public *public_key)
{
    CX_AUTO(cx_free) char *secret_text = NULL;
    CX_AUTO(cx_free) char *public_text = NULL;
    cx_minisign_secret *secret = NULL;
    cx_err err;

    cx_minisign_generate(&secret_text, &public_text);
    assert_true(cx_minisign_parse_secret(cx_bytes_of(secret_text), "key", &secret, &err));
    cx_minisign_public_of(secret, public_key);
    return secret;
}

static void an_id_depends_on_key_and_content_alone(void **state)
{
    CX_AUTO(cx_namer_close) cx_namer *one = cx_namer_open(&(cx_naming){{1}});
    CX_AUTO(cx_namer_close) cx_namer *other = cx_namer_open(&(cx_naming){{2}});
    const cx_piece_id first = cx_namer_name(one, cx_bytes_of("a"));
    const cx_piece_id padded = cx_namer_name(one, (cx_bytes){(const uint8_t *)"a", 2});
    const cx_piece_id again = cx_namer_name(one, cx_bytes_of("a"));
    const cx_piece_id of_other = cx_namer_name(other, cx_bytes_of("a"));

    (void)state;
    assert_memory_equal(&first, &again, sizeof first);
    assert_memory_not_equal(&first, &padded, sizeof first);
    assert_memory_not_equal(&first, &of_other, sizeof first);
}

static void a_pack_is_its_sizes_and_then_exactly_its_pieces(void **state)
{
    static const char *const wrong[] = {"",          "[]\n",           "[0]\n",   "[1]\n",
                                        "[1]\nab",   "[1]a",           "[1,]\na", "[-1]\na",
                                        "[2,-1]\na", "[4294967297]\na"};
    CX_AUTO(cx_pack_free) cx_pack pack = {0};
    cx_err err;

    (void)state;
    cx_pack_add(&pack, cx_bytes_of("hello"));
    cx_pack_add(&pack, cx_bytes_of("bye"));
    cx_pack_finish(&pack);
    assert_true(cx_bytes_equal(cx_buffer_bytes(&pack.content), cx_bytes_of("[5,3]\nhellobye")));
    cx_pack_free(&pack);
    cx_buffer_add_text(&pack.content, "[5,3]\nhellobye");
    assert_true(cx_pack_parse(&pack, &err));
    assert_int_equal(pack.count, 2);
    assert_true(cx_bytes_equal(cx_pack_piece(&pack, 1), cx_bytes_of("bye")));
    for (size_t i = 0; i < CX_COUNT(wrong); i++) {
        cx_pack_free(&pack);
        cx_buffer_add_text(&pack.content, wrong[i]);
        if (cx_pack_parse(&pack, &err))
            fail_msg("%s is taken", wrong[i]);
    }
}

static bool write_again(const cx_indexed_pack *pack, void *arg)
{
    cx_pack_index_add(pack, arg);
    return true;
}

static void an_index_needs_its_signer_and_right_lines(void **state)
{
    static const char *const rows[][2] = {{"\"size\":8", "\"size\":16777217"},
                                          {":231", ":0"},
                                          {"true", "1"},
                                          {"[\"ab", "[\"a"},
                                          {"]}\n", "]}"}};
    cx_minisign_public key, other_key;
    CX_AUTO(cx_minisign_secret_free) cx_minisign_secret *secret = make_key(&key);
    CX_AUTO(cx_minisign_secret_free) cx_minisign_secret *other = make_key(&other_key);
    CX_AUTO(cx_buffer_free) cx_buffer lines = {0};
    CX_AUTO(cx_buffer_free) cx_buffer stored = {0};
    CX_AUTO(cx_buffer_free) cx_buffer again = {0};
    cx_err err;

    (void)state;
    cx_pack_index_add(&(cx_indexed_pack){{1}, 8, 231, true, ids, 3}, &lines);
    cx_pack_index_seal(cx_buffer_bytes(&lines), secret, "index", &stored);
    assert_true(cx_pack_index_read(cx_buffer_bytes(&stored), &key, write_again, &again, &err));
    assert_string_equal((char *)again.data, (char *)lines.data);
    assert_false(cx_pack_index_read(cx_buffer_bytes(&stored), &other_key, NULL, NULL, &err));
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_free) char *changed = replace((char *)lines.data, rows[i]);

        cx_buffer_clear(&stored);
        cx_pack_index_seal(cx_bytes_of(changed), secret, "index", &stored);
        if (cx_pack_index_read(cx_buffer_bytes(&stored), &key, NULL, NULL, &err))
            fail_msg("%s is taken", rows[i][1]);
    }
}

/* Two destinations get the same pack, but different indexes. A copy brings them together. */
static void a_pack_may_be_in_two_indexes(void **state)
{
    cx_minisign_public key;
    CX_AUTO(cx_minisign_secret_free) cx_minisign_secret *secret = make_key(&key);
    cx_repo repo = {0};
    CX_AUTO(cx_catalog_close) cx_catalog *catalog = cx_repo_catalog(&repo);
    CX_AUTO(cx_buffer_free) cx_buffer lines = {0};
    size_t cursor = 0, places = 0;

    (void)state;
    for (uint8_t i = 0; i < 2; i++) {
        CX_AUTO(cx_buffer_free) cx_buffer stored = {0};
        const uint32_t number = cx_catalog_add(catalog, (uint8_t[CX_PACK_NAME_SIZE]){9, i});

        cx_pack_index_add(&(cx_indexed_pack){{1, i}, 8, 231, false, ids + i, 1}, &lines);
        cx_pack_index_seal(cx_buffer_bytes(&lines), secret, "index", &stored);
        cx_catalog_add_index(catalog, number, cx_buffer_bytes(&stored));
        assert_true(catalog->objects[number].is_loaded);
    }
    for (const cx_piece *place; (place = cx_catalog_next_place(catalog, ids, &cursor)) != NULL;) {
        assert_int_equal(catalog->objects[place->pack].piece_count, 1);
        places |= 1U << catalog->objects[cx_catalog_index_of(catalog, place)].name[1];
    }
    assert_int_equal(places, 3);
}

static void an_entry_of_a_listing_comes_back_whatever_its_name(void **state)
{
    static const char *const names[] = {"a/b",         "\"",   "\\",       "\n",
                                        "caf\xc3\xa9", "\xff", "\xe2\x82", "\x7f"};
    CX_AUTO(cx_listed_free) cx_listed listed = {0};
    cx_err err;

    (void)state;
    for (size_t i = 0; i < CX_COUNT(names) * (CX_ENTRY_BLOCK_DEVICE + 1); i++) {
        const char *name = names[i % CX_COUNT(names)];
        const cx_file_entry entry = {.kind = (cx_entry_kind)(i / CX_COUNT(names)),
                                     .path = name,
                                     .target = name,
                                     .user = name,
                                     .mode = 04750,
                                     .uid = UINT32_MAX,
                                     .mtime_seconds = -1,
                                     .device_minor = 7};
        CX_AUTO(cx_buffer_free) cx_buffer line = {0};
        char *text;

        cx_listing_begin(&entry, (uint8_t[32]){9}, (cx_bytes){0}, &line);
        cx_listing_end(entry.kind, ids, 3, false, &line);
        text = (char *)line.data;
        assert_true(cx_listing_read(&text, &listed, &err));
        assert_ptr_equal(text, line.data + line.size);
        assert_string_equal(listed.meta.path, name);
        assert_string_equal(listed.meta.user, name);
        assert_true(listed.meta.kind == entry.kind && listed.meta.mode == entry.mode &&
                    listed.meta.uid == entry.uid && listed.meta.mtime_seconds == -1);
        if (entry.kind == CX_ENTRY_LINK || entry.kind == CX_ENTRY_HARD_LINK)
            assert_string_equal(listed.meta.target, name);
        assert_int_equal(listed.ids.size, entry.kind <= CX_ENTRY_FOLDER ? sizeof ids : 0);
    }
}

static void a_wrong_line_of_a_listing_is_refused(void **state)
{
    static const char line[] =
        "{\"name\":\"a\",\"type\":\"hard_link\",\"mode\":\"0644\",\"uid\":0,\"gid\":0,"
        "\"mtime\":0,\"mtime_ns\":0,\"target\":\"b\"}\n";
    static const char *const rows[][2] = {{"a", "a"}, /* the line as it is */
                                          {"\"a\"", "\"../a\""},
                                          {"\"a\"", "\"/a\""},
                                          {"\"a\"", "\"\""},
                                          {"\":\"a\"", "_base64\":\"YQBh\""},
                                          {"\"b\"", "\"../b\""},
                                          {"hard_link", "file"},
                                          {"0644", "0648"},
                                          {"uid\":0", "uid\":-1"},
                                          {"ns\":0", "ns\":1000000000"},
                                          {"}\n", "}"}};
    CX_AUTO(cx_listed_free) cx_listed listed = {0};
    cx_err err;

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_free) char *changed = replace(line, rows[i]);

        if (cx_listing_read(&(char *){changed}, &listed, &err) != (i == 0))
            fail_msg("%s", rows[i][1]);
    }
}

static void a_list_holds_whole_ids(void **state)
{
    CX_AUTO(cx_buffer_free) cx_buffer list = {0};
    CX_AUTO(cx_buffer_free) cx_buffer read = {0};
    cx_err err;

    (void)state;
    for (size_t i = 0; i < CX_COUNT(ids); i++)
        cx_listing_add_id(&ids[i], &list);
    assert_true(cx_listing_read_ids(cx_buffer_bytes(&list), &read, &err));
    assert_true(cx_bytes_equal(cx_buffer_bytes(&read), (cx_bytes){ids[0].bytes, sizeof ids}));
    assert_false(cx_listing_read_ids((cx_bytes){list.data, list.size - 1}, &read, &err));
    list.data[0] = 'x';
    assert_false(cx_listing_read_ids(cx_buffer_bytes(&list), &read, &err));
}

static void a_manifest_comes_back_unless_a_field_is_wrong(void **state)
{
    static const char text[] =
        "{\"format\":2,\"id\":\"20251123T020000Z-n-full-1a2b\",\"type\":\"full\",\"parent\":null,"
        "\"cluster\":\"c\","
        "\"node_id\":\"n\",\"version\":\"1\",\"created_at\":\"2025-11-23T02:00:00Z\",\"files\":1,"
        "\"bytes\":2,"
        "\"missing\":0,\"recipients\":[],\"components\":[{\"name\":\"files\",\"files\":1,\"bytes\":"
        "2,"
        "\"lists\":[\"ab000000000000000000000000000000\"],\"packs\":2,\"stored_bytes\":9,\"uses\":"
        "\"AQID\"}],"
        "\"indexes\":[{\"sha256\":"
        "\"cd00000000000000000000000000000000000000000000000000000000000000\","
        "\"stored_bytes\":7,\"pieces\":3}]}";
    static const char *const rows[][2] = {{"\"ab0", "\"ab"},
                                          {"\"cd0", "\"../"},
                                          {"AQID", "?"},
                                          {"\"packs\":2", "\"packs\":-1"},
                                          {"\"pieces\":3", "\"pieces\":0"},
                                          {"\"pieces\":3", "\"pieces\":1000000001"},
                                          {"indexes", "index"},
                                          {"lists", "list"}};
    CX_AUTO(cx_manifest_free) cx_manifest *manifest = NULL;
    CX_AUTO(cx_json_free) json_t *json = NULL;
    CX_AUTO(cx_json_free) json_t *expected = json_loads(text, 0, NULL);
    cx_err err;

    (void)state;
    assert_true(cx_manifest_parse(cx_bytes_of(text), "m", &manifest, &err));
    assert_true(json_equal(json = cx_manifest_to_json(manifest, false), expected));
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_free) char *changed = replace(text, rows[i]);

        if (cx_manifest_parse(cx_bytes_of(changed), "m", &manifest, &err))
            fail_msg("%s is taken", rows[i][1]);
    }
}

static void the_cache_knows_files_in_any_order_and_notices_any_changed_byte(void **state)
{
    char path[] = "/tmp/cx-cache-XXXXXX", names[][2] = {"a", "b", "c"};
    const uint8_t naming[32] = {1}, other[32] = {2};
    CX_AUTO(cx_fd_close) int fd = mkstemp(path);
    CX_AUTO(cx_records_close) cx_records *records = cx_cache_begin(path, naming);
    CX_AUTO(cx_cache_close) cx_cache *cache = NULL;
    cx_record record;
    uint8_t byte;
    cx_err err;

    (void)state;
    for (size_t i = 0; i < CX_COUNT(names); i++)
        cx_records_add(records, "files",
                       &(cx_record){.entry.path = names[i],
                                    .is_known = true,
                                    .pieces = {ids[i].bytes, sizeof *ids}});
    assert_true(cx_cache_commit(records, &err) && cx_cache_open(path, naming, &cache, &err));
    for (size_t i = CX_COUNT(names); i-- > 0;) {
        assert_true(cx_cache_find(cache, "files", names[i], &record) && record.is_known);
        assert_memory_equal(record.pieces.data, &ids[i], sizeof *ids);
    }
    assert_false(cx_cache_find(cache, "files", "d", &record) ||
                 cx_cache_find(cache, "other", "a", &record));
    cx_cache_close(&cache);
    assert_true(cx_cache_open(path, other, &cache, &err));
    assert_true(cx_cache_find(cache, "files", "a", &record) && !record.is_known);
    cx_fd_close(&fd);
    fd = open(path, O_RDWR);
    for (off_t at = 0; pread(fd, &byte, 1, at) == 1; at++) {
        assert_int_equal(pwrite(fd, &(uint8_t){byte ^ 1}, 1, at), 1);
        assert_false(cx_cache_open(path, naming, &cache, &err));
        assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    }
    assert_int_equal(unlink(path), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_id_depends_on_key_and_content_alone),
        cmocka_unit_test(a_pack_is_its_sizes_and_then_exactly_its_pieces),
        cmocka_unit_test(an_index_needs_its_signer_and_right_lines),
        cmocka_unit_test(a_pack_may_be_in_two_indexes),
        cmocka_unit_test(an_entry_of_a_listing_comes_back_whatever_its_name),
        cmocka_unit_test(a_wrong_line_of_a_listing_is_refused),
        cmocka_unit_test(a_list_holds_whole_ids),
        cmocka_unit_test(a_manifest_comes_back_unless_a_field_is_wrong),
        cmocka_unit_test(the_cache_knows_files_in_any_order_and_notices_any_changed_byte),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
