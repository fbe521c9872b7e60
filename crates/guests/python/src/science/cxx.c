// Two symbols that C++ needs, and that Debian's libraries lack.

// The tag with which WebAssembly throws its exceptions.
__asm__(".globl __cpp_exception\n.tagtype __cpp_exception i32\n__cpp_exception:");

// The only thread ends with the task, and then no memory needs to be freed.
int __cxa_thread_atexit(void (*destructor)(void *), void *object, void *library) {
    return 0;
}
