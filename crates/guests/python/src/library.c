// Shows the library inside the module as read-only files under /usr, so that imports and the data
// files of packages work as usual. The linker sends calls of libc's NAME to __wrap_NAME.

#include "runtime.h"
#include <dirent.h>
#include <fcntl.h>

int __real_open(const char *path, int flags, ...);
int __real_stat(const char *path, struct stat *status);
int __real_lstat(const char *path, struct stat *status);
DIR *__real_opendir(const char *path);
struct dirent *__real_readdir(DIR *folder);
int __real_closedir(DIR *folder);

#ifdef SCIENCE
ssize_t write_entry(int file, const void *frame, size_t len, off_t offset);
#else
#define write_entry pwrite
#endif

static int compare(const void *path, const void *entry) {
    return strcmp(path, ((const struct entry *)entry)->path);
}

static const struct entry *find(const char *path) {
    char name[PATH_MAX];
    size_t len = strlcpy(name, path, sizeof name);
    if (len >= sizeof name || strncmp(name, "/usr", 4) != 0) return NULL;
    if (name[len - 1] == '/') name[len - 1] = 0;
    return bsearch(name, library, library_len, sizeof *library, compare);
}

static int fail(int error) {
    errno = error;
    return -1;
}

static int unnamed_file(void) {
    static const char path[] = "/tmp/.python-library";
    int file = __real_open(path, O_RDWR | O_CREAT | O_EXCL);
    if (file >= 0) unlink(path);
    return file;
}

// Opens a copy, so that the functions on descriptors need no wrappers.
int __wrap_open(const char *path, int flags, ...) {
    if (strcmp(path, "/dev/null") == 0) return unnamed_file();
    const struct entry *entry = find(path);
    if (!entry) return __real_open(path, flags);
    if (entry->is_folder) return fail(EISDIR);
    if (flags & O_WRONLY) return fail(EROFS);

    int file = unnamed_file();
    if (file < 0) return -1;
    if (write_entry(file, entry->bytes, entry->len, 0) == (ssize_t)entry->len) return file;
    close(file);
    return fail(ENOMEM);
}

static bool describe(const char *path, struct stat *status) {
    const struct entry *entry = find(path);
    if (!entry) return false;
    *status = (struct stat){
        .st_dev = 2,
        .st_ino = entry - library + 1,
        .st_mode = entry->is_folder ? S_IFDIR : S_IFREG,
        .st_nlink = 1,
        .st_size = entry->len,
    };
    return true;
}

int __wrap_stat(const char *path, struct stat *status) {
    return describe(path, status) ? 0 : __real_stat(path, status);
}

int __wrap_lstat(const char *path, struct stat *status) {
    return describe(path, status) ? 0 : __real_lstat(path, status);
}

// Stands in for every DIR: one of libc, or else the remaining names of a folder of the library.
struct listing {
    DIR *real;
    const char *next, *end;
    struct dirent current;
};

struct listing *__wrap_opendir(const char *path) {
    struct listing *listing = calloc(1, sizeof *listing + NAME_MAX + 1);
    if (!listing) return NULL;
    const struct entry *entry = find(path);
    if (entry && entry->is_folder) {
        listing->next = (const char *)entry->bytes;
        listing->end = listing->next + entry->len;
    } else if (!(listing->real = __real_opendir(path))) {
        free(listing);
        return NULL;
    }
    return listing;
}

struct dirent *__wrap_readdir(struct listing *listing) {
    if (listing->real) return __real_readdir(listing->real);
    if (listing->next == listing->end) return NULL;
    listing->next += strlcpy(listing->current.d_name, listing->next, NAME_MAX + 1) + 1;
    return &listing->current;
}

int __wrap_closedir(struct listing *listing) {
    int result = listing->real ? __real_closedir(listing->real) : 0;
    free(listing);
    return result;
}
