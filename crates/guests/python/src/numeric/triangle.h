// Triangular and symmetric matrices. Each splits into two smaller triangles and a rectangle, so
// nearly all the work is in general products. Nothing touches the other half of the square.

#pragma once

#include "product.h"

namespace numeric {

// The kernel charges for multiples of this.
constexpr int SIDE = 16;

template <class T> struct Triangle {
    Matrix<T> square;
    bool is_lower;
    // If so, the diagonal counts as ones.
    bool is_unit = false;

    int side() const { return square.rows; }
    // A column has the rows from `top` to before `bottom`.
    int top(int column) const { return is_lower ? column : 0; }
    int bottom(int column) const { return is_lower ? side() : column + 1; }

    Triangle transposed(bool conjugates = false) const {
        return {square.transposed(conjugates), !is_lower, is_unit};
    }
    Triangle part(int at, int len) const {
        return {square.part(at, at, len, len), is_lower, is_unit};
    }
};

// The parts of a triangle that is larger than SIDE. The rectangle has the columns of `tip` and the
// rows of `base`.
template <class T> struct Split {
    int tip_at, base_at;
    Triangle<T> tip, base;
    Matrix<T> rectangle;

    [[gnu::noinline]] explicit Split(const Triangle<T> &whole) {
        int tip_len = (whole.side() / 2 + SIDE - 1) / SIDE * SIDE;
        int base_len = whole.side() - tip_len;
        tip_at = whole.is_lower ? 0 : base_len;
        base_at = whole.is_lower ? tip_len : 0;
        tip = whole.part(tip_at, tip_len);
        base = whole.part(base_at, base_len);
        rectangle = whole.square.part(base_at, tip_at, base_len, tip_len);
    }

    Matrix<T> tip_rows(const Matrix<T> &of) const { return of.some_rows(tip_at, tip.side()); }
    Matrix<T> base_rows(const Matrix<T> &of) const { return of.some_rows(base_at, base.side()); }
};

enum class Action { multiply, solve };

// `apply` for a small lower triangle and N columns, whose sums stay in registers.
template <int N, class T> void apply_to_columns(Action action, Triangle<T> a, Matrix<T> b) {
    // The rows so far. The sums subtract them, so a multiplication negates them.
    T known[SIDE][N];
    for (int row = 0; row < b.rows; row++) {
        T diagonal = a.square.get(row, row);
        T sums[N];
        for (int n = 0; n < N; n++) sums[n] = b.at(row, n);
        if (action == Action::multiply) {
            for (int n = 0; n < N; n++) known[row][n] = -sums[n];
            for (int n = 0; n < N && !a.is_unit; n++) sums[n] *= diagonal;
        }
        for (int term = 0; term < row; term++) {
            T factor = a.square.get(row, term);
            for (int n = 0; n < N; n++) sums[n] -= factor * known[term][n];
        }
        if (action == Action::solve) {
            for (int n = 0; n < N && !a.is_unit; n++) sums[n] /= diagonal;
            for (int n = 0; n < N; n++) known[row][n] = sums[n];
        }
        for (int n = 0; n < N; n++) b.at(row, n) = sums[n];
    }
}

template <class T> [[gnu::flatten]] void apply_small(Action action, Triangle<T> a, Matrix<T> b) {
    if (!a.is_lower) {
        // Read from its end, an upper triangle is a lower one.
        int last = a.side() - 1;
        a.square.first = &a.square.at(last, last);
        a.square.down *= -1;
        a.square.across *= -1;
        b.first = &b.at(last, 0);
        b.down *= -1;
    }
    constexpr int WIDTH = is_complex<T> ? 2 : 8;
    int at = 0;
    for (; at + WIDTH <= b.columns; at += WIDTH) {
        apply_to_columns<WIDTH>(action, a, b.some_columns(at, WIDTH));
    }
    for (; at < b.columns; at++) apply_to_columns<1>(action, a, b.some_columns(at, 1));
}

// Replaces `b` by a b, or by the x for which a x = b.
template <class T> void apply(Action action, const Triangle<T> &a, const Matrix<T> &b) {
    if (a.side() <= SIDE) return apply_small(action, a, b);
    Split<T> split(a);
    Matrix tip = split.tip_rows(b);
    Matrix base = split.base_rows(b);
    if (action == Action::solve) {
        apply(action, split.tip, tip);
        add_product(T(-1), split.rectangle, tip, base);
        apply(action, split.base, base);
    } else {
        apply(action, split.base, base);
        add_product(T(1), split.rectangle, tip, base);
        apply(action, split.tip, tip);
    }
}

// Adds one triangle of alpha a b to `c`.
template <class T>
void add_to_triangle(T alpha, const Matrix<T> &a, const Matrix<T> &b, const Triangle<T> &c) {
    int side = c.side();
    if (side > 2 * SIDE) {
        Split<T> split(c);
        Matrix tip = b.some_columns(split.tip_at, split.tip.side());
        Matrix base = b.some_columns(split.base_at, split.base.side());
        add_to_triangle(alpha, split.tip_rows(a), tip, split.tip);
        add_product(alpha, split.base_rows(a), tip, split.rectangle);
        add_to_triangle(alpha, split.base_rows(a), base, split.base);
        return;
    }
    T values[4 * SIDE * SIDE];
    Matrix<T> square{values, side, side, 1, side};
    std::fill_n(values, side * side, T(0));
    add_product(alpha, a, b, square);
    for (int column = 0; column < side; column++) {
        for (int row = c.top(column); row < c.bottom(column); row++) {
            c.square.at(row, column) += square.at(row, column);
        }
    }
}

// c += alpha a b, where `a` stands for a symmetric or Hermitian matrix.
template <class T>
void add_symmetric(T alpha, const Triangle<T> &a, bool is_hermitian, const Matrix<T> &b,
                   const Matrix<T> &c) {
    int side = a.side();
    if (side > SIDE) {
        Split<T> split(a);
        Matrix mirrored = split.rectangle.transposed(is_hermitian);
        add_symmetric(alpha, split.tip, is_hermitian, split.tip_rows(b), split.tip_rows(c));
        add_product(alpha, split.rectangle, split.tip_rows(b), split.base_rows(c));
        add_product(alpha, mirrored, split.base_rows(b), split.tip_rows(c));
        add_symmetric(alpha, split.base, is_hermitian, split.base_rows(b), split.base_rows(c));
        return;
    }
    T values[SIDE * SIDE];
    Matrix<T> square{values, side, side, 1, SIDE};
    for (int column = 0; column < side; column++) {
        for (int row = a.top(column); row < a.bottom(column); row++) {
            T value = a.square.get(row, column);
            square.at(row, column) = value;
            square.at(column, row) = conjugate_if(is_hermitian, value);
        }
        if (is_hermitian) square.at(column, column) = __real__ square.at(column, column);
    }
    add_product(alpha, square, b, c);
}

} // namespace numeric
