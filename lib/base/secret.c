#include "base/secret.h"

#include <acl/libacl.h>
#include <ctype.h>
#include <string.h>

#include "base/io.h"

enum {
    SECRET_MAX = 8 * 1024,
    PIECE_MIN = 4,  /* shorter pieces are too common to give anything away */
    UNIQUE_MIN = 8, /* a shorter piece may be part of an ordinary word */
};

static const char byte_order_mark[] = "\xEF\xBB\xBF";

cx_bytes cx_secret_line(cx_bytes text)
{
    size_t size = 0, mark_size = strlen(byte_order_mark);

    if (text.size >= mark_size && memcmp(text.data, byte_order_mark, mark_size) == 0)
        text = (cx_bytes){text.data + mark_size, text.size - mark_size};
    while (text.size > 0 && isspace(text.data[0]))
        text = (cx_bytes){text.data + 1, text.size - 1};
    while (size < text.size && text.data[size] != '\r' && text.data[size] != '\n')
        size++;
    while (size > 0 && isspace(text.data[size - 1]))
        size--;
    return (cx_bytes){text.data, size};
}

/* With an access list, the group bits of the mode are its mask (acl(5)), and say nothing about groups. This accepts
 * a list that gives rights to named users only, as the secrets of the cluster's settings have it. */
static bool is_closed_to_groups(const char *path)
{
    acl_t list = acl_get_file(path, ACL_TYPE_ACCESS);
    bool is_closed = list != NULL;
    acl_entry_t entry;
    acl_permset_t rights;
    acl_tag_t tag;

    for (int at = ACL_FIRST_ENTRY; is_closed && acl_get_entry(list, at, &entry) == 1;
         at = ACL_NEXT_ENTRY)
        is_closed =
            acl_get_tag_type(entry, &tag) == 0 && acl_get_permset(entry, &rights) == 0 &&
            ((tag != ACL_GROUP_OBJ && tag != ACL_GROUP) || acl_get_perm(rights, ACL_READ) == 0);
    acl_free(list);
    return is_closed;
}

bool cx_secret_read(const char *path, char **secret, cx_err *err)
{
    CX_AUTO(cx_free) char *target = cx_follow_own_links(path);
    CX_AUTO(cx_buffer_free) cx_buffer text = {0};
    cx_bytes line;
    bool is_text;

    if (!(is_closed_to_groups(target) ? cx_read_group_secret
                                      : cx_read_secret_file)(target, SECRET_MAX, &text, err))
        return false;
    line = cx_secret_line(cx_buffer_bytes(&text));
    is_text = line.size > 0 && memchr(line.data, '\0', line.size) == NULL;
    if (is_text)
        *secret = cx_strndup((const char *)line.data, line.size);
    explicit_bzero(text.data, text.capacity);
    return is_text ||
           cx_fail(err, CX_CONFIG, "%s is %s", path, line.size == 0 ? "empty" : "not UTF-8 text");
}

static void hide_piece(char *text, const char *piece, size_t size)
{
    for (char *at = text; size > 0 && (at = memmem(at, strlen(at), piece, size)) != NULL;
         at += size) {
        bool is_in_word =
            (at > text && isalnum((unsigned char)at[-1])) || isalnum((unsigned char)at[size]);

        if (size >= UNIQUE_MIN || !is_in_word)
            memset(at, '*', size);
    }
}

void cx_secret_hide(char *text, const char *secret)
{
    const char *scheme_end = strstr(secret, "://");

    hide_piece(text, secret, strlen(secret));
    for (const char *at = scheme_end != NULL ? scheme_end : secret; *at != '\0';) {
        size_t size = strcspn(at, "/?&=#@:[] ");

        if (size >= PIECE_MIN)
            hide_piece(text, at, size);
        at += size > 0 ? size : 1;
    }
}
