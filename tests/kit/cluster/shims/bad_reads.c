/* A preloaded library under which reads of one file fail with EIO.
 *
 * PHANTOM_BAD_READS names a symbolic link to that file. Removing the link ends the fault.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define REAL(name) static typeof(name) *real; if (!real) real = dlsym(RTLD_NEXT, #name)

static bool fails(int fd)
{
    struct stat bad, own;
    if (stat(getenv("PHANTOM_BAD_READS"), &bad) || fstat(fd, &own))
        return false;
    errno = EIO;
    return bad.st_dev == own.st_dev && bad.st_ino == own.st_ino;
}

ssize_t pread(int fd, void *to, size_t size, off_t at)
{
    REAL(pread);
    return fails(fd) ? -1 : real(fd, to, size, at);
}

ssize_t preadv2(int fd, const struct iovec *parts, int count, off_t at, int flags)
{
    REAL(preadv2);
    return fails(fd) ? -1 : real(fd, parts, count, at, flags);
}

ssize_t pread64(int fd, void *to, size_t size, off_t at) { return pread(fd, to, size, at); }
