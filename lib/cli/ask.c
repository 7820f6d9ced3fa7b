#include "cli/ask.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/io.h"
#include "cli/terminal.h"

enum { ANSWER_SIZE = 256 };

/* Returns a new descriptor of the terminal, or -1. Under `su -c`, stdin is one although /dev/tty does not open. */
static int open_terminal(void)
{
    int fd = open("/dev/tty", O_RDWR | O_CLOEXEC);

    return fd < 0 && isatty(STDIN_FILENO) ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0) : fd;
}

bool cx_can_ask(void)
{
    CX_AUTO(cx_fd_close) int terminal = open_terminal();

    return terminal >= 0;
}

bool cx_ask(const char *question, bool is_enter_yes)
{
    CX_AUTO(cx_fd_close) int terminal = open_terminal();
    CX_AUTO(cx_buffer_free) cx_buffer fitted = {0};
    const int in = isatty(STDIN_FILENO) ? STDIN_FILENO : terminal;
    const int out = isatty(STDERR_FILENO) ? STDERR_FILENO : terminal;
    char answer[ANSWER_SIZE] = "";

    if (terminal < 0)
        return false;
    cx_add_fitted(&fitted, question, cx_terminal_columns(out));
    dprintf(out, "%s %s ", (const char *)fitted.data, is_enter_yes ? "[Y/n]" : "[y/N]");
    if (read(in, answer, sizeof answer - 1) <= 0) { /* a terminal gives one line */
        dprintf(out, "\n");
        return false;
    }
    if (answer[0] == '\n')
        return is_enter_yes;
    answer[strcspn(answer, " \r\n")] = '\0';
    return strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0;
}
