//! Two decompositions of small square matrices. Golub and Van Loan, sections 5.2 and 8.5.

use ndarray::{Array1, Array2, ArrayViewMut2};

/// Jacobi's method converges quadratically, in about ten.
const SWEEPS_MAX: usize = 30;

/// The places on and above the diagonal, row by row.
pub fn triangle(size: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..size).flat_map(move |row| (row..size).map(move |column| (row, column)))
}

/// A Givens rotation of two rows.
fn rotate(mut matrix: ArrayViewMut2<'_, f64>, (first, second): (usize, usize), angle: f64) {
    let (sin, cos) = angle.sin_cos();
    for mut column in matrix.columns_mut() {
        let before = column[first];
        column[first] = cos * before + sin * column[second];
        column[second] = cos * column[second] - sin * before;
    }
}

/// The eigenvalues of a symmetric matrix, and an eigenvector in each row.
pub fn eigen(mut matrix: Array2<f64>) -> (Array1<f64>, Array2<f64>) {
    let size = matrix.nrows();
    let negligible = f64::EPSILON * matrix.fold(0.0, |top, value| value.abs().max(top));
    let mut vectors = Array2::eye(size);
    for _ in 0..SWEEPS_MAX {
        for pair @ (row, column) in triangle(size) {
            if row != column && matrix[pair].abs() > negligible {
                let gap = matrix[(row, row)] - matrix[(column, column)];
                let angle = (2.0 * matrix[pair] / gap).atan() / 2.0;
                rotate(matrix.view_mut(), pair, angle);
                rotate(matrix.view_mut().reversed_axes(), pair, angle);
                rotate(vectors.view_mut(), pair, angle);
            }
        }
    }
    (matrix.into_diag(), vectors)
}

/// The R of a QR decomposition: a triangle that gives every vector the same length as `matrix` does.
pub fn triangular(mut matrix: Array2<f64>) -> Array2<f64> {
    for pair @ (pivot, below) in triangle(matrix.nrows()).filter(|(row, column)| row != column) {
        let angle = matrix[(below, pivot)].atan2(matrix[(pivot, pivot)]);
        rotate(matrix.view_mut(), pair, angle);
    }
    matrix
}
