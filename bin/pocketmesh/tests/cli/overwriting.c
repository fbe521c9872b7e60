// Preloaded into a process, this overwrites the first byte of the file $OVERWRITTEN whenever the
// process goes back to the start of a file.

#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

off64_t lseek64(int file, off64_t offset, int whence) {
    static char next = 'a';
    if (offset == 0 && whence == SEEK_SET) {
        int other = open(getenv("OVERWRITTEN"), O_WRONLY);
        next++;
        if (write(other, &next, 1) != 1 || close(other) != 0) {
            abort();
        }
    }
    return syscall(SYS_lseek, file, offset, whence);
}
