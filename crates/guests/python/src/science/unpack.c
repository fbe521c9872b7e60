// This runtime fits into a module only because tools/pack.py compresses the files of its library.

#include "runtime.h"
#include <zstd.h>

// All files share it. It is compressed too.
static const unsigned char dictionary[] = {
#embed "python-science.dictionary"
};

static ZSTD_DCtx *new_context(void) {
    size_t len = ZSTD_getFrameContentSize(dictionary, sizeof dictionary);
    void *plain = malloc(len);
    ZSTD_DCtx *context = ZSTD_createDCtx();
    if (!plain || !context || ZSTD_decompress(plain, len, dictionary, sizeof dictionary) != len ||
        ZSTD_isError(ZSTD_DCtx_loadDictionary(context, plain, len))) {
        Py_FatalError("no memory to unpack the library: raise the task's limit");
    }
    free(plain);
    return context;
}

// Like pwrite, but `frame` is compressed, and `len` is the length of its contents.
ssize_t write_entry(int file, const void *frame, size_t len, off_t offset) {
    static ZSTD_DCtx *context;
    if (!context) context = new_context();
    size_t frame_len = ZSTD_findFrameCompressedSize(frame, ZSTD_COMPRESSBOUND(len));
    void *plain = malloc(len + 1);
    bool is_whole = plain && ZSTD_decompressDCtx(context, plain, len, frame, frame_len) == len;
    ssize_t written = is_whole ? pwrite(file, plain, len, offset) : -1;
    free(plain);
    return written;
}
