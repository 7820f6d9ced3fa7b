/* The error hint for an address that a program cannot listen on. */
#pragma once

#include "base/err.h"

/* After bind(2) failed with errno number: adds a hint that says which process listens there already, or which
 * addresses and ports may be used. Returns false. */
bool cx_advise_port(cx_err *err, const char *address, int number);
