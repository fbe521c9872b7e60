// WASI cannot duplicate a descriptor, which numpy does to read and write arrays in files.

#define _GNU_SOURCE
#include <stdio.h>
#include <unistd.h>

static ssize_t read_from(void *file, char *bytes, size_t len) {
    return read((int)file, bytes, len);
}

// A short write means that there is no room, and stdio must not take it for a success.
static ssize_t write_to(void *file, const char *bytes, size_t len) {
    return write((int)file, bytes, len) == (ssize_t)len ? (ssize_t)len : -1;
}

static int seek_in(void *file, off_t *offset, int origin) {
    *offset = lseek((int)file, *offset, origin);
    return *offset < 0 ? -1 : 0;
}

// Like fdopen, but fclose leaves the descriptor open.
FILE *borrow_descriptor(int file, const char *mode) {
    return fopencookie((void *)file, mode, (cookie_io_functions_t){read_from, write_to, seek_in});
}
