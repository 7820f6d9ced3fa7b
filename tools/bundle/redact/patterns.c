/* The patterns of rule.c: tokens of services, hashes of passwords, arguments of commands, files whose
 * format is known. What they are written with is described there. */
#include "redact_private.h"

static const char *const join_tokens[] = {"cxj1.%8t"};
static const char *const age_identities[] = {"age-secret-key-%t", "age-plugin-%8t"};

/* Source: what the services publish for scanners of secrets. */
static const char *const code_tokens[] = {
    "ghp_%20t",        "gho_%20t",      "ghu_%20t",       "ghs_%20t",      "ghr_%20t",
    "github_pat_%20t", "glpat-%16t",    "gldt-%16t",      "glrt-%16t",     "glrtr-%16t",
    "glptt-%16t",      "glcbt-%16t",    "glft-%16t",      "glagent-%16t",  "gloas-%16t",
    "glimt-%16t",      "glsoat-%16t",   "glffct-%16t",    "GR1348941%20u", "npm_%30t",
    "pypi-%40t",       "rubygems_%30t", "dckr_pat_%16t",  "dckr_oat_%16t", "oy2%40t",
    "cio%32a",         "CLOJARS_%40t",  "AKCp%50t",       "cmVmdGtu%40u",  "ATATT3%40t",
    "ATBB%28t",        "ATCTT3%40t",    "ATSTT3%40t",     "bkua_%30t",     "CCIPAT_%20t",
    "CCIPRJ_%20t",     "sntrys_%20t",   "sntryu_%20t",    "squ_%30t",      "sqp_%30t",
    "sqa_%30t",        "sgp_%40h",      "atlasv1.{%40u}",
};
static const char *const cloud_tokens[] = {
    "AIza%30t",      "ya29.%20t",   "GOCSPX-%20t",  "GOOG1E%40a",     "1//0%40u",
    "LTAI%16a",      "AKID%30a",    "dop_v1_%32t",  "doo_v1_%32t",    "dor_v1_%32t",
    "AVNS_%16u",     "dapi%32t",    "dp.pt.%30t",   "dp.st.%30t",     "dp.ct.%30t",
    "dp.sa.%30t",    "dt0c01.%30t", "fo1_%30t",     "fm1_%30t",       "fm2_%30t",
    "glc_%30t",      "glsa_%30t",   "eyJrIjoi%30t", "HRKU-%30t",      "hvs.%16t",
    "hvb.%16t",      "hvr.%16t",    "s.{!%24a}",    "NRAK-%20t",      "NRJS-%16t",
    "NRII-%20t",     "pscale_%30t", "pul-%40t",     "sbp_%30t",       "sb_secret_%20u",
    "napi_%40a",     "npg_%12a",    "tskey-%16t",   "sha256~%40t",    "ops_eyJ%40t",
    "rnd_%24t",      "scw_%24t",    "PMAK-%40t",    "pnu_%30t",       "nfp_%30a",
    "AQVN%35u",      "y0_%40u",     "t1.%60t",      "v1.0-%24h-%40h", "A3-%6a-%6a-%5a-%20t",
    "amzn.mws.%30t", "sl.%60t",     "nvapi-%40u",
};
static const char *const message_tokens[] = {
    "xoxb-%8t",
    "xoxp-%8t",
    "xoxa-%8t",
    "xoxe-%8t",
    "xoxe.%8t",
    "xoxr-%8t",
    "xoxs-%8t",
    "xoxo-%8t",
    "xoxc-%8t",
    "xoxd-%8t",
    "xapp-%8t",
    "SG.%40t",
    "xkeysib-%40t",
    "xsmtpsib-%40t",
    "key-%32h",
    "%24h:%64h",
    "%32h-us%d",
    "%32h-%8h-%8h",
    "mlsn.%40h",
    "re_%30t",
    "SK%32h",
    "%8d:AA%30u",
    "bot%8d:AA%30u",
    "M%23u.%6u.%27u",
    "N%23u.%6u.%27u",
    "O%23u.%6u.%27u",
    "APA91b%60u",
    "oauth:%30a",
    "hooks.slack.com/{%l}",
    "/services/T%8a/B%8a/{%20a}",
    "hc-ping.com/{%l}",
    "infura.io/v3/{%l}",
    "alchemy.com/v2/{%l}",
    "hooks.zapier.com/hooks/catch/{%l}",
    "discord.com/api/webhooks/{%l}",
    "discordapp.com/api/webhooks/{%l}",
    "outlook.office.com/webhook/{%l}",
    "webhook.office.com/webhookb2/{%l}",
    "events.pagerduty.com/integration/{%20a}",
};
static const char *const shop_tokens[] = {
    "sk_live_%16t",
    "sk_test_%8t",
    "rk_live_%16t",
    "rk_test_%8t",
    "whsec_%20t",
    "sq0atp-%20t",
    "sq0csp-%30t",
    "shpat_%30t",
    "shpca_%30t",
    "shppa_%30t",
    "shpss_%30t",
    "shippo_live_%30t",
    "EZAK%50t",
    "EZTK%50t",
    "FLWSECK%30t",
    "access_token$production$%30t",
    "AQE%60t",
    "duffel_live_%30u",
    "access-production-%30u",
    "access-sandbox-%30u",
};
static const char *const other_tokens[] = {
    "sk-%32t",      "gsk_%30t",     "xai-%40t",     "hf_%30t",        "r8_%30t",
    "pplx-%40t",    "figd_%30t",    "lin_api_%30t", "lin_oauth_%30t", "ntn_%40t",
    "secret_%40t",  "pat-na1-%30t", "pat-eu1-%30t", "pat%14a.%40h",   "tfp_%40t",
    "rdme_%40t",    "EAA%80t",      "CFPAT-%40u",   "aio_%24a",       "phx_%40u",
    "lsv2_pt_%32h", "lsv2_sk_%32h", "pcsk_%40u",    "tvly-%24u",      "gAAAAA%60u",
};

