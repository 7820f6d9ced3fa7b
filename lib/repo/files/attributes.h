/* Extended attributes and access control lists (ACLs) of files, as pax records that GNU tar and bsdtar
 * read: "SCHILY.xattr.user.mime=text/plain", "SCHILY.acl.access=user::rw-,…". An entry of an ACL has name
 * and number of whom it is for; where the name is known to the host that restores, it counts.
 *
 * Kept are the ACLs, and the attributes in user, trusted and security.capability. Labels of a security
 * module (security.selinux) belong to the host. Anything else is counted. */
#pragma once

#include <sys/types.h>

#include "base/err.h"

enum { CX_ATTRIBUTES_MAX = 512 * 1024 }; /* bytes of one file's */

typedef struct cx_attribute {
    char *key; /* of the pax record */
    uint8_t *value;
    size_t size;
} cx_attribute;

typedef struct cx_attributes {
    cx_attribute *items;
    size_t count;
    size_t left_out; /* that can't be kept */
} cx_attributes;

/* Of an open file or folder (O_PATH will do); a link has none. What can't be read counts as left out. */
void cx_attributes_read(int fd, cx_attributes *attributes);
/* False only when an open file surely has none. */
bool cx_attributes_exist(int fd);
void cx_attributes_add(cx_attributes *attributes, const char *key, cx_bytes value);
/* Copies the attributes that give no rights which only root may grant: no capabilities of programs, and `trusted`
 * attributes only when the file will belong to root. CX_RIGHTS_ALL: copies all of them. Returns how many are left out. */
typedef enum cx_rights { CX_RIGHTS_NONE, CX_RIGHTS_ROOTS, CX_RIGHTS_ALL } cx_rights;
size_t cx_attributes_copy(const cx_attributes *from, cx_rights rights, cx_attributes *to);
/* Whether there is an ACL that says who may read and write. */
bool cx_attributes_have_acl(const cx_attributes *attributes);
void cx_attributes_free(cx_attributes *attributes);
/* Whether a key is one of these. */
bool cx_attributes_has_key(const char *key, size_t size);
/* The mode for a program or file system that has no ACLs. With an ACL, stat(2) shows the mask in
 * place of the group's rights, which may be fewer. Users and groups that the ACL names are then
 * treated as the group or as others, so these get no right that such a user did not have. */
mode_t cx_attributes_mode(const cx_attributes *attributes, mode_t mode);
/* Sets these attributes on an open file or folder (O_PATH will do), whose mode is already set, and removes all
 * others, also an ACL that it got from its folder. Returns how many could not be set. */
size_t cx_attributes_apply(const cx_attributes *attributes, int fd);
