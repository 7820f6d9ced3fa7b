/* The result for a new message is HEAD, its id as a JSON string, and TAIL. The node writes exactly these bytes, so that
 * a client can recognise the usual result without parsing it. */
#pragma once

#define CX_BATCH_ACCEPTED_HEAD "{\"message_id\":"
#define CX_BATCH_ACCEPTED_TAIL ",\"status\":\"accepted\",\"duplicate\":false}"
