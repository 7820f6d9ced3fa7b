/* The management API: every route and who may use it, in one table. */
#pragma once

#include "node/api/call.h"

/* Ended by one whose method is NULL. */
extern const node_route node_routes[];

/* The handlers, one a route, in the files named after what they are about. */
void node_put_agent(node_call *call);
void node_get_agents(node_call *call);
void node_get_agent(node_call *call);
void node_delete_agent(node_call *call);
void node_restart_agent(node_call *call);
void node_suspend_agent(node_call *call);
void node_resume_agent(node_call *call);
void node_post_messages(node_call *call);
void node_relay_messages(node_call *call);
void node_get_messages(node_call *call);
void node_get_message(node_call *call);
void node_get_own_message(node_call *call); /* its part for a sender; the id is valid */
void node_get_stats(node_call *call);
void node_retry_message(node_call *call);
void node_cancel_message(node_call *call);
void node_cancel_own_message(node_call *call); /* of a sender, or of a peer that asks for one */
void node_answer_cancel(node_call *call, bool changed, node_message_state state);
void node_get_queues(node_call *call);
void node_get_healthz(node_call *call);
void node_get_readyz(node_call *call);
void node_get_metrics(node_call *call);
void node_get_node(node_call *call);
void node_get_cluster(node_call *call);
void node_get_ping(node_call *call);
void node_delete_member(node_call *call);
void node_get_alerts(node_call *call);
void node_get_tasks(node_call *call);
void node_post_silence(node_call *call);
void node_delete_silence(node_call *call);
void node_post_farewell(node_call *call);
void node_get_keyring(node_call *call);
void node_get_crl(node_call *call);
void node_put_crl(node_call *call);
void node_post_reach(node_call *call);
void node_get_settings(node_call *call);
void node_put_settings(node_call *call);
void node_get_settings_version(node_call *call);
void node_get_registry(node_call *call);
void node_get_leases(node_call *call);
void node_post_lease(node_call *call);
void node_delete_lease(node_call *call);
void node_post_claims(node_call *call);
void node_post_starts(node_call *call);
void node_get_state(node_call *call);
void node_post_checkpoint(node_call *call);
void node_get_drain(node_call *call);
void node_post_drain(node_call *call);
void node_post_resume(node_call *call);
void node_post_step(node_call *call);
void node_post_step_message(node_call *call);
void node_post_beat(node_call *call);
void node_get_runs(node_call *call);
void node_get_run(node_call *call);
void node_put_run(node_call *call);
