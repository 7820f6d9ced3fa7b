/* The XML that S3 answers with: elements and their text, read by expat from front to back.
 *
 * It comes from the network, so a DTD is refused (MALFORMED), and so is a path or a text that is too long. The request limits the
 * size of the whole answer. Attributes are skipped, and an empty answer has no elements. Pure: no I/O. */
#pragma once

#include "base/err.h"

enum { CX_XML_PATH_MAX = 512, CX_XML_TEXT_MAX = 16 * 1024 };

/* Called at the end of each element: "ListBucketResult/Contents/Key", and the text right in it. */
typedef bool cx_xml_end(const char *path, const char *text, void *arg, cx_err *err);

CX_MUST_CHECK bool cx_xml_read(cx_bytes document, cx_xml_end *end, void *arg, cx_err *err);