static const char *const hashes[] = {
    "*%40h",   /* of MySQL */
    "md5%32h", /* of PostgreSQL */
    "$1$%20z",        "$5$%20z",         "$6$%20z",        "$7$%20z",     "$2a$%20z",
    "$2b$%20z",       "$2y$%20z",        "$y$%20z",        "$gy$%20z",    "$apr1$%20z",
    "$argon2%20z",    "$scrypt%20z",     "$pbkdf2%20z",    "$sha1$%20z",  "$sha512$%20z",
    "$8$%20z",        "$9$%6z", /* of Junos: short, and can be read back */
    "SCRAM-SHA-%20z", "grub.pbkdf2%60t", "pbkdf2_sha%20z", "pbkdf2-%20z",
};

static const char *const places[] = {
    /* files of passwords: of PostgreSQL, pgbouncer, PPP, Apache, Postfix, ntpd, chrony, pam_radius */
    "^%f:%p:%f:%f:{%^}$", "^%f:%p:%f:%f:{!%w}$", /* with a colon in it */
    "^\"%q\" \"{%q}\"$", "^%w * \"{%q}\" *", "^%w * {%4w} *", "^\"%q\" * \"{%q}\"$",
    "^%f:%r:{%32h}$", "^%f:%d:%32a:{%32h}:[", "^[%n] %f:{%w}$", "^[%n]:%d %f:{%w}$",
    "^smtp%n%0x %f:{%w}$", "^mail.%n%0x %f:{%w}$", "^relay%n%0x %f:{%w}$", "^%.%0x %@:{%w}$",
    "^%.%0x %f:{!%w}$", "^https://%l %n \"{%q}\"$", /* davfs2 */
    "^%d MD5 {%w}$", "^%d SHA%0a {%w}$", "^%d AES%0a {%w}$",
    /* the same and others, where only the name of the file tells what its lines are */
    "rsyncd.secrets\n%f:{%^}$", "rsync secrets\n%f:{%^}$", "htpasswd\n%f:{%^}$",
    "sasl_passwd\n%w %f:{%w}$", "psk.txt\n%w {%w}$", "chap-secrets\n%w %w {%v}%0i$",
    "pap-secrets\n%w %w {%v}%0i$", "client server secret\n%w %w {%v}%0i$",
    "^#%*shared_secret\n%w {%w} %d", "^#%*shared secret\n%w {%w} %d", "ntp.keys\n%d %w {%w}",
    "chrony.keys\n%d %w {%w}", "ansible_vault;%*\n{%40h}$", "variable \"%k\"\ndefault = {%v}",
    "variable \"%k\" %{ default = {%v}", "spawn %w\nsend \"{%u}\\r", "USER %w$\n%*PASS {%w}$",
    "> PASS {%w}$", "C: PASS {%w}$", "LOGIN %@ {%v}$", "334 UGFzc3dvcmQ6\n%*{%8t}$",
    /* cookies that curl, wget and browsers keep; masks of a workflow of GitHub */
    "TRUE\t%d\t%w\t{%w}", "FALSE\t%d\t%w\t{%w}", "::add-mask::{%w}",
    /* strongSwan, Squid, Exim, OpenVPN's management */
    ": EAP \"{%q}\"", ": NTLM \"{%q}\"", "client_send = ^%*^{%w}", "client_send = : %*: {%w}",
    "password \"auth\" {%v}", "password \"private key\" {%v}",
    /* Redis, mail, SQL */
    "\"auth\" \"%q\" \"{%q}\"", "setuser %w %*>{%w}", "user %w on%*>{%w}", "user %w off%*>{%w}",
    "auth plain {%8t}", "authenticate plain {%8t}", "user %*identified %*by {%v}",
    "grant %*identified %*by {%v}", "IDENTIFIED %*BY PASSWORD {%v}", "IDENTIFIED %*BY {%v}",
    "IDENTIFIED %*AS {%v}",
    /* short messages */
    "{%4c} is your code", "{%4c} is your %*%k",
    /* arguments */
    "add_user %v {%v}", "change_password %*{%w}$", "prosodyctl register %v %v {%v}",
    "ejabberdctl register %v %v {%v}", "signal-cli %*verify {%c}", "/api/push/{%8a}",
    "card%*{%15d}", "with pw {!%w}", "pw is {!%w}", "create %@ {!%v}$", "^AUTHENTICATE \"{%q}\"",
    "add password %w %{{%f}%}", "add password %w %w %{{%f}%}", "login serveradmin {%v}",
    "secure set %v {%v}", "bundle_%*__com={%w}", "passhash={%a}", "login incorrect%*[%n/{%f}]",
    "login ok%*[%n/{%f}]", "poetry config http-basic%w %v {%v}", "at+cpin=\"{%q}\"",
    "curl %*-u \"%q\":\"{%q}\"", "authenticate_user %v {%v}", "htpasswd %v %v {%v}",
    "htpasswd -nb%0n %v {%v}", "htpasswd -bn%0n %v {%v}", "alias set %v %v %v {%v}",
    "vault login {%v}", "ntlm_auth %v %v {%v}", "stats auth %f:{%w}", "auth_pass {%v}",
    "auth-pass %v {%v}", "user-secrets set %v {%v}", "cmnd/%*password%*-m {%v}",
    "login with %w / {%w}", "log in with %w / {%w}", "neo4j_auth=neo4j/{%w}",
    "jenkins%*-auth %f:{%w}", "key-string %d {%w}", "key-string {%v}", "rocommunity {%v}",
    "com2sec %v %v {%v}", "com2sec6 %v %v {%v}", "\"requirepass\"\n%d) \"{%q}\"",
    "\"masterauth\"\n%d) \"{%q}\"", "server community {%v}", "createuser %v %v {%v}",
    "createuser %v %v %v %v {%v}", "geniekey {%w}", "ssws {%20t}", "addauth %v %f:{%w}",
    "net user %v {%v}", "securestring {%v}", "radtest %v {%v}", "radtest %v %v %v %v {%v}",
    "digest-key %v %v {%v}", "rclone obscure {%v}", "trap2sink %v {%v}", "trapsink %v {%v}",
    "isakmp key {%v}", "clear-text={%f}", "openssl %*-hmac {%v}", "WIFI:%*;P:{%;}",
    "passwd %*<<%w\n{%w}$", "pdbedit %*<<%w\n{%w}$", "-stdin <<%w\n{%w}$", "kinit %*<<%w\n{%w}$",
    "authorize-account %v {%v}", "lftp %*-u %f,{%w}", "net use %w %w {%w} /user",
    "net use %w %w /user:%w {%w}", "/rp {%v}", "again password {%w}$", "nuget push %v {%v}",
    "secret %*--value {%v}", "secret %*--data {%v}", "eq%{$auth%d%}%{{%f}", "v2c %*-c {%v}",
    "password %*plaintext {%w}$", "createuser -e %w %v %v {%v}",
    "createuser -e %w %v %v %v %v {%v}", "isis password {%v}", "tokens add %*--value={%v}",
    "\"PASS {%w}", "totp %*-b {%v}", "oath accounts add %v {%v}", "authentication-key %d md5 {%v}",
    "passntlmv2 {%w}", "passlm {%w}", "passnt {%w}", "console enroll {%v}", "^%d %n %w {%64h}$",
    "_config/admins/%n %*-d {%v}", "any {%64h}$", "set-key ascii {%v}", "snmp community {%w}",
    "sapcontrol %*-user %w {%w}", "+login %w {%w}", "auth.login %w {%w}", "bw unlock {%v}",
    "user:password %v {%v}", "authorization \"{%q}\"", "set httpd %*allow %f:{%w}",
    "alert.victorops.com/%*/alert/{%l}", "user %w on%*#{%64h}", "ktpass %*/pass {%v}",
    "nickserv :identify {%v}$", "mosquitto_passwd %v %v {%v}", "static:%f:{%w}", "auth sha {%v}",
    "auth md5 {%v}", "priv aes %d {%v}", "priv aes {%v}", "priv des {%v}", "name=%k::{%w}",
    "option key {%v}", "wireless.%*key={%v}", "user %v using {%v}", ".logon %*,{%f}",
    "rtmp://%*/%n/{%16l}", "rtmps://%*/%n/{%16l}", "cifs %*user=%n%%{%w}",
    "nickserv identify {%v}$", "nickserv identify %v {%v}$", "register => %f:{%s}",
    "^user=%f:{%w}$", "secret,id=%f,data={%f}", "secret-set-value %v {%v}", "^$user%d$={%f}$",
    "radius%*key {%w}$", "tacacs%*key {%w}$", "sqlconnectinfo %v %v {%v}", "sqlplus %f/{%s}",
    "sqlplus -%n %f/{%s}", "expdp %f/{%s}", "impdp %f/{%s}", "rman %*target %f/{%s}",
    "CONNECT %f/{%s}", "db2 %*using {%v}", "db2 %*new {%v}", "db2 %*confirm {%v}",
    /* an account's name, and its secret later in the line */

};

