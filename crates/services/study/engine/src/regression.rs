//! Linear, logistic and multinomial regression by Newton's method. specs/protocol/regression.md.
//!
//! The researcher sends a [`Query`], and each row adds its gradient and its Hessian at that point.
//! [`Fit`] turns their totals into coefficients, and into the next query.

mod estimate;
mod fit;
mod matrix;
mod query;

pub use fit::Fit;
pub use query::Query;

use crate::terms::{Column, Kind};
use ndarray::Array1;

/// A row's work grows with their square.
pub const COEFFICIENTS_MAX: usize = 200;

/// The design matrix of a regression, as the columns of its terms define it.
///
/// Each *equation* has an intercept, and a coefficient for each input. A linear regression has one
/// equation. A logistic one has one for each category of its target but the first.
pub struct Design<'a> {
    columns: &'a [Column],
    target: usize,
    inputs: Vec<Input>,
}

/// A column of numbers, or one category other than the first of its column.
struct Input {
    column: usize,
    category: Option<usize>,
    /// An input is twice the distance of its value, which is from 0 to 1, from this.
    centre: f64,
}

/// A coefficient in the units of its column: `offset + weights · scaled coefficients`.
struct Term {
    name: String,
    weights: Array1<f64>,
    offset: f64,
    is_intercept: bool,
    /// Whether it belongs to a column of numbers.
    is_slope: bool,
}

impl<'a> Design<'a> {
    pub fn new(columns: &'a [Column], target: usize) -> Self {
        let mut inputs = Vec::new();
        for column in (0..columns.len()).filter(|&column| column != target) {
            match &columns[column].kind {
                Kind::Category(all) => inputs.extend((1..all.len()).map(|category| Input {
                    column,
                    category: Some(category),
                    centre: 1.0 / all.len() as f64,
                })),
                _ => inputs.push(Input {
                    column,
                    category: None,
                    centre: 0.5,
                }),
            }
        }
        Self {
            columns,
            target,
            inputs,
        }
    }

    /// The categories of the target. `None` for a linear regression.
    fn outcomes(&self) -> Option<&[String]> {
        match &self.columns[self.target].kind {
            Kind::Category(all) => Some(all),
            _ => None,
        }
    }

    fn is_linear(&self) -> bool {
        self.outcomes().is_none()
    }

    /// The coefficients of one equation.
    fn width(&self) -> usize {
        1 + self.inputs.len()
    }

    fn equations(&self) -> usize {
        self.outcomes().map_or(1, |all| all.len().saturating_sub(1))
    }

    pub fn coefficients(&self) -> usize {
        self.equations().saturating_mul(self.width())
    }

    /// The numbers in a query, and in the vector of a row: two, a vector, and a triangle.
    pub fn vector_len(&self) -> usize {
        let size = self.coefficients();
        2 + size + size * (size + 1) / 2
    }

    /// A bound for the squared norm of any row of the design matrix.
    fn norm_squared_max(&self) -> f64 {
        let columns = self.inputs.chunk_by(|a, b| a.column == b.column);
        let bounds = columns.map(|inputs| if inputs.len() == 1 { 1.0 } else { 4.0 });
        1.0 + bounds.sum::<f64>()
    }

    /// The row of the design matrix for these cells, of which none is empty.
    fn row(&self, cells: &[f64]) -> Vec<f64> {
        let inputs = self.inputs.iter().map(|input| {
            let cell = cells[input.column];
            let value = match input.category {
                Some(category) => f64::from(cell as usize == category),
                None => self.columns[input.column].kind.scaled(cell),
            };
            2.0 * (value - input.centre)
        });
        std::iter::once(1.0).chain(inputs).collect()
    }

    fn terms(&self) -> Vec<Term> {
        let target = &self.columns[self.target].kind;
        let mut terms = Vec::new();
        for equation in 0..self.equations() {
            let prefix = match self.outcomes() {
                Some(all) if all.len() > 2 => format!("{}: ", all[equation + 1]),
                _ => String::new(),
            };
            let first = terms.len();
            let term = |name: &str, at: usize, weight: f64| {
                let mut weights = Array1::zeros(self.coefficients());
                weights[at] = weight * target.span();
                Term {
                    name: format!("{prefix}{name}"),
                    weights,
                    offset: if at == first {
                        target.unscaled(0.0)
                    } else {
                        0.0
                    },
                    is_intercept: at == first,
                    is_slope: at > first && self.inputs[at - first - 1].category.is_none(),
                }
            };
            terms.push(term("intercept", first, 1.0));
            for (at, input) in (first + 1..).zip(&self.inputs) {
                let Column { name, kind, .. } = &self.columns[input.column];
                let name = match (kind, input.category) {
                    (Kind::Category(all), Some(category)) => format!("{name} = {}", all[category]),
                    _ => name.clone(),
                };
                terms.push(term(&name, at, 2.0 / kind.span()));
                let zero = -kind.unscaled(0.0) / kind.span();
                terms[first].weights[at] = 2.0 * (zero - input.centre) * target.span();
            }
        }
        terms
    }

    /// The same model as a [`crate::network::Network`], in which first categories have zeros.
    fn network_weights(&self, coefficients: &[f64]) -> Vec<f32> {
        let zeros = vec![0.0; self.width()];
        let first_outcome = self.outcomes().map(|_| zeros.as_slice());
        let mut matrix = Vec::new();
        let mut biases = Vec::new();
        for equation in first_outcome
            .into_iter()
            .chain(coefficients.chunks(self.width()))
        {
            let mut bias = equation[0];
            for (input, coefficient) in self.inputs.iter().zip(&equation[1..]) {
                matrix.extend((input.category == Some(1)).then_some(0.0));
                matrix.push(2.0 * coefficient);
                bias -= 2.0 * coefficient * input.centre;
            }
            biases.push(bias);
        }
        matrix
            .into_iter()
            .chain(biases)
            .map(|weight| crate::sum::finite(weight) as f32)
            .collect()
    }
}
