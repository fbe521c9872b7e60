//! One Newton step from noisy derivatives, and how far its result can be trusted.
//! specs/protocol/regression.md §2 and §3. The constants are measured, by the comparison in its §4.

use super::{Design, Query, Term, matrix, query::Derivatives};
use crate::{
    report::{UNBOUNDED, figure},
    sum::{Total, Z_95},
};
use ndarray::{Array1, Array2};
use pocketmesh_types::study::Figure;

/// A smaller mean curvature may come from rounding.
const CURVATURE_MIN: f64 = 1e-3;
/// Whitening by more would amplify rounding into a signal: queries have 32 bits.
const STRETCH_MAX: f64 = 1e4;
/// Without noise, the least sum of squared residuals that a total shows, in their squared unit.
const RESOLUTION: f64 = 1e-5;
/// A smaller variance of residuals may come from the rounding of a scaled target.
const VARIANCE_MIN: f64 = 1e-30;
/// A coefficient with more of its variance from flat directions has no range.
const FLAT_SHARE_MAX: f64 = 0.2;
/// The variance from noise is itself computed from a noisy Hessian.
const NOISE_MARGIN: f64 = 1.25;
/// Bounds for [`Estimate::movement`]: of any step, and of the last one of a fit with noise.
const MOVEMENT_MAX: f64 = 3.0;
const SETTLED_MOVEMENT: f64 = 0.7;
/// Without noise, the relative change of a coefficient that has converged.
const SETTLED_CHANGE: f64 = 0.005;

pub struct Estimate<'a> {
    design: &'a Design<'a>,
    query: Query,
    sums: Derivatives,
    /// The complete rows or persons, but no fewer than the noise could hide.
    units: f64,
    directions: Vec<Direction>,
}

/// An eigenvector of the whitened Hessian. The errors along these are independent.
struct Direction {
    /// In the space of the coefficients.
    vector: Array1<f64>,
    slope: f64,
    curvature: f64,
    /// Noise or rounding alone could have caused its eigenvalue. `curvature` is then their level.
    is_flat: bool,
}

impl Direction {
    fn step(&self) -> f64 {
        self.slope / self.curvature
    }
}

impl<'a> Estimate<'a> {
    pub fn new(design: &'a Design<'a>, query: Query, total: &Total) -> Self {
        let sums = query.derivatives(total);
        // The eigenvalues of the noise reach √(2 × size) standard deviations.
        let reach = (2.0 * design.coefficients() as f64).sqrt();
        let noise_level = 0.7 * (reach + 1.0) * sums.hessian_noise;
        let units = sums.units.max(noise_level).max(1.0);
        let floor = noise_level.max(CURVATURE_MIN * units);
        let (values, vectors) = matrix::eigen(sums.hessian.clone());
        let directions = values.iter().zip(vectors.rows()).map(|(&value, vector)| {
            // Among so few rows, an eigenvalue above the floor is an outlier of the noise.
            let is_flat = value < floor || sums.units < noise_level;
            let is_rounding = is_flat && !query.has_noise;
            Direction {
                vector: vector.dot(&query.whitening),
                slope: if is_rounding {
                    0.0
                } else {
                    vector.dot(&sums.gradient)
                },
                curvature: value.max(floor),
                is_flat,
            }
        });
        Self {
            design,
            directions: directions.collect(),
            query,
            sums,
            units,
        }
    }

    fn sum_of(&self, value: impl Fn(&Direction) -> f64) -> f64 {
        self.directions.iter().map(value).sum()
    }

    /// The squared Newton decrement: what the step takes from the deviance.
    fn decrement(&self) -> f64 {
        self.sum_of(|direction| direction.slope * direction.step())
    }

    /// The mean squared residual before the step. With noise, it errs on the high side.
    fn residual_variance(&self) -> f64 {
        let sum = self.sums.squared_residuals.max(0.0) + self.sums.scalar_noise;
        // Under loose bounds of the target, the unit has to follow the residuals all the way down.
        let least = if self.design.is_linear() && !self.query.has_noise {
            self.resolution().max(VARIANCE_MIN)
        } else {
            1e-10
        };
        (sum / self.units).max(least).min(0.25)
    }

