// General products, on the host's kernel if that costs less. specs/protocol/kernels.md §4.

#pragma once

#include "loops.h"
#include <algorithm>
#include <cstdint>
#include <cstdlib>

#define KERNEL(name) [[clang::import_module("pocketmesh_kernels"), clang::import_name(#name)]]
extern "C" {
KERNEL(matmul_f32) int matmul_f32(int, int, int, void *, int, int, void *, int, int, void *);
KERNEL(matmul_f64) int matmul_f64(int, int, int, void *, int, int, void *, int, int, void *);
}

namespace numeric {

// The kernel's limit for the terms of a sum.
constexpr int INNER_MAX = 1 << 16;
// The kernel cannot add to its result, so it writes tiles of this side, which stay in the cache.
constexpr int TILE = 256;

// Writes the rows of a b without gaps. A kernel that refuses its arguments has written nothing.
template <class T> bool multiply(const Matrix<T> &a, const Matrix<T> &b, T *to) {
    constexpr auto kernel = sizeof(T) == 4 ? matmul_f32 : matmul_f64;
    return (a.down | a.across | b.down | b.across) >= 0 &&
           !kernel(a.rows, a.columns, b.columns, a.first, a.down, a.across, b.first, b.down,
                   b.across, to);
}

// Compares the fuel of the kernel, with that of adding its tile, to about that of the loops.
inline bool kernel_pays(int64_t rows, int64_t inner, int64_t columns) {
    if (rows < 3 || inner < 3 || columns < 3) return false;
    int64_t height = (rows + 15) & -16;
    int64_t width = (columns + 15) & -16;
    int64_t fuel = 2500 + height * width * (inner + 16) / 2 + 8 * inner * (height + width);
    return fuel + 12 * rows * columns < 8 * rows * inner * columns;
}

// The real parts of a matrix, or with an offset of 1 the imaginary ones, as they are stored.
template <class T> Matrix<Real<T>> parts(const Matrix<T> &of, int offset) {
    Real<T> *first = reinterpret_cast<Real<T> *>(of.first) + offset;
    return {first, of.rows, of.columns, 2 * of.down, 2 * of.across};
}

template <class T> bool add_tile(T alpha, Matrix<T> a, Matrix<T> b, Matrix<T> c, T *tile) {
    if (!multiply(b.transposed(), a.transposed(), tile)) return false;
    for (int column = 0; column < c.columns; column++, tile += c.rows) {
#pragma clang loop vectorize(enable) interleave_count(4)
        for (int row = 0; row < c.rows; row++) c.at(row, column) += alpha * tile[row];
    }
    return true;
}

// Four real products. Three would do, but would lose a small imaginary part.
template <class T>
    requires is_complex<T>
bool add_tile(T alpha, Matrix<T> a, Matrix<T> b, Matrix<T> c, Real<T> *tiles) {
    int len = c.rows * c.columns;
    for (int n = 0; n < 4; n++) {
        Matrix left = parts(b.transposed(), n % 2);
        if (!multiply(left, parts(a.transposed(), n / 2), tiles + n * len)) return false;
    }
    Real<T> a_sign = a.is_conjugated ? -1 : 1;
    Real<T> b_sign = b.is_conjugated ? -1 : 1;
    for (int column = 0; column < c.columns; column++) {
        for (int row = 0; row < c.rows; row++, tiles++) {
            T sum = {tiles[0] - a_sign * b_sign * tiles[3 * len],
                     b_sign * tiles[len] + a_sign * tiles[2 * len]};
            c.at(row, column) += scaled(alpha, sum);
        }
    }
    return true;
}

template <class T>
[[gnu::noinline]] void add_by_tiles(T alpha, Matrix<T> a, Matrix<T> b, Matrix<T> c) {
    int len = std::min(c.rows, TILE) * std::min(c.columns, TILE) * (is_complex<T> ? 4 : 1);
    auto *tiles = static_cast<Real<T> *>(malloc(len * sizeof(Real<T>)));
    for (int column = 0; column < c.columns; column += TILE) {
        int width = std::min(c.columns - column, TILE);
        for (int row = 0; row < c.rows; row += TILE) {
            int height = std::min(c.rows - row, TILE);
            for (int term = 0; term < a.columns; term += INNER_MAX) {
                int terms = std::min(a.columns - term, INNER_MAX);
                Matrix left = a.part(row, term, height, terms);
                Matrix right = b.part(term, column, terms, width);
                Matrix sums = c.part(row, column, height, width);
                // BLAS cannot report that memory has run out.
                if (!tiles || !add_tile(alpha, left, right, sums, tiles)) {
                    add_by_loops(alpha, left, right, sums);
                }
            }
        }
    }
    free(tiles);
}

// c += alpha a b. If alpha is 0, it reads nothing.
template <class T>
[[gnu::noinline]] void add_product(T alpha, const Matrix<T> &a, const Matrix<T> &b,
                                   const Matrix<T> &c) {
    if (alpha == T(0) || a.columns == 0) return;
    auto add = kernel_pays(c.rows, a.columns, c.columns) ? add_by_tiles<T> : add_by_loops<T>;
    // Both go down the columns of `c`, which should be long and contiguous.
    if (c.columns > 1 && (c.rows == 1 || c.across < c.down)) {
        add(alpha, b.transposed(), a.transposed(), c.transposed());
    } else {
        add(alpha, a, b, c);
    }
}

} // namespace numeric
