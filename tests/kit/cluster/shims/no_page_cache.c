/* A preloaded library under which no file seems to be in the system's page cache.
 *
 * A read with RWF_NOWAIT always fails, so its caller must take the path that waits for the disk.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <sys/uio.h>

#define REAL(name) ((typeof(&name))dlsym(RTLD_NEXT, #name))

ssize_t preadv2(int fd, const struct iovec *parts, int count, off_t offset, int flags)
{
    if (flags & RWF_NOWAIT) {
        errno = EAGAIN;
        return -1;
    }
    return REAL(preadv2)(fd, parts, count, offset, flags);
}
