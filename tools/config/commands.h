/* The commands of cx-config, one file each. */
#pragma once

#include "cli/cli.h"
#include "config/config.h"

extern const cx_command config_show;
extern const cx_command config_get;
extern const cx_command config_has_ca;
extern const cx_command config_timers;
extern const cx_command config_merge;
extern const cx_command config_check;
extern const cx_command config_policy;
extern const cx_command config_services;
extern const cx_command config_keys;
extern const cx_command config_health_checks;
extern const cx_command config_ids;
extern const cx_command config_answer;
extern const cx_command config_exec;
extern const cx_command config_step_command;
extern const cx_command config_apply;
extern const cx_command config_pull;
extern const cx_command config_status;
extern const cx_command config_history;
extern const cx_command config_rollback;
extern const cx_command config_add_recipient;
extern const cx_command config_opt_in;
extern const cx_command config_opt_out;
extern const cx_command config_follow;
extern const cx_command config_sync;
extern const cx_command config_adopt;
extern const cx_command config_start_epoch;

/* The node's configuration; the default file may be missing, one that was named may not. */
CX_MUST_CHECK bool config_load(const cx_run *run, cx_config **config, cx_err *err);
