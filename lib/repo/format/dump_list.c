#include "repo/format/dump_list.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "repo/format/line.h"

enum { SPAN_BYTES_MIN = 1024 * 1024, TEXT_MAX = 60 * 1000 };

/* Databases with other characters in their names get no spans, so that no quoting can be misread. */
static const char name_characters[] =
    "0123456789_-.abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

static bool starts_with_any(const char *text, const char *const *starts)
{
    while (*starts != NULL && !cx_starts_with(text, *starts))
        starts++;
    return *starts != NULL;
}

static bool is_of_mariadb(const char *first)
{
    return starts_with_any(first, (const char *[]){"-- cx dump of ", "SET NAMES utf8", NULL});
}

static bool is_of_postgresql(const char *first)
{
    return starts_with_any(first, (const char *[]){"-- cx {", "-- setting: ", "-- file ",
                                                   "-- Roles that ", "--\n-- Postgre", NULL});
}

/* Takes the name at the start of text, if `after` follows it. */
static void take_name(cx_dump_list *list, const char *text, const char *after)
{
    const size_t size = strspn(text, name_characters);

    snprintf(list->name, sizeof list->name, "%.*s",
             cx_starts_with(text + size, after) ? (int)size : 0, text);
}

/* The two functions below follow the database's name. They set *ends if a span must end before this item, and return whether one
 * may begin after it. */

static bool follow_postgresql(cx_dump_list *list, const char *text, bool *ends)
{
    static const char create[] = "CREATE DATABASE ";
    const bool is_new = cx_starts_with(text, create);
    const bool is_over = cx_starts_with(text, "-- PostgreSQL database ");

    *ends = is_new || is_over || text[0] == '\\';
    if (is_over)
        list->name[0] = '\0';
    else if (is_new && text[sizeof create - 1] == '"')
        take_name(list, text + sizeof create, "\" ");
    else if (is_new)
        take_name(list, text + sizeof create - 1, " ");
    return !is_new && cx_starts_with(text, "CREATE ");
}

/* As in share/services/pick-mariadb.awk, the lines of a stored program mean nothing. */
static bool follow_mariadb(cx_dump_list *list, const char *text, bool *ends)
{
    static const char use[] = "USE `";

    if (strcmp(text, "DELIMITER ;;\n") == 0 || strcmp(text, "DELIMITER ;\n") == 0)
        list->is_in_program = cx_ends_with(text, ";;\n");
    if (list->is_in_program || text[0] == '(')
        return false;
    if (cx_starts_with(text, "/*!"))
        text += strspn(text, "/*!0123456789 ");
    *ends = starts_with_any(text, (const char *[]){"USE ", "CREATE DATABASE ", "DROP DATABASE ",
                                                   "-- Current Database: ", "-- Dump completed",
                                                   "-- MariaDB database ", NULL});
    if (!cx_starts_with(text, use))
        return false;
    take_name(list, text + sizeof use - 1, "`;\n");
    return true;
}

static bool end_span(cx_dump_list *list, cx_dump_cut *cut, void *arg, cx_err *err)
{
    const int64_t end = list->size - (int64_t)list->scan.size;
    size_t piece_count;

    list->is_in_span = false;
    if (end - list->span_at < SPAN_BYTES_MIN || list->scan.size > CX_DUMP_BEHIND_MAX ||
        list->text.size > TEXT_MAX)
        return true;
    if (!cut(arg, end, &piece_count, err))
        return false;
    cx_buffer_addf(&list->text, "%s %zu %zu %" PRId64 "\n", list->span_name, list->span_piece,
                   piece_count - list->span_piece, end - list->span_at);
    return true;
}

static bool take_item(cx_dump_list *list, cx_dump_cut *cut, void *arg, cx_err *err)
{
    bool ends = false;
    const bool may_begin =
        (list->scan.is_mariadb ? follow_mariadb : follow_postgresql)(list, list->scan.start, &ends);

    if (ends && list->is_in_span && !end_span(list, cut, arg, err))
        return false;
    if (!may_begin || list->is_in_span || list->name[0] == '\0')
        return true;
    list->is_in_span = true;
    list->span_at = list->size;
    strcpy(list->span_name, list->name);
    return cut(arg, list->span_at, &list->span_piece, err);
}

/* Sets what the first bytes say of the output. */
static void choose_dialect(cx_dump_list *list, cx_bytes output)
{
    const size_t known = strlen(list->first), room = sizeof list->first - 1 - known;

    memcpy(list->first + known, output.data, output.size < room ? output.size : room);
    list->scan.is_mariadb = is_of_mariadb(list->first);
    list->is_other = (size_t)list->size + output.size >= sizeof list->first - 1 &&
                     !list->scan.is_mariadb && !is_of_postgresql(list->first);
}

bool cx_dump_list_add(cx_dump_list *list, cx_bytes output, cx_dump_cut *cut, void *arg, cx_err *err)
{
    if (list->size < (int64_t)sizeof list->first && !list->is_other)
        choose_dialect(list, output);
    for (size_t at = 0, size; at < output.size && !list->is_other; at += size) {
        cx_dump_item item;

        size =
            cx_dump_scan_next(&list->scan, (cx_bytes){output.data + at, output.size - at}, &item);
        list->size += (int64_t)size;
        if ((item == CX_DUMP_LINE || item == CX_DUMP_STATEMENT) && !take_item(list, cut, arg, err))
            return false;
    }
    return true;
}

void cx_dump_list_free(cx_dump_list *list)
{
    cx_buffer_free(&list->text);
    cx_dump_scan_free(&list->scan);
    *list = (cx_dump_list){0};
}

void cx_dump_list_narrow(const char *text, const char *wanted, cx_piece_id *pieces, size_t *count,
                         int64_t *size)
{
    const char *name = strrchr(wanted, '/') != NULL ? strrchr(wanted, '/') + 1 : wanted;
    size_t removed = 0, end = 0; /* of the last span, counted in the whole dump */

    for (cx_scan scan = {.at = text}; *scan.at != '\0';) {
        const size_t name_size = strspn(scan.at, name_characters);
        const bool is_wanted = name_size == strlen(name) && cx_starts_with(scan.at, name);

        scan.at += name_size;

        const uint64_t first = cx_scan_number(&scan, " "), span_count = cx_scan_number(&scan, " "),
                       bytes = cx_scan_number(&scan, " ");

        cx_scan_text(&scan, "\n");
        if (scan.failed || first < end || first - removed > *count ||
            span_count > *count - (first - removed) || bytes > (uint64_t)*size)
            return;
        end = first + span_count;
        if (is_wanted)
            continue;
        memmove(pieces + (first - removed), pieces + (end - removed),
                (*count - (end - removed)) * sizeof *pieces);
        removed += span_count;
        *count -= span_count;
        *size -= (int64_t)bytes;
    }
}
