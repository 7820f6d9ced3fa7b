/* The commands of cx-ca, one file each. */
#pragma once

#include "cli/cli.h"

extern const cx_command ca_init;
extern const cx_command ca_issue;
extern const cx_command ca_sign;
extern const cx_command ca_renew;
extern const cx_command ca_revoke;
extern const cx_command ca_crl;
extern const cx_command ca_list;
extern const cx_command ca_show;
extern const cx_command ca_verify;
extern const cx_command ca_audit_verify;
extern const cx_command ca_token_create;
extern const cx_command ca_token_list_command;
extern const cx_command ca_token_revoke_command;
extern const cx_command ca_serve;
extern const cx_command ca_certify;
extern const cx_command ca_refresh;
extern const cx_command ca_authority_status;
extern const cx_command ca_authority_request;
extern const cx_command ca_authority_add;
extern const cx_command ca_authority_switch;
extern const cx_command ca_authority_retire;
extern const cx_command ca_authority_cancel;
extern const cx_command ca_root_init;
extern const cx_command ca_root_sign;
