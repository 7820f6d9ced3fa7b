/* What is inside a recovery kit; fuzz_seal_age has its seal. The input is tried as the tar stream, and as each file that the
 * reader parses, which mutations of a stream with checksums would hardly reach. */
#include <string.h>

#include "backup/kit/kit.h"
#include "repo/files/tar.h"
#include "scratch.h"

static void check_content(const cx_kit_content *kit)
{
    cx_err err;

    if (!json_is_object(kit->inventory))
        abort();
    for (size_t i = 0; i < kit->count; i++) {
        const cx_kit_file *file = &kit->files[i];

        /* Of two files with one name, the digest would cover only the first. */
        if (!cx_entry_check_path(file->path, &err) || (file->mode & ~0700u) != 0 ||
            cx_kit_find(kit, file->path) != file)
            abort();
    }
}

static void try_stream(cx_bytes stream)
{
    CX_AUTO(cx_kit_content_free) cx_kit_content kit = {0};
    CX_AUTO(cx_list_free) cx_list repos = {0};
    cx_err err;

    if (!cx_kit_parse(stream, &kit, &err))
        return;
    check_content(&kit);
    (void)!kit_check_identity(&kit, &err);

    CX_AUTO(cx_free) char *directory = cx_path_join(scratch, "kit");

    (void)!(cx_kit_unpack(&kit, directory, &err) && kit_repos(directory, &repos, &err));
    if (!cx_remove_tree(directory, &err))
        abort();
}

static void add_file(const char *path, cx_bytes content, cx_tar_writer *tar)
{
    cx_err err;

    if (!cx_tar_add(tar, &(cx_file_entry){.path = path, .mode = 0600}, content, &err))
        abort();
}

static void try_files(cx_bytes inventory, cx_bytes other)
{
    CX_AUTO(cx_buffer_free) cx_buffer stream = {0};
    cx_tar_writer *tar = cx_tar_begin(&stream);

    add_file(CX_KIT_INVENTORY, inventory, tar);
    add_file(CX_KIT_IDENTITY, other, tar);
    add_file("backup/recipients.txt", other, tar);
    add_file("policies/backup.yaml", other, tar);
    add_file("storage/credentials-1", cx_bytes_of(""), tar);
    cx_tar_end(&tar);
    try_stream(cx_buffer_bytes(&stream));
}

int LLVMFuzzerInitialize(int *argc, char ***argv)
{
    (void)argc;
    (void)argv;
    make_scratch();
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const cx_bytes input = {data, size};

    try_stream(input);
    try_files(input, cx_bytes_of(""));
    try_files(cx_bytes_of("{\"format\":1,\"files\":[]}"), input);
    return 0;
}
