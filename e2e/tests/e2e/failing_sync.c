/* Syncs of the log's segments fail with an I/O error while there is a file "fail-sync" in the
   working directory. Whatever else is synced now and then, spare segments and the tables' reserve,
   goes through: which of them comes first is chance. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static int is_segment(int file) {
    char link[64], path[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t length = readlink(link, path, sizeof path - 1);
    if (length < 0) {
        return 0;
    }
    path[length] = 0;
    const char *name = strrchr(path, '/');
    return strstr(path, "/wal/") != NULL && strstr(name, ".log") != NULL;
}

static int sync_or_fail(const char *name, int file) {
    if (access("fail-sync", F_OK) == 0 && is_segment(file)) {
        errno = EIO;
        return -1;
    }
    int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, name);
    return real(file);
}

int fsync(int file) { return sync_or_fail("fsync", file); }
int fdatasync(int file) { return sync_or_fail("fdatasync", file); }
