// Preloaded into a process, this appends a letter to the file $CALLS for each connection (c) and
// for each sync of a file or a folder (s). The index and the journal sync the more often the
// slower the machine is, and are left out.

#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static void count(char letter) {
    const char *path = getenv("CALLS");
    int calls = path ? open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600) : -1;
    if (calls >= 0 && (write(calls, &letter, 1) != 1 || close(calls) != 0)) {
        abort();
    }
}

static int sync_with(long call, int file) {
    char link[64], path[PATH_MAX] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) < 0 ||
        !(strstr(path, "/index/") || strstr(path, "/journal"))) {
        count('s');
    }
    return syscall(call, file);
}

int fsync(int file) { return sync_with(SYS_fsync, file); }

int fdatasync(int file) { return sync_with(SYS_fdatasync, file); }

int connect(int socket, const void *address, unsigned len) {
    count('c');
    return syscall(SYS_connect, socket, address, len);
}
