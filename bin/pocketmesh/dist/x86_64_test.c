// Tests the functions of x86_64.s. `check` builds it so that they replace those of the C library.

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/mman.h>

// Lengths reach beyond LONG_BYTES of x86_64.s.
enum { PAGE_BYTES = 4096, LEN_MAX = 1100, UNTOUCHED = 0xa5 };

// The end of a page, after which any access is a fault.
static unsigned char *guarded_end(void) {
  unsigned char *pages =
      mmap(NULL, 2 * PAGE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  assert(pages != MAP_FAILED && mprotect(pages + PAGE_BYTES, PAGE_BYTES, PROT_NONE) == 0);
  return pages + PAGE_BYTES;
}

static void fills_and_copies(unsigned char *from, unsigned char *to, size_t len) {
  to[-1] = UNTOUCHED;
  assert(memset(to, 0x100 + len, len) == to);
  for (size_t at = 0; at < len; at++) {
    assert(to[at] == (unsigned char)len);
    from[at] = rand();
  }
  assert(memcpy(to, from, len) == to && to[-1] == UNTOUCHED);
  for (size_t at = 0; at < len; at++) assert(to[at] == from[at]);
}

// The blocks are equal at first. Each difference is followed by one that points the other way.
static void the_first_difference_decides(unsigned char *low, unsigned char *high, size_t len) {
  assert(memcmp(low, high, len) == 0 && bcmp(low, high, len) == 0);
  for (size_t at = len; at-- > 0;) {
    // As signed bytes, these two would be in the other order.
    low[at] = 0x7f, high[at] = 0x80;
    assert(memcmp(low, high, len) < 0 && memcmp(high, low, len) > 0 && bcmp(low, high, len) != 0);
    low[at] = 0xff, high[at] = 0;
  }
}

int main(void) {
  unsigned char *first = guarded_end(), *second = guarded_end();
  for (size_t len = 0; len <= LEN_MAX; len++) {
    fills_and_copies(first - len, second - len, len);
    the_first_difference_decides(first - len, second - len, len);
  }
}
