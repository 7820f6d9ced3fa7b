/* The fields of steps for the shared store, and the messages in its answers, as JSON text. Each message passes here
 * three times, and building trees for it would be half of the node's work. Pure. */
#pragma once

#include "node/store/message.h"

/* Each appends fields, with a comma before each. A NULL text adds nothing. */
void step_add_text(cx_buffer *step, const char *key, const char *text);
void step_add_number(cx_buffer *step, const char *key, int64_t number);
void step_add_flag(cx_buffer *step, const char *key, bool flag);
void step_add_message(cx_buffer *step, const char *verb, const node_message *message);

/* answer: a message as the store describes it. Texts that it lacks, and a message must have, are empty. */
node_message step_read_message(const char *answer);
