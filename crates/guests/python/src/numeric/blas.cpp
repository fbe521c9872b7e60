// The routines of BLAS in which LAPACK spends its time. They replace the weak ones of the reference
// BLAS, in numpy's copy and in scipy's. The arguments have the names of BLAS's manual, and are
// references because Fortran passes addresses.

#include "triangle.h"
#include <cstdio>

namespace numeric {
namespace {

using Int = const int &;
using Letter = const char &;

bool is(char letter, char capital) { return (letter & ~0x20) == capital; }

// Turns arguments into views, and checks them meanwhile.
class Arguments {
    bool are_legal = true;

public:
    bool choice(char letter, char yes, char no) {
        are_legal &= is(letter, yes) || is(letter, no);
        return is(letter, yes);
    }

    // The sizes are those after `trans`.
    template <class T> Matrix<T> matrix(T *first, int rows, int columns, int ld, char trans = 'N') {
        are_legal &= rows >= 0 && columns >= 0 && ld >= (is(trans, 'N') ? rows : columns);
        if (is(trans, 'N')) return {first, rows, columns, 1, ld};
        return {first, rows, columns, ld, 1, choice(trans, 'C', 'T')};
    }

    template <class T> Matrix<T> vector(T *first, int len, int inc) {
        are_legal &= inc != 0;
        return {inc < 0 ? first - (len - 1) * inc : first, len, 1, inc, 0};
    }

    template <class T> Triangle<T> triangle(T *first, int side, int ld, char uplo) {
        return {matrix(first, side, side, ld), choice(uplo, 'L', 'U')};
    }

