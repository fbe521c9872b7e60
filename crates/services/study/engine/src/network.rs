//! Linear and logistic regression, and the MLP: layers with ReLU in between, and their gradient.

use crate::{
    noise::Csprng,
    table::Table,
    terms::{Column, Kind, Model},
};
use ndarray::{
    Array2, ArrayView1, ArrayView2, ArrayViewMut1, ArrayViewMut2, Axis, linalg::general_mat_mul,
};
use std::ops::Range;

/// The rows in one step of gradient descent.
pub const BATCH: usize = 32;

/// The shape of a model. The caller keeps the weights, in one flat slice.
pub struct Network<'a> {
    columns: &'a [Column],
    model: &'a Model,
    /// The input columns, joined where neighbours are of one kind. Those are scaled at once.
    series: Vec<Range<usize>>,
    pub layers: Vec<Layer>,
}

/// Its place among the weights: a row of `inputs` for each output, and then the biases.
pub struct Layer {
    pub inputs: usize,
    pub outputs: usize,
    pub matrix: Range<usize>,
    pub bias: Range<usize>,
}

impl Layer {
    fn view<'a>(&self, weights: &'a [f32]) -> ArrayView2<'a, f32> {
        ArrayView2::from_shape((self.outputs, self.inputs), &weights[self.matrix.clone()])
            .expect("the range has that shape")
    }
}

impl<'a> Network<'a> {
    pub fn new(columns: &'a [Column], model: &'a Model) -> Self {
        let mut series: Vec<Range<usize>> = Vec::new();
        for at in (0..columns.len()).filter(|&at| at != model.target) {
            match series.last_mut() {
                Some(last) if last.end == at && columns[last.start].kind == columns[at].kind => {
                    last.end += 1
                }
                _ => series.push(at..at + 1),
            }
        }
        let mut network = Self {
            columns,
            model,
            series,
            layers: Vec::new(),
        };
        let last = network.width(&columns[model.target]);
        let mut inputs = columns
            .iter()
            .map(|column| network.width(column))
            .sum::<usize>()
            - last;
        for outputs in model.hidden.iter().copied().chain([last]) {
            let start = network.weights();
            let end = start + inputs * outputs;
            network.layers.push(Layer {
                inputs,
                outputs,
                matrix: start..end,
                bias: end..end + outputs,
            });
            inputs = outputs;
        }
        network
    }

    fn width(&self, column: &Column) -> usize {
        match &column.kind {
            Kind::Number { .. } => 1,
            Kind::Category(all) => all.len(),
            Kind::Text => self
                .model
                .embedding
                .as_ref()
                .map_or(0, |embedding| embedding.dimensions),
        }
    }

    /// The number of weights and biases.
    pub fn weights(&self) -> usize {
        self.layers.last().map_or(0, |layer| layer.bias.end)
    }

    pub fn classifies(&self) -> bool {
        matches!(self.columns[self.model.target].kind, Kind::Category(_))
    }

    /// The greatest norm of a regression's gradient for one row, while it predicts within the bounds.
    pub fn gradient_bound(&self) -> Option<f64> {
        let squared_error = if self.classifies() { 2.0 } else { 1.0 };
        self.model
            .is_regression()
            .then(|| (squared_error * self.columns.len() as f64).sqrt())
    }

    /// The first weights, after He et al. 2015. A regression begins with zeros.
    pub fn initial(&self, rng: &mut Csprng) -> Vec<f32> {
        const FINE: u64 = 1 << 16;
        let mut weights = vec![0.0; self.weights()];
        for layer in self.layers.iter().filter(|_| self.layers.len() > 1) {
            let scale = (2.0 / layer.inputs as f32).sqrt() / FINE as f32;
            weights[layer.matrix.clone()].fill_with(|| rng.gaussian(FINE) as f32 * scale);
        }
        weights
    }

    /// Numbers from 0 to 1, of which an empty one is 0.5; a 1 for the category; then the embeddings.
    fn inputs(&self, table: &Table, rows: &[usize]) -> Array2<f32> {
        let mut inputs = Vec::with_capacity(rows.len() * self.layers[0].inputs);
        for &row in rows {
            for series in &self.series {
                let cells = table.row(row)[series.clone()].iter();
                match &self.columns[series.start].kind {
                    Kind::Number { min, max } => {
                        let scale = (max - min).recip();
                        let shares =
                            cells.map(|cell| ((cell - min) * scale).clamp(0.0, 1.0) as f32);
                        inputs.extend(shares.map(|share| if share.is_nan() { 0.5 } else { share }));
                    }
                    Kind::Category(all) => {
                        for &cell in cells {
                            inputs.extend(
                                (0..all.len()).map(|category| f32::from(category as f64 == cell)),
                            );
                        }
                    }
                    Kind::Text => {}
                }
            }
            inputs.extend(table.of_row(&table.vectors, row));
        }
        Array2::from_shape_vec((rows.len(), self.layers[0].inputs), inputs)
            .expect("all texts are embedded")
    }

