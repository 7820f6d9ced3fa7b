/* The commands in a check's message: one that is found has nothing that a shell would expand. */
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "health/summary/quoted.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CX_AUTO(cx_free) char *message = cx_strndup((const char *)data, size);
    const char *rest = message;
    quoted_command command;

    while (quoted_next_command(&rest, &command))
        if (strpbrk(command.text, "\t\r\n!\"#$&'()*;<>?[\\]`{|}~") != NULL)
            abort();
    return 0;
}