    // scipy expects a routine to return after its complaint.
    bool refuse(const char *routine) const {
        if (!are_legal) fprintf(stderr, "an argument of %s has an illegal value\n", routine);
        return !are_legal;
    }
};

template <class T>
void gemm(Letter transa, Letter transb, Int m, Int n, Int k, T &alpha, T *a, Int lda, T *b, Int ldb,
          T &beta, T *c, Int ldc) {
    Arguments arguments;
    Matrix left = arguments.matrix(a, m, k, lda, transa);
    Matrix right = arguments.matrix(b, k, n, ldb, transb);
    Matrix sums = arguments.matrix(c, m, n, ldc);
    if (arguments.refuse("gemm")) return;
    sums.scale(beta);
    add_product(alpha, left, right, sums);
}

template <class T>
void gemv(Letter trans, Int m, Int n, T &alpha, T *a, Int lda, T *x, Int incx, T &beta, T *y,
          Int incy) {
    Arguments arguments;
    Matrix left = arguments.matrix(a, m, n, lda);
    if (!is(trans, 'N')) left = left.transposed(arguments.choice(trans, 'C', 'T'));
    Matrix right = arguments.vector(x, left.columns, incx);
    Matrix sums = arguments.vector(y, left.rows, incy);
    if (arguments.refuse("gemv") || m == 0 || n == 0) return;
    sums.scale(beta);
    if (alpha != T(0)) add_by_loops(alpha, left, right, sums);
}

template <class T, bool IS_HERMITIAN>
void symm(Letter side, Letter uplo, Int m, Int n, T &alpha, T *a, Int lda, T *b, Int ldb, T &beta,
          T *c, Int ldc) {
    Arguments arguments;
    bool is_left = arguments.choice(side, 'L', 'R');
    Triangle half = arguments.triangle(a, is_left ? m : n, lda, uplo);
    Matrix other = arguments.matrix(b, m, n, ldb);
    Matrix sums = arguments.matrix(c, m, n, ldc);
    if (arguments.refuse(IS_HERMITIAN ? "hemm" : "symm")) return;
    sums.scale(beta);
    if (is_left) return add_symmetric(alpha, half, IS_HERMITIAN, other, sums);
    add_symmetric(alpha, half.transposed(), IS_HERMITIAN, other.transposed(), sums.transposed());
}

// syrk and herk if `b` is null, otherwise syr2k and her2k.
template <class T>
[[gnu::noinline]] void update(bool is_hermitian, char uplo, char trans, int n, int k, T alpha, T *a,
                              int lda, T *b, int ldb, T beta, T *c, int ldc) {
    Arguments arguments;
    if (is_complex<T>) arguments.choice(trans, 'N', is_hermitian ? 'C' : 'T');
    Matrix left = arguments.matrix(a, n, k, lda, trans);
    Matrix right = b ? arguments.matrix(b, n, k, ldb, trans) : left;
    Triangle sums = arguments.triangle(c, n, ldc, uplo);
    if (arguments.refuse(is_hermitian ? "herk or her2k" : "syrk or syr2k")) return;
    if ((alpha == T(0) || k == 0) && beta == T(1)) return;
    for (int column = 0; column < n; column++) {
        int top = sums.top(column);
        sums.square.part(top, column, sums.bottom(column) - top, 1).scale(beta);
    }
    add_to_triangle(alpha, left, right.transposed(is_hermitian), sums);
    if (b) {
        T mirrored = conjugate_if(is_hermitian, alpha);
        add_to_triangle(mirrored, right, left.transposed(is_hermitian), sums);
    }
    for (int at = 0; at < n && is_hermitian; at++) {
        sums.square.at(at, at) = __real__ sums.square.at(at, at);
    }
}

// In these two, a real factor for complex matrices makes the routine the Hermitian one.
template <class T, class Factor>
void syrk(Letter uplo, Letter trans, Int n, Int k, Factor &alpha, T *a, Int lda, Factor &beta, T *c,
          Int ldc) {
    bool is_hermitian = !std::is_same_v<T, Factor>;
    update<T>(is_hermitian, uplo, trans, n, k, alpha, a, lda, nullptr, 0, beta, c, ldc);
}

template <class T, class Factor>
void syr2k(Letter uplo, Letter trans, Int n, Int k, T &alpha, T *a, Int lda, T *b, Int ldb,
           Factor &beta, T *c, Int ldc) {
    bool is_hermitian = !std::is_same_v<T, Factor>;
    update<T>(is_hermitian, uplo, trans, n, k, alpha, a, lda, b, ldb, beta, c, ldc);
}

template <class T, Action ACTION>
void triangular(Letter side, Letter uplo, Letter transa, Letter diag, Int m, Int n, T &alpha, T *a,
                Int lda, T *b, Int ldb) {
    Arguments arguments;
    bool is_left = arguments.choice(side, 'L', 'R');
    Triangle factor = arguments.triangle(a, is_left ? m : n, lda, uplo);
    factor.is_unit = arguments.choice(diag, 'U', 'N');
    if (!is(transa, 'N')) factor = factor.transposed(arguments.choice(transa, 'C', 'T'));
    Matrix values = arguments.matrix(b, m, n, ldb);
    if (arguments.refuse(ACTION == Action::solve ? "trsm" : "trmm") || m == 0 || n == 0) return;
    values.scale(alpha);
    if (alpha == T(0)) return;
    if (is_left) return apply(ACTION, factor, values);
    apply(ACTION, factor.transposed(), values.transposed());
}

template <class Parameter> Parameter from_address(void *address) {
    if constexpr (std::is_pointer_v<Parameter>) return static_cast<Parameter>(address);
    else return *static_cast<std::remove_reference_t<Parameter> *>(address);
}

template <class... Parameters> void call(void (*routine)(Parameters...), auto... addresses) {
    routine(from_address<Parameters>(addresses)...);
}

} // namespace

#define LIST_10(type) type a, type b, type c, type d, type e, type f, type g, type h, type i, type j
#define LIST_11(type) LIST_10(type), type k
#define LIST_12(type) LIST_11(type), type l
#define LIST_13(type) LIST_12(type), type m

// A call must have the exact type of its function, and numpy's routines return an integer.
#define EXPORT(name, arity, ...)                                                                   \
    extern "C" [[gnu::noinline]] void name##_(LIST_##arity(void *)) {                              \
        call(__VA_ARGS__, LIST_##arity());                                                         \
    }                                                                                              \
    extern "C" int numpy_##name##_(LIST_##arity(void *)) {                                         \
        name##_(LIST_##arity());                                                                   \
        return 0;                                                                                  \
    }

#define EXPORT_COMMON(prefix, T)                                                                   \
    EXPORT(prefix##gemm, 13, gemm<T>)                                                              \
    EXPORT(prefix##gemv, 11, gemv<T>)                                                              \
    EXPORT(prefix##symm, 12, symm<T, false>)                                                       \
    EXPORT(prefix##syrk, 10, syrk<T, T>)                                                           \
    EXPORT(prefix##syr2k, 12, syr2k<T, T>)                                                         \
    EXPORT(prefix##trmm, 11, triangular<T, Action::multiply>)                                      \
    EXPORT(prefix##trsm, 11, triangular<T, Action::solve>)

#define EXPORT_HERMITIAN(prefix, T)                                                                \
    EXPORT(prefix##hemm, 12, symm<T, true>)                                                        \
    EXPORT(prefix##herk, 10, syrk<T, Real<T>>)                                                     \
    EXPORT(prefix##her2k, 12, syr2k<T, Real<T>>)

EXPORT_COMMON(s, float)
EXPORT_COMMON(d, double)
EXPORT_COMMON(c, _Complex float)
EXPORT_COMMON(z, _Complex double)
EXPORT_HERMITIAN(c, _Complex float)
EXPORT_HERMITIAN(z, _Complex double)

} // namespace numeric
