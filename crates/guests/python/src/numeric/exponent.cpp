// numpy's `exp` and `log`, for two doubles at a time. The tables and each step are those of libc
// (musl, from Arm's optimised routines), so a double gets the bits that `math` gives it. Numbers
// that need special care go to libc itself.

#include <cmath>
#include <cstdint>
#include <wasm_simd128.h>

using Pair [[gnu::vector_size(16)]] = double;
using Bits [[gnu::vector_size(16)]] = uint64_t;
using Mask [[gnu::vector_size(16)]] = int64_t;
using Words [[gnu::vector_size(16)]] = int32_t;

constexpr int TABLE_BITS = 7;
constexpr int TABLE_LEN = 1 << TABLE_BITS;
using Table = double[TABLE_LEN][2];

extern "C" const struct ExpData {
    double steps_per_unit, shift, minus_step_high, minus_step_low, polynomial[4], for_exp2[6];
    Table tails_and_scales;
} __exp_data;

extern "C" const struct LogData {
    double ln2_high, ln2_low, polynomial[5], polynomial_near_1[11];
    Table inverses_and_logs, centres;
} __log_data;

namespace {

struct Columns {
    Pair first, second;
};

Columns look_up(const Table &table, Bits indices) {
    Words rows = Words(indices) & (TABLE_LEN - 1);
    Pair a = Pair(wasm_v128_load(table[rows[0]]));
    Pair b = Pair(wasm_v128_load(table[rows[2]]));
    return {{a[0], b[0]}, {a[1], b[1]}};
}

bool both(Mask conditions) { return wasm_i64x2_bitmask(v128_t(conditions)) == 3; }
bool either(Mask conditions) { return wasm_v128_any_true(v128_t(conditions)); }

Mask suits_exp(Pair x) { return Pair(wasm_f64x2_abs(v128_t(x))) < 512; }
Mask suits_log(Pair x) { return (x >= 0x1p-1022) & (x < HUGE_VAL); }

// x is a whole number of steps of ln 2 / 128, and a small rest r.
[[gnu::always_inline]] Pair exp_of_pair(Pair x) {
    const ExpData &data = __exp_data;
    const double *c = data.polynomial;
    Pair shifted = data.steps_per_unit * x + data.shift;
    Pair steps = shifted - data.shift;
    Pair r = x + steps * data.minus_step_high + steps * data.minus_step_low;
    auto [tail, fraction] = look_up(data.tails_and_scales, Bits(shifted));
    Pair scale = Pair(Bits(fraction) + (Bits(shifted) << (52 - TABLE_BITS)));
    Pair r2 = r * r;
    return scale + scale * (tail + r + r2 * (c[0] + r * c[1]) + r2 * r2 * (c[2] + r * c[3]));
}

// Here the terms of the general way would cancel.
[[gnu::always_inline]] Pair log_near_1(Pair x) {
    const double *c = __log_data.polynomial_near_1;
    Pair r = x - 1;
    Pair r2 = r * r;
    Pair r3 = r * r2;
    Pair sum = c[7] + r * c[8] + r2 * c[9] + r3 * c[10];
    sum = c[4] + r * c[5] + r2 * c[6] + r3 * sum;
    sum = c[1] + r * c[2] + r2 * c[3] + r3 * sum;
    Pair r_high = r + r * 0x1p27 - r * 0x1p27;
    Pair square = r_high * r_high * c[0];
    Pair high = r + square;
    Pair low = r - high + square + c[0] * (r - r_high) * (r_high + r);
    return r3 * sum + low + high;
}

// x is 2 to the k, times a centre from the table, times 1 + r.
[[gnu::always_inline]] Pair log_of_pair(Pair x) {
    const LogData &data = __log_data;
    const double *c = data.polynomial;
    Mask is_near_1 = (x >= 1 - 0x1p-4) & (x < 1 + 0x1.09p-4);
    Bits offset = Bits(x) - 0x3fe6000000000000;
    Words exponents = Words(offset) >> 20;
    Pair k = wasm_f64x2_convert_low_i32x4(wasm_i32x4_shuffle(exponents, exponents, 1, 3, 1, 3));
    Pair fraction = Pair(Bits(x) - (offset & 0xfff0000000000000));
    auto [inverse, log] = look_up(data.inverses_and_logs, offset >> (52 - TABLE_BITS));
    auto [centre_high, centre_low] = look_up(data.centres, offset >> (52 - TABLE_BITS));
    Pair r = (fraction - centre_high - centre_low) * inverse;
    Pair r2 = r * r;
    Pair whole = k * data.ln2_high + log;
    Pair high = whole + r;
    Pair low = whole - high + r + k * data.ln2_low;
    Pair y = low + r2 * c[0] + r * r2 * (c[1] + r * c[2] + r2 * (c[3] + r * c[4])) + high;
    if (!either(is_near_1)) return y;
    return is_near_1 ? log_near_1(x) : y;
}

// The steps are in bytes.
template <class T, T of_one(T)>
void map(char *from, int from_step, char *to, int to_step, int len) {
    for (; len > 0; len--, from += from_step, to += to_step) {
        *reinterpret_cast<T *>(to) = of_one(*reinterpret_cast<T *>(from));
    }
}

template <Mask suits(Pair), Pair of_pair(Pair), double of_one(double)>
void map_pairs(char *from, int from_step, char *to, int to_step, int len) {
    if (from_step != 8 || to_step != 8) {
        return map<double, of_one>(from, from_step, to, to_step, len);
    }
    for (; len > 0; len -= 4, from += 32, to += 32) {
        // This loop has no calls, which would push its constants out of the registers.
        for (; len >= 4; len -= 4, from += 32, to += 32) {
            Pair first = Pair(wasm_v128_load(from));
            Pair second = Pair(wasm_v128_load(from + 16));
            if (!both(suits(first) & suits(second))) break;
            wasm_v128_store(to, v128_t(of_pair(first)));
            wasm_v128_store(to + 16, v128_t(of_pair(second)));
        }
        map<double, of_one>(from, 8, to, 8, len < 4 ? len : 4);
    }
}

} // namespace

#define EXPORT(name, ...)                                                                          \
    extern "C" void name(char *from, int from_step, char *to, int to_step, int len) {              \
        __VA_ARGS__(from, from_step, to, to_step, len);                                            \
    }

EXPORT(numeric_exp, map_pairs<suits_exp, exp_of_pair, exp>)
EXPORT(numeric_log, map_pairs<suits_log, log_of_pair, log>)
// Measured: libc's short polynomials for floats are at least as fast as pairs of doubles.
EXPORT(numeric_expf, map<float, expf>)
EXPORT(numeric_logf, map<float, logf>)
