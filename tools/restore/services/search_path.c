#include "search_path.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/shell_word.h"

void restore_pass_search_path(bool is_chosen, cx_list *env)
{
    cx_list_add(env, is_chosen ? "CX_WITH_SEARCH_PATH=1" : "CX_WITH_SEARCH_PATH");
}

bool restore_lacks_search_path(const cx_buffer *errors, cx_code code, cx_err *err)
{
    static const char mark[] = "\nsearch_path: ";
    const char *line = errors->size > 0 ? strstr((const char *)errors->data, mark) : NULL;

    if (line == NULL)
        return false;
    line += strlen(mark);
    cx_fail(err, code,
            "%.*s --with-search-path loads this dump, at a risk: whoever could create objects in "
            "the database can run code as the superuser",
            (int)strcspn(line, "\n"), line);
    return true;
}

char *restore_repeat_with_search_path(void)
{
    CX_AUTO(cx_buffer_free) cx_buffer command = {0};
    CX_AUTO(cx_free) char *word = NULL;
    FILE *words = fopen("/proc/self/cmdline", "re");
    size_t room = 0;

    cx_buffer_add_text(&command, "sudo caxton restore --with-search-path");
    if (words == NULL)
        return cx_buffer_take_text(&command);
    for (int at = 0; getdelim(&word, &room, '\0', words) > 0; at++) {
        CX_AUTO(cx_free) char *quoted = cx_shell_word(word);

        if (at >= 2) /* after `cx-restore run` */
            cx_buffer_addf(&command, " %s", quoted);
    }
    fclose(words);
    return cx_buffer_take_text(&command);
}