    /// The input of each layer, and the output of the last.
    fn forward(
        &self,
        weights: &[f32],
        table: &Table,
        rows: &[usize],
    ) -> (Vec<Array2<f32>>, Array2<f32>) {
        let mut inputs = Vec::new();
        let mut signal = self.inputs(table, rows);
        for layer in &self.layers {
            if !inputs.is_empty() {
                signal.mapv_inplace(|value| value.max(0.0));
            }
            let product = match rows {
                // A product of matrices would first copy all weights.
                [_] => layer.view(weights).dot(&signal.row(0)).insert_axis(Axis(0)),
                _ => signal.dot(&layer.view(weights).t()),
            };
            inputs.push(std::mem::replace(
                &mut signal,
                product + ArrayView1::from(&weights[layer.bias.clone()]),
            ));
        }
        (inputs, signal)
    }

    /// Adds `rate` times the way down from the loss of each row to `step`. The loss is the cross
    /// entropy, or half the squared error. A row without a target has none.
    pub fn descend(
        &self,
        weights: &[f32],
        table: &Table,
        rows: &[usize],
        rate: f32,
        step: &mut [f32],
    ) {
        let (inputs, mut error) = self.forward(weights, table, rows);
        for (mut output, &row) in error.rows_mut().into_iter().zip(rows) {
            let target = table.row(row)[self.model.target];
            if target.is_nan() {
                output.fill(0.0);
            } else if self.classifies() {
                let top = output.fold(f32::MIN, |top, &logit| top.max(logit));
                // Smaller chances would become subnormal numbers, which are slow.
                output.mapv_inplace(|logit| (logit - top).max(-30.0).exp());
                output /= output.sum();
                output[target as usize] -= 1.0;
            } else {
                output[0] -= self.columns[self.model.target].kind.scaled(target) as f32;
            }
        }
        for (layer, input) in self.layers.iter().zip(&inputs).rev() {
            let mut matrix = ArrayViewMut2::from_shape(
                (layer.outputs, layer.inputs),
                &mut step[layer.matrix.clone()],
            )
            .expect("the range has that shape");
            general_mat_mul(-rate, &error.t(), input, 1.0, &mut matrix);
            ArrayViewMut1::from(&mut step[layer.bias.clone()])
                .scaled_add(-rate, &error.sum_axis(Axis(0)));
            if layer.matrix.start > 0 {
                error =
                    error.dot(&layer.view(weights)) * input.mapv(|value| f32::from(value > 0.0));
            }
        }
    }

    /// The score of always predicting the most frequent category, or the median.
    pub fn baseline(&self, table: &Table) -> Option<f64> {
        let targets = (0..table.rows()).map(|row| table.row(row)[self.model.target]);
        let mut targets = Vec::from_iter(targets.filter(|target| !target.is_nan()));
        targets.sort_by(f64::total_cmp);
        let sum = if self.classifies() {
            targets.chunk_by(f64::eq).map(<[f64]>::len).max()? as f64
        } else {
            let median = targets.get(targets.len() / 2)?;
            targets.iter().map(|target| (target - median).abs()).sum()
        };
        Some(sum / targets.len() as f64)
    }

    /// The accuracy, or the mean error in the target's own unit.
    pub fn score(&self, weights: &[f32], table: &Table) -> Option<f64> {
        let target = |row: usize| table.row(row)[self.model.target];
        let rows = Vec::from_iter((0..table.rows()).filter(|&row| !target(row).is_nan()));
        let mut sum = 0.0;
        for batch in rows.chunks(4 * BATCH) {
            for (output, &row) in self
                .forward(weights, table, batch)
                .1
                .rows()
                .into_iter()
                .zip(batch)
            {
                sum += if self.classifies() {
                    f64::from(
                        (0..output.len()).max_by(|&a, &b| output[a].total_cmp(&output[b]))
                            == Some(target(row) as usize),
                    )
                } else {
                    (self.columns[self.model.target]
                        .kind
                        .unscaled(output[0].into())
                        - target(row))
                    .abs()
                };
            }
        }
        Some(sum / rows.len() as f64).filter(|score| score.is_finite())
    }
}

/// Little-endian, as in `/in/model` and in safetensors.
pub fn to_bytes(weights: &[f32]) -> Vec<u8> {
    weights
        .iter()
        .map(|weight| weight.to_le_bytes())
        .collect::<Vec<_>>()
        .into_flattened()
}

pub fn from_bytes(bytes: &[u8]) -> Vec<f32> {
    bytes
        .as_chunks()
        .0
        .iter()
        .map(|&chunk| f32::from_le_bytes(chunk))
        .collect()
}
