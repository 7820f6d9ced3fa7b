/* Preloaded before libfaketime, it makes that library work without /dev/shm, which a fixed offset does not need.
 *
 * libfaketime names a semaphore by a process id, and often leaves it behind. A program that can't open its parent's, such as
 * PostgreSQL under another user, exits with 1 if a leftover has its own id. */
#include <errno.h>
#include <semaphore.h>

sem_t *sem_open(const char *name, int flags, ...)
{
    (void)name;
    (void)flags;
    errno = ENOSYS;
    return SEM_FAILED;
}
