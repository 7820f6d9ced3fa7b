/* What the entries of a backup become on a host, and what they may not do to it. */
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/io.h"
#include "repo/files/beneath.h"
#include "repo/files/tar.h"
#include "repo/read/extract_private.h"

static char *make_folder(void)
{
    char *path = cx_strdup("/tmp/cx-test-extract-XXXXXX");

    assert_non_null(mkdtemp(path));
    return path;
}

static void remove_folder(char **path)
{
    cx_err err;

    assert_true(cx_remove_tree(*path, &err));
    cx_free(path);
}

static void add_tar_member(cx_buffer *stream, char type, const char *content)
{
    static const char zeros[512];
    char block[512] = "name";
    unsigned sum = 0;

    sprintf(block + 100, "0002640");
    sprintf(block + 124, "%011zo", strlen(content));
    sprintf(block + 148, "        %c", type);
    memcpy(block + 257, "ustar\00000", 8);
    for (size_t i = 0; i < sizeof block; i++)
        sum += (uint8_t)block[i];
    sprintf(block + 148, "%06o", sum);
    cx_buffer_add(stream, block, sizeof block);
    cx_buffer_add_text(stream, content);
    cx_buffer_add(stream, zeros, -stream->size % 512);
}

struct pieces {
    cx_bytes rest;
    size_t size;
};

static bool give_piece(void *arg, cx_bytes *piece, cx_err *err)
{
    struct pieces *from = arg;

    (void)err;
    *piece =
        (cx_bytes){from->rest.data, from->size < from->rest.size ? from->size : from->rest.size};
    from->rest = (cx_bytes){piece->data + piece->size, from->rest.size - piece->size};
    return true;
}

static void acls_and_modes_of_format_1_come_back_byte_for_byte(void **state)
{
    static const struct {
        const char *key, *acl;
    } rows[] = {
        {"SCHILY.acl.access",
         "user::rw-,user:4000000000:rw-:4000000000,group::rw-,mask::rw-,other::---"},
        {"SCHILY.acl.access", "user::rw-,user:a#b:rw-:4000,group::r--,mask::rw-,other::---"},
        {"SCHILY.acl.access", "user::rw-,group::r--,group:müller:rw-:4000,mask::rw-,other::---"},
        {"SCHILY.acl.default", "user::rwx,group::r-x,other::---"},
    };
    CX_AUTO(cx_buffer_free) cx_buffer stream = {0};

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_free)
        char *records =
            cx_format("13 mtime=1.5\n%zu %s=%s\n", strlen(rows[i].key) + strlen(rows[i].acl) + 5,
                      rows[i].key, rows[i].acl);

        add_tar_member(&stream, 'x', records);
        add_tar_member(&stream, i < 3 ? '0' : '5', i < 2 ? "content" : "");
    }
    for (size_t size = 1; size <= stream.size; size++) {
        struct pieces pieces = {cx_buffer_bytes(&stream), size};
        CX_AUTO(cx_tar_close) cx_tar_reader *tar = cx_tar_open(give_piece, &pieces);

        for (size_t i = 0; i < CX_COUNT(rows); i++) {
            cx_file_entry entry;
            cx_bytes content;
            bool found;
            cx_err err;

            assert_true(cx_tar_next(tar, &entry, &found, &err) && found);
            assert_int_equal(entry.attributes->count, 1);
            assert_string_equal(entry.attributes->items[0].key, rows[i].key);
            assert_string_equal((char *)entry.attributes->items[0].value, rows[i].acl);
            assert_int_equal(entry.mode, 02640);
            assert_true(i > 0 || cx_tar_content(tar, &content, &err)); /* the next is skipped */
        }
    }
}

/* stat(2) shows the mask in the group's place. */
static void without_its_acl_a_file_is_open_to_nobody_else(void **state)
{
    static const struct {
        const char *acl;
        mode_t mode, expected;
    } rows[] = {
        {"user::rw-,user:nobody:rw-:65534,group::---,mask::rw-,other::---", 0660, 0600},
        {"user::rw-,group::rwx,mask::r--,other::r--", 0644, 0644},
        {"user::rw-,group::r-x,mask::rwx,other::---", 02670, 02650},
        {"user::rw-,user:nobody:---:65534,group::r--,mask::r--,other::r--", 0644, 0600},
        {"user::rw-,group::r--,group:games:---:60,mask::r--,other::r--", 0644, 0640},
        {"user::rw-,user:nobody:rw-:65534,group::r--,mask::r--,other::r--", 0644, 0644},
        {"nothing like it", 0660, 0660},
    };

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++) {
        CX_AUTO(cx_attributes_free) cx_attributes attributes = {0};

        cx_attributes_add(&attributes, "SCHILY.acl.access", cx_bytes_of(rows[i].acl));
        if (cx_attributes_mode(&attributes, rows[i].mode) != rows[i].expected)
            fail_msg("%s: %o", rows[i].acl, cx_attributes_mode(&attributes, rows[i].mode));
    }
}

