/* The journal of a procedure, as a node hands it out: run.json on the first line, then the records. A run that is made of it
 * matches its files. */
#include <string.h>

#include "runs/author.h"
#include "runs/journal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CX_AUTO(cx_free) char *text = cx_strndup((const char *)data, size);
    size_t first_size = strcspn(text, "\n");
    CX_AUTO(cx_json_free)
    json_t *files = json_pack("{s:o, s:o}", CX_JOURNAL_PARAMETERS, cx_json_text_n(text, first_size),
                              CX_JOURNAL_RECORDS, cx_json_text(text + first_size));
    CX_AUTO(cx_json_free) json_t *run = NULL;
    cx_err err;

    if (!cx_journal_to_run(files, "one", INT64_C(1798372800000), &run, &err))
        return 0;

    CX_AUTO(cx_free) char *of_files = cx_journal_signed_text(run);
    CX_AUTO(cx_free) char *of_fields = cx_run_prepare_signature(run);

    if (!cx_journal_matches(run))
        __builtin_trap();
    cx_journal_unfold(run);
    return 0;
}
