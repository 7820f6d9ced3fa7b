#include "people.h"

#include <pwd.h>
#include <unistd.h>

#include "base/io.h"
#include "base/time.h"
#include "config/workstation.h"
#include "owned.h"
#include "pki/authority.h"
#include "pki/key.h"

#define GRACE_MS (INT64_C(86400000) * 30) /* the default of cx-ca serve --grace */

static void list_candidates(cx_list *folders)
{
    char *own = cx_person_path("");
    const struct passwd *account;

    if (own != NULL)
        cx_list_take(folders, own);
    if (geteuid() != 0)
        return;
    setpwent();
    while ((account = getpwent()) != NULL)
        if (account->pw_dir[0] == '/')
            cx_list_take(folders, cx_path_join(account->pw_dir, ".config/caxton"));
    endpwent();
}

static bool has_certificate(const char *folder, STACK_OF(X509) * authorities)
{
    CX_AUTO(cx_free) char *path = cx_path_join(folder, "operator.crt");
    CX_AUTO(cx_secret_free) cx_buffer text = {0};
    CX_AUTO(cx_cert_free) X509 *cert = NULL;
    cx_err ignored;

    return ca_owned_read(path, &text, &ignored) &&
           cx_cert_from_pem(cx_buffer_bytes(&text), path, &cert, &ignored) &&
           cx_authority_of(authorities, cert) != NULL &&
           cx_cert_not_after_ms(cert) + GRACE_MS > cx_wall_ms();
}

void ca_people_list_folders(const cx_config *config, cx_list *folders)
{
    CX_AUTO(cx_free) char *path = cx_config_cert(config, "ca.crt");
    CX_AUTO(cx_certs_free) STACK_OF(X509) *authorities = NULL;
    CX_AUTO(cx_list_free) cx_list candidates = {0};
    cx_err ignored;

    if (!cx_certs_read(path, &authorities, &ignored))
        return;
    cx_list_add(&candidates, config->cert_dir); /* `cx-join init` puts an admin's there */
    list_candidates(&candidates);
    for (size_t i = 0; i < candidates.count; i++)
        if (!cx_list_has(folders, candidates.items[i]) &&
            has_certificate(candidates.items[i], authorities))
            cx_list_add(folders, candidates.items[i]);
}
