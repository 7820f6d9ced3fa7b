/* Room in a buffer for large amounts of bytes that are not text. Zeroing it first, as
 * cx_buffer_reserve does, would take about as long as filling it. */
#pragma once

#include "base/mem.h"

/* Room for at least size more bytes and a NUL at the end; returns where they begin. The room is not
 * zeroed. The caller adds what it wrote to buffer->size, and writes the NUL if it needs one. */
uint8_t *cx_room_reserve(cx_buffer *buffer, size_t size);
