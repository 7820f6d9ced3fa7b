#include "base/interrupt.h"

#include <signal.h>

#include "base/mem.h"

/* The only state of lib that is not passed on: a signal handler can reach nothing else. */
static _Atomic int signal_arrived; /* other threads read it */

static void on_signal(int number)
{
    signal_arrived = number;
}

void cx_interrupt_catch(void)
{
    static const int numbers[] = {SIGINT, SIGTERM};
    struct sigaction action = {.sa_handler = on_signal};
    struct sigaction old;

    for (size_t i = 0; i < CX_COUNT(numbers); i++)
        if (sigaction(numbers[i], NULL, &old) == 0 && old.sa_handler != SIG_IGN)
            sigaction(numbers[i], &action, NULL);
}

bool cx_interrupted(void)
{
    return signal_arrived != 0;
}

int cx_interrupt_signal(void)
{
    return signal_arrived;
}