    fn resolution(&self) -> f64 {
        if self.query.has_noise {
            0.0
        } else {
            RESOLUTION * self.query.gradient_max.powi(2)
        }
    }

    /// About how far the step moves the log-odds of a row. A linear step is exact at any length.
    fn movement(&self) -> f64 {
        if self.design.is_linear() {
            return 0.0;
        }
        (self.decrement() / self.units / self.residual_variance()).sqrt()
    }

    /// The part of the step that is probably no noise, if true steps are about as long as residuals.
    fn damped_step(&self, direction: &Direction) -> f64 {
        let signal = 3.0 * self.units * self.residual_variance() / self.directions.len() as f64;
        let noise = self.sums.gradient_noise.powi(2) / direction.curvature;
        direction.step() * signal / (signal + noise)
    }

    fn moved_by(&self, step: impl Fn(&Direction) -> f64) -> Array1<f64> {
        let mut coefficients = self.query.coefficients.clone();
        for direction in &self.directions {
            coefficients.scaled_add(step(direction), &direction.vector);
        }
        coefficients
    }

    /// The scaled coefficients after the step. Damping would bias those that get a range.
    pub fn coefficients(&self) -> Array1<f64> {
        self.moved_by(|direction| {
            if direction.is_flat {
                self.damped_step(direction)
            } else {
                direction.step()
            }
        })
    }

    /// `study_noise` is the noise that would be left in the mean of all rounds.
    pub fn next_query(&self, study_noise: f64) -> Query {
        let size = self.directions.len();
        let mut whitening = Array2::zeros((size, size));
        for (mut row, direction) in whitening.rows_mut().into_iter().zip(&self.directions) {
            let room = STRETCH_MAX / direction.vector.dot(&direction.vector).sqrt();
            let stretch = (self.units / direction.curvature).sqrt().min(room);
            row.scaled_add(stretch, &direction.vector);
        }
        let share = MOVEMENT_MAX / self.movement().max(MOVEMENT_MAX);
        let mut query = Query {
            gradient_max: self.residual_variance().sqrt(),
            hessian_max: 1.0,
            coefficients: self.moved_by(|direction| share * self.damped_step(direction)),
            whitening: matrix::triangular(whitening),
            has_noise: self.query.has_noise,
        };
        if query.has_noise {
            // The mean trace of a row is now `size`. The more rows there are against the noise,
            // the further beyond that the bound can be, and the fewer rows lose weight.
            let least = 2.0 * size as f64;
            let affordable = self.units / (10.0 * study_noise * least.sqrt());
            query.hessian_max = (least * affordable).sqrt().clamp(least, 100.0 * least);
            query.gradient_max = query.hessian_max.sqrt();
            if !self.design.is_linear() {
                // A row's Hessian has the factor p(1 − p), which a surprising outcome has not.
                query.gradient_max /= (2.0 * self.residual_variance()).sqrt();
            }
        }
        query
    }

    fn degrees_of_freedom(&self) -> f64 {
        self.units - self.sum_of(|direction| f64::from(!direction.is_flat))
    }

    /// The variance of the step along each direction: from the sample, and from the noise.
    fn variances(&self) -> Vec<f64> {
        let sums = &self.sums;
        let dispersion = if self.design.is_linear() {
            let left = (sums.squared_residuals - self.decrement()).max(self.resolution())
                + sums.scalar_noise;
            (left / self.degrees_of_freedom().max(1.0)).max(VARIANCE_MIN)
        } else {
            1.0
        };
        let step_squared = self.sum_of(|direction| direction.step().powi(2));
        let noise = sums.gradient_noise.powi(2) + sums.hessian_noise.powi(2) * step_squared;
        let curvatures = self.directions.iter().map(|direction| direction.curvature);
        curvatures
            .map(|curvature| (dispersion + NOISE_MARGIN * noise / curvature) / curvature)
            .collect()
    }

