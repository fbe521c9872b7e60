// Products that are too small or too thin for the host's kernel.

#pragma once

#include "matrix.h"

namespace numeric {

// The neighbouring numbers that one instruction handles.
template <class T> struct Lanes {
    T values;
    T sum() const { return values; }
};

template <class T>
    requires(!is_complex<T>)
struct [[gnu::packed, gnu::may_alias]] Lanes<T> {
    typedef T Vector [[gnu::vector_size(16)]];
    Vector values;

    T sum() const {
        if constexpr (sizeof(T) == 8) return values[0] + values[1];
        else return (values[0] + values[1]) + (values[2] + values[3]);
    }
};

template <class T> constexpr int LANES = sizeof(Lanes<T>) / sizeof(T);

template <class T> auto load(const T *from) {
    return reinterpret_cast<const Lanes<T> *>(from)->values;
}

// y += alpha a x, where `a` has N columns. These are contiguous, and so is `y`.
template <int N, class T> void add_columns(T alpha, Matrix<T> a, Matrix<T> x, T *y) {
    T factors[N];
    for (int n = 0; n < N; n++) factors[n] = scaled(alpha, x.get(n, 0));
    const T *from = a.first;
    for (T *end = y + (a.rows & -LANES<T>); y != end; y += LANES<T>, from += LANES<T>) {
        auto sums = load(y);
        for (int n = 0; n < N; n++) sums += factors[n] * load(from + n * a.across);
        reinterpret_cast<Lanes<T> *>(y)->values = sums;
    }
    for (int row = 0; row < (a.rows & (LANES<T> - 1)); row++) {
        T sum = y[row];
        for (int n = 0; n < N; n++) sum += factors[n] * from[row + n * a.across];
        y[row] = sum;
    }
}

// y += alpha a x, where `a` has N rows.
template <int N, class T> void add_dots(T alpha, Matrix<T> a, Matrix<T> x, Matrix<T> y) {
    T sums[N] = {};
    int at = 0;
    if (!is_complex<T> && a.across == 1 && x.down == 1 && a.columns >= 8) {
        Lanes<T> lanes[N] = {};
        for (; at < (a.columns & -LANES<T>); at += LANES<T>) {
            auto factors = load(x.first + at);
            for (int n = 0; n < N; n++) lanes[n].values += load(&a.at(n, at)) * factors;
        }
        for (int n = 0; n < N; n++) sums[n] = lanes[n].sum();
    }
    // Conjugating the factors and the sums is cheaper than conjugating `a`.
    x.is_conjugated ^= a.is_conjugated;
    for (; at < a.columns; at++) {
        T factor = x.get(at, 0);
        for (int n = 0; n < N; n++) sums[n] += a.at(n, at) * factor;
    }
    for (int n = 0; n < N; n++) y.at(n, 0) += scaled(alpha, conjugate_if(a.is_conjugated, sums[n]));
}

// c += alpha a b. Equal rows of `a` give equal rows, wherever they are.
template <class T>
[[gnu::noinline, gnu::flatten]] void add_by_loops(T alpha, Matrix<T> a, Matrix<T> b, Matrix<T> c) {
    bool by_columns = a.down == 1 && c.down == 1 && !(is_complex<T> && a.is_conjugated);
    for (int column = 0; column < c.columns; column++) {
        Matrix x = b.some_columns(column, 1);
        Matrix y = c.some_columns(column, 1);
        int at = 0;
        if (by_columns) {
            for (; at + 4 <= a.columns; at += 4) {
                add_columns<4>(alpha, a.some_columns(at, 4), x.some_rows(at, 4), y.first);
            }
            for (; at < a.columns; at++) {
                add_columns<1>(alpha, a.some_columns(at, 1), x.some_rows(at, 1), y.first);
            }
        } else {
            for (; at + 4 <= a.rows; at += 4) {
                add_dots<4>(alpha, a.some_rows(at, 4), x, y.some_rows(at, 4));
            }
            for (; at < a.rows; at++) add_dots<1>(alpha, a.some_rows(at, 1), x, y.some_rows(at, 1));
        }
    }
}

} // namespace numeric
