/* Handlers: the follower's requests about steps. */
#pragma once

#include "config/settings/request.h"

/* {"order"}: verifies it, records it and starts its runner. The answer is {"id","changed"}; changed is false if the order was
 * taken before. {"text","owner":BOOL} only asks whether this host would take such an order from an owner or an admin. */
follow_handler step_handle_order;
/* {"id","message"}: passes the message to the step's runner. The answer is {"sealed"}; see runner.h. */
follow_handler step_handle_output;
