#include "repo/store/xml.h"

#include <ctype.h>
#include <expat.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

struct reader {
    XML_Parser parser;
    cx_xml_end *end;
    void *arg;
    cx_err *err;
    bool has_failed; /* err is set; expat may still call a handler */
    char path[CX_XML_PATH_MAX + 1];
    cx_buffer text; /* of the innermost element, since its last child */
};

static void free_reader(struct reader *reader)
{
    XML_ParserFree(reader->parser);
    cx_buffer_free(&reader->text);
}

static void stop_reading(struct reader *reader)
{
    reader->has_failed = true;
    XML_StopParser(reader->parser, XML_FALSE);
}

static void refuse_document(struct reader *reader, const char *reason)
{
    cx_fail(reader->err, CX_MALFORMED, "XML: %s", reason);
    stop_reading(reader);
}

static void refuse_dtd(void *reader, const char *name, const char *system_id, const char *public_id,
                       int has_subset)
{
    (void)name, (void)system_id, (void)public_id, (void)has_subset;
    refuse_document(reader, "a DTD is not allowed");
}

static void begin_element(void *arg, const char *name, const char **attributes)
{
    struct reader *reader = arg;
    const size_t length = strlen(reader->path), room = sizeof reader->path - length;

    (void)attributes;
    cx_buffer_clear(&reader->text);
    if ((size_t)snprintf(reader->path + length, room, "%s%s", length > 0 ? "/" : "", name) >= room)
        refuse_document(reader, "a name is too long, or elements are nested too deep");
}

static void add_text(void *arg, const char *text, int size)
{
    struct reader *reader = arg;

    if ((size_t)size > CX_XML_TEXT_MAX - reader->text.size)
        refuse_document(reader, "a text is too long");
    else
        cx_buffer_add(&reader->text, text, (size_t)size);
}

static void end_element(void *arg, const char *name)
{
    struct reader *reader = arg;

    (void)name;
    if (reader->has_failed)
        return;
    cx_buffer_add(&reader->text, "", 1); /* even an empty one is a text */
    if (!reader->end(reader->path, (const char *)reader->text.data, reader->arg, reader->err))
        stop_reading(reader);
    cx_buffer_clear(&reader->text);
    *(strrchr(reader->path, '/') ?: reader->path) = '\0';
}

bool cx_xml_read(cx_bytes document, cx_xml_end *end, void *arg, cx_err *err)
{
    CX_AUTO(free_reader)
    struct reader reader = {.parser = XML_ParserCreate(NULL), .end = end, .arg = arg, .err = err};

    /* A storage sends blanks while it works, and XML allows none before its declaration. */
    while (document.size > 0 && isspace(document.data[0]))
        document = (cx_bytes){document.data + 1, document.size - 1};
    if (document.size == 0)
        return true;
    if (reader.parser == NULL || document.size > INT_MAX)
        return cx_fail(err, CX_TOO_LARGE, "XML: no memory for %zu bytes", document.size);
    XML_SetUserData(reader.parser, &reader);
    XML_SetStartDoctypeDeclHandler(reader.parser, refuse_dtd);
    XML_SetElementHandler(reader.parser, begin_element, end_element);
    XML_SetCharacterDataHandler(reader.parser, add_text);
    if (XML_Parse(reader.parser, (const char *)document.data, (int)document.size, XML_TRUE) ==
            XML_STATUS_ERROR &&
        !reader.has_failed)
        refuse_document(&reader, XML_ErrorString(XML_GetErrorCode(reader.parser)));
    return !reader.has_failed;
}
