/* The text of a step: what is read as one is written back and read the same, and root's rules take any. */
#include "config/steps/step.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CX_AUTO(cx_free) char *text = cx_strndup((const char *)data, size);
    CX_AUTO(step_free) config_step step = {0}, again = {0};
    cx_err err;

    if (!step_parse(text, &step, &err))
        return 0;
    if (!step_check_target(&step, "prod", "node-1", INT64_C(1798312800000), &err))
        return 0;
    if (step_check_admin(&step, NULL, &err) && !step_is_of_service(&step))
        __builtin_trap();

    CX_AUTO(cx_free) char *written = step_text(&step);

    if (step_parse(written, &again, &err) ? again.command.count != step.command.count
                                          : err.code != CX_TOO_LARGE)
        __builtin_trap();
    return 0;
}
