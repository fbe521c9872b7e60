//! What the researcher asks in a round of a regression, and what each row answers.
//!
//! Privacy rests on none of this. Whatever a query is, the mechanism clips the resulting vector.

use super::{Design, matrix::triangle};
use crate::{
    sum::{Total, finite},
    table::Table,
};
use ndarray::{Array1, Array2, ArrayView1, s};
use std::f64::consts::SQRT_2;

/// The greatest lengths of the parts of a row's vector. Their squares add up to less than 1.
/// There are two scalars: the count, and the squared residual.
const SCALAR: f64 = 0.19;
const GRADIENT: f64 = 0.75;
const HESSIAN: f64 = 0.6;

pub struct Query {
    /// With noise, the greatest norm of a row's gradient. Without, the unit of residuals.
    pub(super) gradient_max: f64,
    /// With noise, the greatest trace of a row's Hessian.
    pub(super) hessian_max: f64,
    pub(super) coefficients: Array1<f64>,
    /// An upper triangle that each gradient is multiplied by. It brings the mean Hessian near the
    /// identity, so that loose bounds and correlated columns do not amplify the noise.
    pub(super) whitening: Array2<f64>,
    pub(super) has_noise: bool,
}

/// The sums over all complete rows, whitened, with the standard deviations of their noise.
pub(super) struct Derivatives {
    pub units: f64,
    pub squared_residuals: f64,
    pub scalar_noise: f64,
    /// Of the log-likelihood.
    pub gradient: Array1<f64>,
    pub gradient_noise: f64,
    /// Of its negative.
    pub hessian: Array2<f64>,
    pub hessian_noise: f64,
}

/// The derivatives of one row.
struct Contribution {
    squared_residual: f64,
    gradient: Array1<f64>,
    /// The greatest norm that any value of the target would give the gradient.
    gradient_bound: f64,
    /// The Hessian is the sum of their outer products.
    factors: Vec<Array1<f64>>,
}

impl Query {
    /// It predicts the middle of the target, and its bounds follow from the columns.
    pub(super) fn first(design: &Design<'_>, has_noise: bool) -> Self {
        let bound = design.norm_squared_max();
        let residual = 1.0 - 1.0 / (design.equations() + 1) as f64;
        let mut query = Self {
            gradient_max: residual * bound.sqrt(),
            hessian_max: residual * residual * bound,
            coefficients: Array1::zeros(design.coefficients()),
            whitening: Array2::eye(design.coefficients()),
            has_noise,
        };
        if design.is_linear() {
            query.coefficients[0] = 0.5;
            query.hessian_max = bound;
        }
        query
    }

    /// `numbers` has the length [`Design::vector_len`].
    pub fn decode(design: &Design<'_>, numbers: &[f32], has_noise: bool) -> Self {
        let size = design.coefficients();
        let mut rest = numbers[2..].iter().copied().map(f64::from);
        let coefficients = rest.by_ref().take(size).collect();
        let mut whitening = Array2::zeros((size, size));
        for (place, value) in triangle(size).zip(rest) {
            whitening[place] = value;
        }
        Self {
            gradient_max: numbers[0].into(),
            hessian_max: numbers[1].into(),
            coefficients,
            whitening,
            has_noise,
        }
    }

    pub(super) fn encode(&self) -> Vec<f32> {
        [self.gradient_max, self.hessian_max]
            .into_iter()
            .chain(self.coefficients.iter().copied())
            .chain(triangle(self.coefficients.len()).map(|place| self.whitening[place]))
            .map(|number| finite(number) as f32)
            .collect()
    }

    /// Adds the mean over those of a unit's rows that have no empty cell.
    pub fn add(&self, design: &Design<'_>, table: &Table, rows: &[usize], vector: &mut [f64]) {
        let complete = rows
            .iter()
            .map(|&row| table.row(row))
            .filter(|cells| !cells.iter().any(|cell| cell.is_nan()));
        let share = 1.0 / complete.clone().count() as f64;
        for cells in complete {
            self.add_row(&self.contribution(design, cells), share, vector);
        }
    }

    fn contribution(&self, design: &Design<'_>, cells: &[f64]) -> Contribution {
        let inputs = Array1::from(design.row(cells));
        let target = design.columns[design.target]
            .kind
            .scaled(cells[design.target]);
        let mut predictors = Vec::new();
        let mut whitened = Vec::new();
        for start in (0..design.coefficients()).step_by(design.width()) {
            let end = start + design.width();
            predictors.push(self.coefficients.slice(s![start..end]).dot(&inputs));
            whitened.push(self.whitening.slice(s![.., start..end]).dot(&inputs));
        }
        if design.is_linear() {
            Contribution::linear(predictors[0], whitened, target)
        } else {
            Contribution::logistic(predictors, whitened, target as usize)
        }
    }

