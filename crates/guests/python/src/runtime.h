// What differs between the runtimes. tools/pack.py writes the definitions.

#include <Python.h>
#include <stdbool.h>

// A file or folder of the library. A folder's bytes are its names, each ended by a zero.
struct entry {
    const char *path;
    const unsigned char *bytes;
    size_t len;
    bool is_folder;
};

// Sorted by path.
extern const struct entry library[];
extern const size_t library_len;

// The extension modules of the packages, by their full names.
extern struct _inittab extensions[];