static void a_path_that_leads_out_is_refused(void **state)
{
    static const char *const rows[] = {"/etc/passwd", "..",   "../a", "a/../../b", "a/..",
                                       "./a",         "a//b", "",     "a/./b",     "."};
    cx_err err;

    (void)state;
    for (size_t i = 0; i < CX_COUNT(rows); i++)
        if (cx_entry_check_path(rows[i], &err))
            fail_msg("\"%s\" is taken", rows[i]);
    assert_true(cx_entry_check_path("a", &err));
    assert_true(cx_entry_check_path("a/..b/c..", &err));
}

static bool extract(cx_extract *to, cx_file_entry entry, const char *content, cx_err *err)
{
    return cx_extract_begin(to, &entry, err) &&
           (content == NULL || cx_extract_data(to, cx_bytes_of(content), err)) &&
           cx_extract_end(to, err) && cx_extract_wait(to, err);
}

static void nothing_is_written_through_a_link(void **state)
{
    CX_AUTO(remove_folder) char *folder = make_folder();
    CX_AUTO(remove_folder) char *outside = make_folder();
    CX_AUTO(cx_free) char *victim = cx_path_join(outside, "victim");
    CX_AUTO(cx_extract_close) cx_extract *to = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer content = {0};
    cx_err err;

    (void)state;
    assert_true(cx_replace(victim, 0644, cx_bytes_of("as it was"), &err));
    assert_true(cx_extract_open(folder, &to, &err));
    assert_true(extract(
        to, (cx_file_entry){.kind = CX_ENTRY_LINK, .path = "out", .target = outside}, NULL, &err));
    assert_true(extract(
        to, (cx_file_entry){.kind = CX_ENTRY_LINK, .path = "file", .target = victim}, NULL, &err));
    assert_true(extract(to, (cx_file_entry){.kind = CX_ENTRY_LINK, .path = "in", .target = "."},
                        NULL, &err));
    assert_false(extract(to, (cx_file_entry){.path = "out/victim", .mode = 0644}, "x", &err));
    assert_false(extract(to, (cx_file_entry){.path = "out/new/deep", .mode = 0644}, "x", &err));
    assert_false(extract(to, (cx_file_entry){.path = "in/new", .mode = 0644}, "x", &err));
    assert_false(extract(to, (cx_file_entry){.path = "file", .mode = 0644}, "x", &err));
    assert_false(extract(to, (cx_file_entry){.kind = CX_ENTRY_FOLDER, .path = "out", .mode = 0777},
                         NULL, &err));
    assert_false(extract(to, (cx_file_entry){.path = "../victim", .mode = 0644}, "x", &err));
    assert_true(cx_read_file(victim, 100, &content, &err));
    assert_string_equal((const char *)content.data, "as it was");
}

static void a_hard_link_leads_to_a_file_of_the_backup_only(void **state)
{
    static const char *const targets[] = {"out/victim", "link",   "../victim", "/etc/passwd",
                                          "missing",    "folder", ""};
    CX_AUTO(remove_folder) char *folder = make_folder();
    CX_AUTO(remove_folder) char *outside = make_folder();
    CX_AUTO(cx_free) char *victim = cx_path_join(outside, "victim");
    CX_AUTO(cx_free) char *file = cx_path_join(folder, "file");
    CX_AUTO(cx_extract_close) cx_extract *to = NULL;
    struct stat info;
    cx_err err;

    (void)state;
    assert_true(cx_replace(victim, 0644, cx_bytes_of("as it was"), &err));
    assert_true(cx_extract_open(folder, &to, &err));
    assert_true(extract(to, (cx_file_entry){.path = "file", .mode = 0644}, "x", &err));
    assert_true(extract(
        to, (cx_file_entry){.kind = CX_ENTRY_FOLDER, .path = "folder", .mode = 0755}, NULL, &err));
    assert_true(extract(
        to, (cx_file_entry){.kind = CX_ENTRY_LINK, .path = "out", .target = outside}, NULL, &err));
    assert_true(extract(
        to, (cx_file_entry){.kind = CX_ENTRY_LINK, .path = "link", .target = victim}, NULL, &err));
    for (size_t i = 0; i < CX_COUNT(targets); i++)
        if (extract(
                to,
                (cx_file_entry){.kind = CX_ENTRY_HARD_LINK, .path = "new", .target = targets[i]},
                NULL, &err))
            fail_msg("\"%s\"", targets[i]);
    assert_true(
        extract(to, (cx_file_entry){.kind = CX_ENTRY_HARD_LINK, .path = "new", .target = "file"},
                NULL, &err));
    assert_int_equal(stat(file, &info), 0);
    assert_int_equal(info.st_nlink, 2);
    assert_int_equal(stat(victim, &info), 0);
    assert_int_equal(info.st_nlink, 1);
}

