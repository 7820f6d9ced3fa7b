/* tar streams, by libarchive: the components of backups of format 1, and the recovery kit.
 *
 * Names come back byte for byte. libarchive would convert them in a UTF-8 locale, but cx never calls setlocale.
 * Modes, ACLs and extended attributes do, too, because cx takes them from the bytes of the headers. libarchive would change
 * large ids and unusual names in an ACL, invent an access ACL beside a default one, and derive the mode from the ACL. */
#pragma once

#include "repo/files/entry.h"

typedef struct cx_tar_writer cx_tar_writer;

/* Appends to the stream, in the format of GNU tar, which keeps a name as bytes. */
cx_tar_writer *cx_tar_begin(cx_buffer *stream);
/* Adds a file, directory or link with its mode and the seconds of its time. It belongs to root. */
CX_MUST_CHECK bool cx_tar_add(cx_tar_writer *writer, const cx_file_entry *entry, cx_bytes content,
                              cx_err *err);
/* Completes the stream, which must still exist. */
void cx_tar_end(cx_tar_writer **owner);

/* Gives the next piece of the stream; an empty one at its end. The bytes live until the next call. */
typedef bool cx_tar_fill(void *arg, cx_bytes *piece, cx_err *err);

typedef struct cx_tar_reader cx_tar_reader;

cx_tar_reader *cx_tar_open(cx_tar_fill *fill, void *arg);
void cx_tar_close(cx_tar_reader **owner);
/* The next entry, its path checked; content that was not taken is skipped. The texts live until the
 * next call. *found is false at the end of the stream. CORRUPT, INVALID, or the error of `fill`. */
CX_MUST_CHECK bool cx_tar_next(cx_tar_reader *reader, cx_file_entry *entry, bool *found,
                               cx_err *err);
/* The next piece of the entry's content, empty at its end. */
CX_MUST_CHECK bool cx_tar_content(cx_tar_reader *reader, cx_bytes *piece, cx_err *err);
