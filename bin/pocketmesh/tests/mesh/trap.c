// Preloaded into a process, this kills it at a chosen record: while the file $TRAP exists, each sync
// takes a byte off it, and the one that finds it empty removes it and never happens.
#define _GNU_SOURCE
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int trapped(long call, int file) {
  static pthread_mutex_t turn = PTHREAD_MUTEX_INITIALIZER;
  const char *trap = getenv("TRAP");
  char link[32], path[4096] = "";
  struct stat left;
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  pthread_mutex_lock(&turn);
  // The index syncs by the clock, and holds no records.
  if (trap && readlink(link, path, sizeof path - 1) > 0 && !strstr(path, "/index") &&
      stat(trap, &left) == 0 && truncate(trap, left.st_size - 1) != 0 && unlink(trap) == 0)
    kill(getpid(), SIGKILL);
  pthread_mutex_unlock(&turn);
  return syscall(call, file);
}

int fsync(int file) { return trapped(SYS_fsync, file); }
int fdatasync(int file) { return trapped(SYS_fdatasync, file); }
