#include "base/room.h"

uint8_t *cx_room_reserve(cx_buffer *buffer, size_t size)
{
    size_t needed;

    if (size < buffer->capacity - buffer->size)
        return buffer->data + buffer->size;
    if (__builtin_add_overflow(buffer->size + 1, size, &needed))
        needed = SIZE_MAX; /* more than cx_realloc gives */
    buffer->capacity = needed > 2 * buffer->capacity ? needed : 2 * buffer->capacity;
    buffer->data = cx_realloc(buffer->data, buffer->capacity, 1);
    return buffer->data + buffer->size;
}
