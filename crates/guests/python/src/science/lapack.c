// What LAPACK needs beyond the routines that tools/lapack.py translates.

#include <stdio.h>

// LAPACK's own handler would end the task. scipy expects it to return, and then reads `info`.
void xerbla_(const char *routine, const int *argument, int len) {
    fprintf(stderr, "argument %d of %.*s has an illegal value\n", *argument, len, routine);
}

// Fortran's MAXLOC(values(first:last), 1), which prefers any number to a NaN.
#define MAXLOC(name, type)                                                                         \
    int name(const type *values, const int *first, const int *last) {                              \
        int best = *first - 1;                                                                     \
        for (int i = *first; i < *last; i++) {                                                     \
            if (values[i] == values[i] && !(values[i] <= values[best])) best = i;                  \
        }                                                                                          \
        return best - *first + 2;                                                                  \
    }

MAXLOC(maxlocs_, float)
MAXLOC(maxlocd_, double)
