// A view of real or complex numbers in memory. Transposing it or taking a part copies nothing.

#pragma once

#include <type_traits>

namespace numeric {

template <class T> constexpr bool is_complex = !std::is_floating_point_v<T>;
template <class T> using Real = std::decay_t<decltype(__real__ T())>;

template <class T> T conjugate_if(bool condition, T value) {
    if constexpr (is_complex<T>) {
        if (condition) __imag__ value = -__imag__ value;
    }
    return value;
}

// A complex product with 1 would turn an infinity into a NaN.
template <class T> T scaled(T factor, T value) {
    return __imag__ factor == 0 ? __real__ factor * value : factor * value;
}

template <class T> struct Matrix {
    T *first;
    int rows, columns;
    // The numbers from one row to the next, and from one column to the next.
    int down, across;
    // Only `get` applies this, so a matrix that is written never has it.
    bool is_conjugated = false;

    T &at(int row, int column) const { return first[row * down + column * across]; }
    T get(int row, int column) const { return conjugate_if(is_conjugated, at(row, column)); }

    Matrix part(int row, int column, int height, int width) const {
        return {&at(row, column), height, width, down, across, is_conjugated};
    }
    Matrix some_rows(int row, int height) const { return part(row, 0, height, columns); }
    Matrix some_columns(int column, int width) const { return part(0, column, rows, width); }

    Matrix transposed(bool conjugates = false) const {
        return {first, columns, rows, across, down, is_conjugated != conjugates};
    }

    // As in BLAS, a factor of 0 also clears NaNs: the memory may be uninitialised.
    [[gnu::noinline]] void scale(T factor) const {
        if (factor == T(1)) return;
        for (int column = 0; column < columns; column++) {
            T *values = &at(0, column);
            if (factor == T(0)) {
                for (int row = 0; row < rows; row++) values[row * down] = 0;
            } else {
                for (int row = 0; row < rows; row++) {
                    values[row * down] = scaled(factor, values[row * down]);
                }
            }
        }
    }
};

} // namespace numeric