/* Debian's user and group `games` have different numbers. */
static void owners_come_back_by_name_or_else_by_number(void **state)
{
    CX_AUTO(remove_folder) char *folder = make_folder();
    CX_AUTO(cx_extract_close) cx_extract *to = NULL;
    cx_file_entry entry = {.path = "file", .uid = 1234, .gid = 4321};
    struct folder chosen;
    cx_err err;

    (void)state;
    assert_true(cx_extract_open(folder, &to, &err));
    to->is_root = true; /* nothing is written, so every user can test this */
    entry.user = entry.group = "games";
    chosen = cx_extract_choose_attributes(to, &entry);
    assert_int_equal(chosen.uid, getpwnam("games")->pw_uid);
    assert_int_equal(chosen.gid, getgrnam("games")->gr_gid);

    entry.user = entry.group = "no-such-name";
    chosen = cx_extract_choose_attributes(to, &entry);
    assert_int_equal(chosen.uid, 1234);
    assert_int_equal(chosen.gid, 4321);
}

static void a_device_comes_from_a_trusted_backup_only(void **state)
{
    const cx_file_entry device = {.kind = CX_ENTRY_BLOCK_DEVICE, .path = "disk", .device_major = 8};
    CX_AUTO(remove_folder) char *folder = make_folder();
    CX_AUTO(cx_free) char *path = cx_path_join(folder, "disk");
    CX_AUTO(cx_extract_close) cx_extract *to = NULL;
    cx_err err;

    (void)state;
    assert_true(cx_extract_open(folder, &to, &err));
    assert_true(extract(to, device, NULL, &err));
    assert_false(cx_exists(path));
    assert_int_equal(cx_extract_withheld(to)->total, 1);
}

static void zeros_of_a_file_with_holes_take_no_room(void **state)
{
    enum { SIZE = 1024 * 1024 };
    CX_AUTO(remove_folder) char *folder = make_folder();
    CX_AUTO(cx_free) char *path = cx_path_join(folder, "file");
    CX_AUTO(cx_free) uint8_t *content = cx_alloc(SIZE, 1);
    CX_AUTO(cx_extract_close) cx_extract *to = NULL;
    CX_AUTO(cx_buffer_free) cx_buffer read = {0};
    struct stat info;
    cx_err err;

    (void)state;
    content[5000] = content[300000] = 1;
    assert_true(cx_extract_open(folder, &to, &err));
    assert_true(cx_extract_begin(to, &(cx_file_entry){.path = "file", .is_sparse = true}, &err));
    for (size_t at = 0, size; at < SIZE; at += size) { /* pieces that end anywhere */
        size = SIZE - at < 70001 ? SIZE - at : 70001;
        assert_true(cx_extract_data(to, (cx_bytes){content + at, size}, &err));
    }
    assert_true(cx_extract_end(to, &err));
    assert_int_equal(stat(path, &info), 0);
    assert_true(info.st_blocks * 512 < SIZE / 4);
    assert_int_equal(chmod(path, 0600), 0);
    assert_true(cx_read_file(path, SIZE, &read, &err));
    assert_int_equal(read.size, SIZE);
    assert_memory_equal(read.data, content, SIZE);
}

static void what_is_there_is_not_overwritten(void **state)
{
    CX_AUTO(remove_folder) char *folder = make_folder();
    CX_AUTO(cx_extract_close) cx_extract *to = NULL;
    cx_err err;

    (void)state;
    assert_true(cx_extract_open(folder, &to, &err));
    assert_true(extract(to, (cx_file_entry){.path = "a", .mode = 0644}, "first", &err));
    assert_false(extract(to, (cx_file_entry){.path = "a", .mode = 0644}, "second", &err));
    assert_false(extract(to, (cx_file_entry){.path = "a/b", .mode = 0644}, "below", &err));
}

static bool add_small(cx_extract *to, int number, cx_err *err)
{
    static const mode_t modes[] = {0644, 0644, 0644, 0666, 0666, 0400};
    CX_AUTO(cx_free) char *path = cx_format("%d/%d", number / 100, number);
    const cx_file_entry entry = {.path = path,
                                 .mode = modes[number % 6],
                                 .uid = (int64_t)(number % 7 == 0),
                                 .size = (int64_t)strlen(path),
                                 .mtime_seconds = number};

    return cx_extract_begin(to, &entry, err) && cx_extract_data(to, cx_bytes_of(path), err) &&
           cx_extract_end(to, err);
}

