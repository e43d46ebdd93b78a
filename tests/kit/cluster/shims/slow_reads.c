/* A preloaded library that makes a local disk as slow as a cloud volume, and counts its reads.
 *
 * PHANTOM_SLOW_READS names a file that holds a `struct shared`, which may change at any time.
 * While reads are slow, nothing is in the page cache, except:
 *
 * - A read that continues the last one of its descriptor waits once in 128 KiB, as with read-ahead.
 * - POSIX_FADV_WILLNEED starts a wait, and the next read at that offset waits only for the rest.
 *
 * Waits overlap without limit.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define REAL(name) static typeof(name) *real; if (!real) real = dlsym(RTLD_NEXT, #name)

constexpr int SLOTS = 1 << 16;
constexpr int AHEAD_BITS = 17;

struct shared {
    _Atomic int32_t read_us; /* Reads hang while this is negative. */
    _Atomic int32_t sync_us;
    _Atomic int32_t in_flight;
    _Atomic int32_t round_trips; /* The waits of one thread that could not overlap. */
};

static struct shared unset, *shared = &unset;
static _Atomic off_t ends[SLOTS];
static struct advice { _Atomic uint64_t place; _Atomic int64_t ready_us, round_trip; } advised[SLOTS];

[[gnu::constructor]] static void start()
{
    const char *path = getenv("PHANTOM_SLOW_READS");
    int fd = path ? open(path, O_RDWR) : -1;
    if (fd < 0)
        abort();
    shared = mmap(nullptr, sizeof unset, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
}

static int64_t now_us()
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1'000'000 + now.tv_nsec / 1000;
}

static uint64_t place_of(int fd, off_t at) { return ((uint64_t)fd << 40 | at) * 0x9E3779B97F4A7C15; }

static void wait_us(int64_t us)
{
    if (us > 0)
        usleep(us);
}

static void before_read(int fd, size_t size, off_t at)
{
    _Atomic off_t *end = &ends[(unsigned)fd % SLOTS];
    bool is_ahead = at == *end && at >> AHEAD_BITS == (off_t)(at + size) >> AHEAD_BITS;
    *end = at + size;
    if (is_ahead || !shared->read_us)
        return;

    uint64_t place = place_of(fd, at);
    struct advice *advice = &advised[place >> 48];
    shared->in_flight++;
    if (advice->place == place) {
        advice->place = 0;
        shared->round_trips += advice->round_trip == shared->round_trips;
        wait_us(advice->ready_us - now_us());
    } else {
        shared->round_trips++;
        wait_us(shared->read_us);
    }
    while (shared->read_us < 0)
        usleep(10'000);
    shared->in_flight--;
}

int posix_fadvise(int fd, off_t at, off_t size, int kind)
{
    REAL(posix_fadvise);
    uint64_t place = place_of(fd, at);
    struct advice *advice = &advised[place >> 48];
    if (kind == POSIX_FADV_WILLNEED && advice->place != place) {
        advice->ready_us = now_us() + shared->read_us;
        advice->round_trip = shared->round_trips;
        advice->place = place;
    }
    return real(fd, at, size, kind);
}

ssize_t pread(int fd, void *to, size_t size, off_t at)
{
    REAL(pread);
    before_read(fd, size, at);
    return real(fd, to, size, at);
}

ssize_t preadv2(int fd, const struct iovec *parts, int count, off_t at, int flags)
{
    REAL(preadv2);
    if (shared->read_us && flags & RWF_NOWAIT) {
        errno = EAGAIN;
        return -1;
    }
    before_read(fd, parts->iov_len, at);
    return real(fd, parts, count, at, flags);
}

int posix_fadvise64(int fd, off_t at, off_t size, int kind) { return posix_fadvise(fd, at, size, kind); }
ssize_t pread64(int fd, void *to, size_t size, off_t at) { return pread(fd, to, size, at); }

int fsync(int fd) { REAL(fsync); wait_us(shared->sync_us); return real(fd); }
int fdatasync(int fd) { REAL(fdatasync); wait_us(shared->sync_us); return real(fd); }
