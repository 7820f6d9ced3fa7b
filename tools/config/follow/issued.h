/* Issued: on the CA's host, the follower notes which certificates of people and other machines end next. The node can't see the
 * CA's records, and publishes this note for the checks `issued_expiry` and `person_expiry`. */
#pragma once

#include "state.h"

/* Sets "issued" of the state to {"stamp","vital","people"} or {"error"}; removes it on a host without the CA. Both lists have
 * {"serial","name","role","how","not_after"}, the next end first. Vital are the last owner, viewers and services. */
void follow_note_issued(const follow_request *request);