    /// The part of a coefficient's variance that comes from some of the directions.
    fn variance(&self, term: &Term, counts: impl Fn(&Direction) -> bool) -> f64 {
        let all = self.directions.iter().zip(self.variances());
        all.filter(|(direction, _)| counts(direction))
            .map(|(direction, own)| term.weights.dot(&direction.vector).powi(2) * own)
            .sum()
    }

    fn is_resolved(&self, term: &Term) -> bool {
        self.variance(term, |direction| direction.is_flat)
            <= FLAT_SHARE_MAX * self.variance(term, |_| true)
    }

    /// The slopes that the fit has in effect left out. A flat category has next to no rows. But a
    /// number may vary within a sliver of its bounds, and its effect then goes to any other column.
    pub fn lost_slopes(&self) -> Vec<String> {
        let terms = self.design.terms().into_iter();
        let lost = terms.filter(|term| term.is_slope && !self.is_resolved(term));
        lost.map(|term| term.name).collect()
    }

    /// `None` if the sums do not determine this coefficient.
    fn standard_error(&self, term: &Term) -> Option<f64> {
        let variance = self.variance(term, |_| true);
        let step = self.sum_of(|direction| term.weights.dot(&direction.vector) * direction.step());
        // If a column separates the outcomes, its coefficient grows by as much in every step.
        let size = term.weights.dot(&self.query.coefficients).abs()
            + term.weights.dot(&term.weights).sqrt();
        let is_settled =
            self.query.has_noise || self.design.is_linear() || step.abs() <= SETTLED_CHANGE * size;
        let is_determined = self.is_resolved(term) && self.degrees_of_freedom() >= 2.0;
        // Newton's method leaves an error of about half the square of its last step.
        let remainder = step * self.movement() / 2.0;
        (is_settled && is_determined).then(|| variance.sqrt().hypot(remainder))
    }

    /// Whether the step is so short that another would change little.
    pub fn is_settled(&self) -> bool {
        self.movement()
            <= if self.query.has_noise {
                SETTLED_MOVEMENT
            } else {
                SETTLED_CHANGE
            }
    }

    /// The coefficients, their standard errors, any odds ratios, and the size of the sample.
    pub fn figures(&self) -> Vec<Figure> {
        let is_linear = self.design.is_linear();
        let quantile = if is_linear {
            student_95(self.degrees_of_freedom())
        } else {
            Z_95
        };
        let is_whole = self.lost_slopes().is_empty();
        let scaled = self.coefficients();
        let mut coefficients = Vec::new();
        let mut errors = Vec::new();
        let mut ratios = Vec::new();
        for term in self.design.terms() {
            let value = term.offset + term.weights.dot(&scaled);
            let error = self
                .standard_error(&term)
                .filter(|_| is_whole)
                .unwrap_or(UNBOUNDED);
            let range = [value, value - quantile * error, value + quantile * error];
            coefficients.push(figure("coefficient", &term.name, range));
            errors.push(figure("standard error", &term.name, [error; 3]));
            if !is_linear && !term.is_intercept {
                ratios.push(figure("odds ratio", &term.name, range.map(f64::exp)));
            }
        }
        let count = crate::report::counted(self.sums.units, Z_95 * self.sums.scalar_noise);
        let sample = figure("count", "complete rows or persons", count);
        [coefficients, errors, ratios, vec![sample]].concat()
    }
}

/// The 97.5th percentile of Student's t, within 1 % from two degrees of freedom on.
/// Abramowitz and Stegun, 26.7.5.
fn student_95(degrees_of_freedom: f64) -> f64 {
    [1.5895, 2.5558, 2.8225, 2.3723, Z_95]
        .iter()
        .fold(0.0, |sum, term| sum / degrees_of_freedom.max(2.0) + term)
}
