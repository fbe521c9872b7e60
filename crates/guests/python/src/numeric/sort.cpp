// numpy's default sort for numbers of 32 and 64 bits: a quicksort whose comparisons decide no
// branch, because a processor mispredicts half of those. All types are sorted as signed integers.

#include <algorithm>
#include <bit>
#include <cstdint>
#include <limits>

namespace {

constexpr int SMALL = 16;

template <class Key> void order(Key &low, Key &high) {
    Key least = std::min(low, high);
    high ^= low ^ least;
    low = least;
}

// Batcher's odd-even merge of every STEP-th key.
template <int LEN, int STEP, class Key> void merge(Key *keys) {
    if constexpr (2 * STEP < LEN) {
        merge<LEN, 2 * STEP>(keys);
        merge<LEN, 2 * STEP>(keys + STEP);
#pragma unroll
        for (int at = STEP; at + STEP < LEN; at += 2 * STEP) order(keys[at], keys[at + STEP]);
    } else {
        order(keys[0], keys[STEP]);
    }
}

template <int LEN, class Key> void network(Key *keys) {
    if constexpr (LEN > 1) {
        network<LEN / 2>(keys);
        network<LEN / 2>(keys + LEN / 2);
        merge<LEN, 1>(keys);
    }
}

// Moves the keys below the pivot to the front, and returns their end.
template <class Key> Key *partition(Key *first, Key *end, Key pivot) {
    Key *border = first;
#pragma unroll 8
    for (Key *at = first; at != end; at++) {
        Key key = *at;
        *at = *border;
        *border = key;
        border += key < pivot;
    }
    return border;
}

// Approximates the median of the keys, from more samples if there are more.
template <class Key> Key middle(const Key *keys, int len) {
    int step = len / 8;
    auto sample = [&](int at) { return len < 64 ? keys[at] : middle(keys + at, step); };
    Key a = sample(0);
    Key b = sample(4 * step);
    Key c = sample(7 * step);
    return std::max(std::min(a, b), std::min(std::max(a, b), c));
}

// Sorts a part that no earlier key of the array exceeds, and that exceeds no later one. `tail` is
// the start of the array's last SMALL keys. No key of the part is below `floor`.
template <class Key> void quicksort(Key *first, Key *end, Key *tail, Key floor, int depth) {
    while (end - first > SMALL) {
        if (depth-- == 0) {
            std::make_heap(first, end);
            return std::sort_heap(first, end);
        }
        Key pivot = middle(first, end - first);
        if (pivot > floor) {
            Key *border = partition(first, end, pivot);
            quicksort(first, border, tail, floor, depth);
            first = border;
            floor = pivot;
        } else if (pivot < std::numeric_limits<Key>::max()) {
            // The copies of the least key are done in one pass.
            first = partition(first, end, pivot + 1);
        } else {
            return;
        }
    }
    // The network may include neighbours: sorting moves no key out of its part.
    if (end - first > SMALL / 2) network<SMALL>(std::min(first, tail));
    else if (end - first > 1) network<SMALL / 2>(std::min(first, tail + SMALL / 2));
}

// Turns numbers into keys of the same order, or back. -0 precedes 0.
template <class Key> void convert(char kind, Key *keys, int len) {
    using Limits = std::numeric_limits<Key>;
    if (kind == 'u') {
        for (int at = 0; at < len; at++) keys[at] ^= Limits::min();
    } else if (kind == 'f') {
        for (int at = 0; at < len; at++) keys[at] ^= (keys[at] >> Limits::digits) & Limits::max();
    }
}

template <class Key, class Float> void sort(char kind, Key *keys, int len) {
    Key *end = keys + len;
    convert(kind, keys, len);
    if (!std::is_sorted(keys, end)) {
        int depth = 2 * std::bit_width(unsigned(len));
        quicksort(keys, end, end - SMALL, std::numeric_limits<Key>::min(), depth);
    }
    convert(kind, keys, len);
    if (kind == 'f') {
        // NaNs with a sign have come first, but numpy puts all NaNs last.
        auto is_nan = [](Key key) { return __builtin_isnan(std::bit_cast<Float>(key)); };
        std::rotate(keys, std::find_if_not(keys, end, is_nan), end);
    }
}

} // namespace

// Returns 0 if it leaves the array to numpy. `kind` is 'f', 'i' or 'u', and `size` is in bytes.
extern "C" int numeric_sort(char kind, int size, void *values, int len) {
    if (len < SMALL || (size != 4 && size != 8)) return 0;
    if (size == 4) sort<int32_t, float>(kind, static_cast<int32_t *>(values), len);
    else sort<int64_t, double>(kind, static_cast<int64_t *>(values), len);
    return 1;
}
