// Preloaded into a process, this makes the kernel report version 1 of Landlock, as Linux 5.15 does.

#define _GNU_SOURCE
#include <dlfcn.h>

enum { CREATE_RULESET = 444, ASK_VERSION = 1 };

long syscall(long number, long a, long b, long c, long d, long e, long f) {
    static long (*real)(long, ...);
    if (!real) real = dlsym(RTLD_NEXT, "syscall");
    if (number == CREATE_RULESET && (int)c == ASK_VERSION) return 1;
    return real(number, a, b, c, d, e, f);
}
