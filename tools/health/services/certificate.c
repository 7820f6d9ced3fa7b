#include "certificate.h"

#include <string.h>

#include "base/io.h"
#include "base/time.h"
#include "outcome.h"
#include "pki/cert.h"
#include "pki/key.h"

enum { FILE_MAX = 1024 * 1024 };

/* The checks can't read what only another user may read, such as a file that has the key, too. Then the note must do. */
static void read_certificate(const char *path, service_certificate *facts, cx_err *problem)
{
    CX_AUTO(cx_secret_free) cx_buffer text = {0};
    CX_AUTO(cx_cert_free) X509 *cert = NULL;

    if (cx_read_file(path, FILE_MAX, &text, problem) &&
        cx_cert_from_pem(cx_buffer_bytes(&text), path, &cert, problem)) {
        facts->not_before_ms = cx_cert_not_before_ms(cert);
        facts->not_after_ms = cx_cert_not_after_ms(cert);
    } else if (problem->code != CX_PERMISSION) {
        facts->file_problem = problem->message;
    }
}

const char *service_certificate_name(const json_t *service)
{
    return json_object_get(json_object_get(service, "checks"), "certificate") == NULL
               ? "certificate"
               : "certificate_renewal";
}

json_t *service_check_certificate(const cx_config *config, const json_t *service, int64_t since_ms)
{
    const char *name = cx_json_text_or_empty(service, "service");
    const char *path =
        cx_json_text_or_empty(json_object_get(service, "certificate"), "certificate");
    /* tools/ca/files/cert_files.h describes this mark. */
    CX_AUTO(cx_free)
    char *mark = cx_format("%.*s/.cx-%s.reload", (int)(strrchr(path, '/') - path), path, name);
    service_certificate facts = {.service = name,
                                 .renewal = cx_service_renewal_read(config, name),
                                 .is_reload_due = cx_exists(mark),
                                 .since_ms = since_ms};
    cx_err problem = {0};

    read_certificate(path, &facts, &problem);
    return service_certificate_outcome(&facts, cx_wall_ms());
}
