/* Applies volume.h through LD_PRELOAD, to a program that writes and syncs through the C library. */
#include "volume.h"
#include <dlfcn.h>
#include <sys/sendfile.h>

static _Atomic int64_t unsynced[FILES];

static _Atomic int64_t *counter(int file) {
  struct stat facts;
  return !fstat(file, &facts) && S_ISREG(facts.st_mode) ? &unsynced[facts.st_ino % FILES] : 0;
}

static ssize_t count(int file, ssize_t written) {
  _Atomic int64_t *bytes = written > 0 ? counter(file) : 0;
  if (bytes) *bytes += written;
  return written;
}

/* Defines a function that calls the C library's, and counts what it has written to `file`. */
#define COUNTED(name, parameters, ...)                                    \
  ssize_t name parameters {                                               \
    static __typeof__(name) *_Atomic real;                                \
    if (!real) real = (__typeof__(name) *)dlsym(RTLD_NEXT, #name);        \
    return count(file, real(__VA_ARGS__));                                \
  }

typedef const struct iovec *parts;
COUNTED(write, (int file, const void *bytes, size_t size), file, bytes, size)
COUNTED(pwrite, (int file, const void *bytes, size_t size, off_t at), file, bytes, size, at)
COUNTED(pwrite64, (int file, const void *bytes, size_t size, off64_t at), file, bytes, size, at)
COUNTED(writev, (int file, parts all, int n), file, all, n)
COUNTED(pwritev, (int file, parts all, int n, off_t at), file, all, n, at)
COUNTED(pwritev64, (int file, parts all, int n, off64_t at), file, all, n, at)
COUNTED(pwritev2, (int file, parts all, int n, off_t at, int flags), file, all, n, at, flags)
COUNTED(pwritev64v2, (int file, parts all, int n, off64_t at, int flags), file, all, n, at, flags)
COUNTED(sendfile, (int file, int from, off_t *at, size_t size), file, from, at, size)
COUNTED(sendfile64, (int file, int from, off64_t *at, size_t size), file, from, at, size)
COUNTED(copy_file_range, (int from, off64_t *at, int file, off64_t *to, size_t size, unsigned flags),
        from, at, file, to, size, flags)

int fsync(int file) {
  _Atomic int64_t *bytes = counter(file);
  pay_for_sync(bytes ? atomic_exchange(bytes, 0) : 0);
  return 0;
}

int fdatasync(int file) { return fsync(file); }