const redact_group redact_groups[] = {
    {CX_SECRET_JOIN_TOKEN, join_tokens, CX_COUNT(join_tokens)},
    {CX_SECRET_AGE_IDENTITY, age_identities, CX_COUNT(age_identities)},
    {CX_SECRET_SERVICE_TOKEN, code_tokens, CX_COUNT(code_tokens)},
    {CX_SECRET_SERVICE_TOKEN, cloud_tokens, CX_COUNT(cloud_tokens)},
    {CX_SECRET_SERVICE_TOKEN, message_tokens, CX_COUNT(message_tokens)},
    {CX_SECRET_SERVICE_TOKEN, shop_tokens, CX_COUNT(shop_tokens)},
    {CX_SECRET_SERVICE_TOKEN, other_tokens, CX_COUNT(other_tokens)},
    {CX_SECRET_PASSWORD_HASH, hashes, CX_COUNT(hashes)},
    {CX_SECRET_PLACED, places, CX_COUNT(places)},
    {0},
};
_Static_assert(CX_COUNT(join_tokens) + CX_COUNT(age_identities) + CX_COUNT(code_tokens) +
                       CX_COUNT(cloud_tokens) + CX_COUNT(message_tokens) + CX_COUNT(shop_tokens) +
                       CX_COUNT(other_tokens) + CX_COUNT(hashes) + CX_COUNT(places) <=
                   REDACT_RULES_MAX,
               "redact_rules has no room for all patterns");
