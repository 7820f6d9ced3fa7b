/* The answer of a name server, read as each type of record. */
#include "health/probe/dns_answer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const types[] = {"A", "AAAA", "CNAME", "MX", "SRV", "TXT"};

    for (size_t i = 0; i < CX_COUNT(types); i++) {
        CX_AUTO(cx_list_free) cx_list records = {0};

        dns_read_records((cx_bytes){data, size}, dns_type_number(types[i]), &records);
    }
    return 0;
}