    fn add_row(&self, row: &Contribution, share: f64, vector: &mut [f64]) {
        let mut weight = share;
        let mut squared_residual = row.squared_residual / self.residual_unit().powi(2);
        if self.has_noise {
            // The weight must not depend on the target. Clipping the actual gradient would cut
            // mostly the rare outcome, and so lower every predicted risk.
            let trace: f64 = row.factors.iter().map(|factor| factor.dot(factor)).sum();
            let room = (self.gradient_max / row.gradient_bound).min(self.hessian_max / trace);
            weight *= room.min(1.0);
            squared_residual = squared_residual.min(1.0);
        }
        vector[0] += share * SCALAR;
        vector[1] += share * SCALAR * squared_residual;
        let (gradient, hessian) = vector[2..].split_at_mut(row.gradient.len());
        add_scaled(
            gradient,
            weight * GRADIENT / self.gradient_max,
            &row.gradient.to_vec(),
        );
        for factor in &row.factors {
            add_outer_product(
                hessian,
                weight * HESSIAN / self.hessian_max,
                &factor.to_vec(),
            );
        }
    }

    fn residual_unit(&self) -> f64 {
        if self.has_noise {
            1.0
        } else {
            self.gradient_max
        }
    }

    /// Undoes the scaling of the rows' vectors in their total.
    pub(super) fn derivatives(&self, total: &Total) -> Derivatives {
        let size = self.coefficients.len();
        let (gradient, packed) = total.values[2..].split_at(size);
        let gradient_scale = self.gradient_max / GRADIENT;
        let hessian_scale = self.hessian_max / HESSIAN;
        let mut hessian = Array2::zeros((size, size));
        for ((row, column), &value) in triangle(size).zip(packed) {
            let value = if row == column { value } else { value / SQRT_2 };
            hessian[(row, column)] = hessian_scale * value;
            hessian[(column, row)] = hessian_scale * value;
        }
        Derivatives {
            units: (total.values[0] / SCALAR).round(),
            squared_residuals: total.values[1] / SCALAR * self.residual_unit().powi(2),
            scalar_noise: total.noise / SCALAR,
            gradient: gradient_scale * &ArrayView1::from(gradient),
            gradient_noise: gradient_scale * total.noise,
            hessian,
            hessian_noise: hessian_scale * total.noise,
        }
    }
}

impl Contribution {
    fn linear(prediction: f64, whitened: Vec<Array1<f64>>, target: f64) -> Self {
        let inputs = &whitened[0];
        let residual = target - prediction;
        Self {
            squared_residual: residual * residual,
            gradient: residual * inputs,
            gradient_bound: prediction.max(1.0 - prediction) * inputs.dot(inputs).sqrt(),
            factors: whitened,
        }
    }

    /// The Hessian is the expected outer product of the gradient, over the outcomes.
    fn logistic(mut logits: Vec<f64>, mut whitened: Vec<Array1<f64>>, outcome: usize) -> Self {
        let mut expected = Array1::<f64>::zeros(whitened[0].len());
        logits.insert(0, 0.0);
        whitened.insert(0, expected.clone());
        let top = logits.iter().copied().fold(0.0, f64::max);
        // Smaller chances could become subnormal numbers, which are slow.
        let mut chances = Array1::from(logits).mapv_into(|logit| (logit - top).max(-40.0).exp());
        chances /= chances.sum();
        for (&chance, inputs) in chances.iter().zip(&whitened) {
            expected.scaled_add(chance, inputs);
        }
        let gradients = Vec::from_iter(whitened.into_iter().map(|inputs| inputs - &expected));
        let norms = gradients
            .iter()
            .map(|gradient| gradient.dot(gradient).sqrt());
        Self {
            squared_residual: (chances.dot(&chances) + 1.0) / 2.0 - chances[outcome],
            gradient: gradients[outcome].clone(),
            gradient_bound: norms.fold(0.0, f64::max),
            factors: gradients
                .into_iter()
                .zip(chances)
                .map(|(gradient, chance)| gradient * chance.sqrt())
                .collect(),
        }
    }
}

fn add_scaled(sums: &mut [f64], scale: f64, values: &[f64]) {
    for (sum, value) in sums.iter_mut().zip(values) {
        *sum += scale * value;
    }
}

/// An entry off the diagonal stands for two, so the triangle has the norm of the whole matrix.
fn add_outer_product(mut triangle: &mut [f64], scale: f64, factor: &[f64]) {
    for (at, value) in factor.iter().enumerate() {
        let (row, rest) = triangle.split_at_mut(factor.len() - at);
        row[0] += scale * value * value;
        add_scaled(&mut row[1..], SQRT_2 * scale * value, &factor[at + 1..]);
        triangle = rest;
    }
}