static void threads_make_each_file_as_its_entry_says_and_only_once(void **state)
{
    enum { COUNT = 1500 };
    CX_AUTO(remove_folder) char *folder = make_folder();
    CX_AUTO(cx_extract_close) cx_extract *to = NULL;
    const mode_t before = umask(022);
    bool done = true;
    cx_err err;

    (void)state;
    assert_true(cx_extract_open(folder, &to, &err));
    cx_extract_trust(to);
    for (int i = 0; i < COUNT; i++)
        assert_true(add_small(to, i, &err));
    assert_true(extract(
        to, (cx_file_entry){.kind = CX_ENTRY_HARD_LINK, .path = "second", .target = "14/1499"},
        NULL, &err));
    for (int i = 0; i < COUNT; i++) {
        CX_AUTO(cx_free) char *path = cx_format("%s/%d/%d", folder, i / 100, i);
        CX_AUTO(cx_buffer_free) cx_buffer content = {0};
        struct stat info;

        assert_int_equal(stat(path, &info), 0);
        assert_int_equal(info.st_mode & 07777, i % 6 < 3 ? 0644 : i % 6 < 5 ? 0666 : 0400);
        assert_int_equal(info.st_uid, geteuid() == 0 ? i % 7 == 0 : geteuid());
        assert_int_equal(info.st_mtime, i);
        assert_true(cx_read_file(path, 100, &content, &err));
        assert_string_equal((const char *)content.data, path + strlen(folder) + 1);
    }
    for (int i = COUNT - 1; i < 2 * COUNT && done; i++)
        done = add_small(to, i, &err);
    assert_false(done && cx_extract_finish(to, &err));
    assert_non_null(strstr(err.message, "14/1499 is listed twice"));
    umask(before);
}

static void modes_and_times_are_those_of_the_entries(void **state)
{
    CX_AUTO(remove_folder) char *folder = make_folder();
    CX_AUTO(cx_free) char *sub = cx_path_join(folder, "sub");
    CX_AUTO(cx_free) char *file = cx_path_join(folder, "sub/file");
    CX_AUTO(cx_extract_close) cx_extract *to = NULL;
    struct stat info;
    cx_err err;

    (void)state;
    assert_true(cx_extract_open(folder, &to, &err));
    assert_true(extract(to,
                        (cx_file_entry){.kind = CX_ENTRY_FOLDER,
                                        .path = "sub",
                                        .mode = 0510,
                                        .uid = getuid(),
                                        .gid = getgid(),
                                        .mtime_seconds = 1000},
                        NULL, &err));
    assert_true(extract(to,
                        (cx_file_entry){.path = "sub/file",
                                        .mode = 0404,
                                        .uid = getuid(),
                                        .gid = getgid(),
                                        .mtime_seconds = 2000,
                                        .mtime_ns = 123456789},
                        "x", &err));
    assert_true(cx_extract_finish(to, &err));
    assert_int_equal(stat(sub, &info), 0);
    assert_int_equal(info.st_mode & 07777, 0510);
    assert_int_equal(info.st_mtime, 1000);
    assert_int_equal(stat(file, &info), 0);
    assert_int_equal(info.st_mode & 07777, 0404);
    assert_int_equal(info.st_mtim.tv_nsec, 123456789);
    assert_int_equal(chmod(sub, 0700), 0);
}

static void skip_test(void **state)
{
    (void)state;
    skip();
}

static bool has_openat2(void)
{
    CX_AUTO(cx_fd_close) int fd = cx_open_beneath(AT_FDCWD, ".", O_PATH, 0);

    return fd >= 0 || errno != ENOSYS;
}

/* Instead of cmocka_unit_test. The qemu-user of Debian 12 lacks this system call. */
#define openat2_test(function)                                 \
    ((struct CMUnitTest){.name = #function " (needs openat2)", \
                         .test_func = has_openat2() ? (function) : skip_test})

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(acls_and_modes_of_format_1_come_back_byte_for_byte),
        cmocka_unit_test(without_its_acl_a_file_is_open_to_nobody_else),
        cmocka_unit_test(a_path_that_leads_out_is_refused),
        openat2_test(nothing_is_written_through_a_link),
        openat2_test(a_hard_link_leads_to_a_file_of_the_backup_only),
        cmocka_unit_test(owners_come_back_by_name_or_else_by_number),
        cmocka_unit_test(a_device_comes_from_a_trusted_backup_only),
        cmocka_unit_test(zeros_of_a_file_with_holes_take_no_room),
        cmocka_unit_test(what_is_there_is_not_overwritten),
        openat2_test(threads_make_each_file_as_its_entry_says_and_only_once),
        openat2_test(modes_and_times_are_those_of_the_entries),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
