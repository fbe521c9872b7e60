// The products of numpy's `matmul` and `dot`, which call no BLAS here.

#include "product.h"

namespace numeric {
namespace {

// numpy counts its strides in bytes.
using Array = Matrix<char>;

template <class T> Matrix<T> typed(const Array &array) {
    int size = sizeof(T);
    T *first = reinterpret_cast<T *>(array.first);
    return {first, array.rows, array.columns, array.down / size, array.across / size};
}

template <class T> bool product(const Array &left, const Array &right, const Array &result) {
    int strides = left.down | left.across | right.down | right.across | result.down | result.across;
    if (strides < 0 || strides % sizeof(T) != 0) return false;
    Matrix a = typed<T>(left);
    Matrix b = typed<T>(right);
    Matrix c = typed<T>(result);
    if constexpr (!is_complex<T>) {
        if (c.across == 1 && c.down == c.columns && multiply(a, b, c.first)) return true;
    }
    (c.across < c.down ? c.transposed() : c).scale(0);
    add_product(T(1), a, b, c);
    return true;
}

} // namespace

// Sets `c` to a b, or returns 0 and leaves that to numpy's loops. `type` is numpy's letter.
extern "C" int numeric_product(char type, int rows, int inner, int columns, char *a, int a_down,
                               int a_across, char *b, int b_down, int b_across, char *c, int c_down,
                               int c_across) {
    if (!kernel_pays(rows, inner, columns)) return 0;
    Array left{a, rows, inner, a_down, a_across};
    Array right{b, inner, columns, b_down, b_across};
    Array result{c, rows, columns, c_down, c_across};
    switch (type) {
    case 'f': return product<float>(left, right, result);
    case 'd': return product<double>(left, right, result);
    case 'F': return product<_Complex float>(left, right, result);
    case 'D': return product<_Complex double>(left, right, result);
    default: return 0;
    }
}

} // namespace numeric
