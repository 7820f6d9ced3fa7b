/* Questions to a person. They are asked on the terminal, wherever stdin and the output lead. `ask` of libexec/lib/options.bash has
 * the same rules for scripts. Each question has a row in test/questions.txt. */
#pragma once

#include <stdbool.h>

/* Tells whether stdin is a terminal, or /dev/tty opens. */
bool cx_can_ask(void);
/* Shows `question`, fitted to the terminal, and tells whether the answer is yes. No terminal and the end of input are a no. */
bool cx_ask(const char *question, bool is_enter_yes);
