//! A real BERT in `f32`: sentence-transformers/all-MiniLM-L6-v2, read from its safetensors file.

use crate::{add_scaled, dot};

const LAYERS: usize = 6;
const FEATURES: usize = 384;
const HEAD_FEATURES: usize = 32;
/// "This is an example sentence".
const TOKENS: [usize; 7] = [101, 2023, 2003, 2019, 2742, 6251, 102];
/// How its embedding begins in other implementations.
const EXPECTED: [f32; 3] = [0.067_657, 0.063_496, 0.048_713];

/// The features of each token.
type Rows = Vec<Vec<f32>>;

/// Embeds a text of 7 tokens, which it checks, and one of 35.
///
/// # Safety
///
/// The model's file must lie at `file`, which is a multiple of 4.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bert(file: *const u8, len: usize) -> f32 {
    // SAFETY: the caller promises it.
    let model = Model::new(unsafe { std::slice::from_raw_parts(file, len) });
    for (found, expected) in model.embed(&TOKENS).iter().zip(EXPECTED) {
        assert!((found - expected).abs() < 1e-5);
    }
    model.embed(&TOKENS.repeat(5)).iter().sum()
}

struct Model<'a> {
    header: &'a str,
    numbers: &'a [f32],
}

impl<'a> Model<'a> {
    fn new(file: &'a [u8]) -> Self {
        let (len, rest) = file.split_first_chunk().expect("a header");
        let (header, data) = rest.split_at(u64::from_le_bytes(*len) as usize);
        Self {
            header: str::from_utf8(header).expect("JSON"),
            // SAFETY: any four bytes are a float.
            numbers: unsafe { data.align_to().1 },
        }
    }

    fn tensor(&self, name: &str) -> &[f32] {
        let (_, entry) = self.header.split_once(name).expect("a tensor");
        let (_, offsets) = entry.split_once("offsets\":[").expect("its place");
        let offsets = offsets.split([',', ']']).take(2);
        let offsets: Vec<usize> = offsets.flat_map(str::parse).collect();
        &self.numbers[offsets[0] / 4..offsets[1] / 4]
    }

    fn embed(&self, tokens: &[usize]) -> Vec<f32> {
        let mut rows = vec![vec![0.0; FEATURES]; tokens.len()];
        for (at, (row, &token)) in rows.iter_mut().zip(tokens).enumerate() {
            for (table, index) in [("word", token), ("position", at), ("token_type", 0)] {
                let table = self.tensor(&format!("{table}_embeddings.weight"));
                add_scaled(row, 1.0, &table[index * FEATURES..]);
            }
        }
        self.normalise("embeddings", &mut rows);
        for layer in 0..LAYERS {
            let attended = self.attend(&format!("{layer}.attention.self"), &rows);
            self.add_output(&format!("{layer}.attention.output"), &attended, &mut rows);
            let mut hidden = self.linear(&format!("{layer}.intermediate.dense"), &rows);
            hidden.iter_mut().flatten().for_each(|x| *x = gelu(*x));
            self.add_output(&format!("{layer}.output"), &hidden, &mut rows);
        }
        let mut sum = vec![0.0; FEATURES];
        rows.iter().for_each(|row| add_scaled(&mut sum, 1.0, row));
        let length = dot(&sum, &sum).sqrt();
        sum.iter().map(|x| x / length).collect()
    }

    fn attend(&self, name: &str, rows: &Rows) -> Rows {
        let [queries, keys, values] =
            ["query", "key", "value"].map(|part| self.linear(&format!("{name}.{part}"), rows));
        let scale = (HEAD_FEATURES as f32).sqrt();
        let mut attended = vec![vec![0.0; FEATURES]; rows.len()];
        for (query, row) in queries.iter().zip(&mut attended) {
            for head in (0..FEATURES).step_by(HEAD_FEATURES) {
                let query = &query[head..][..HEAD_FEATURES];
                let scores = keys.iter().map(|key| dot(query, &key[head..]) / scale);
                let mut scores: Vec<f32> = scores.collect();
                let highest = scores.iter().copied().fold(f32::MIN, f32::max);
                scores.iter_mut().for_each(|x| *x = (*x - highest).exp());
                let total: f32 = scores.iter().sum();
                for (score, value) in scores.iter().zip(&values) {
                    let value = &value[head..][..HEAD_FEATURES];
                    add_scaled(&mut row[head..], score / total, value);
                }
            }
        }
        attended
    }

    fn add_output(&self, name: &str, inputs: &Rows, rows: &mut Rows) {
        let outputs = self.linear(&format!("{name}.dense"), inputs);
        for (row, output) in rows.iter_mut().zip(outputs) {
            add_scaled(row, 1.0, &output);
        }
        self.normalise(name, rows);
    }

    fn linear(&self, name: &str, inputs: &Rows) -> Rows {
        let weights = self.tensor(&format!("{name}.weight"));
        let mut outputs = vec![self.tensor(&format!("{name}.bias")).to_vec(); inputs.len()];
        for (feature, weights) in weights.chunks(inputs[0].len()).enumerate() {
            for (output, input) in outputs.iter_mut().zip(inputs) {
                output[feature] += dot(weights, input);
            }
        }
        outputs
    }

    fn normalise(&self, name: &str, rows: &mut Rows) {
        let weights = self.tensor(&format!("{name}.LayerNorm.weight"));
        let biases = self.tensor(&format!("{name}.LayerNorm.bias"));
        for row in rows {
            let mean = row.iter().sum::<f32>() / FEATURES as f32;
            row.iter_mut().for_each(|x| *x -= mean);
            let deviation = (dot(row, row) / FEATURES as f32 + 1e-12).sqrt();
            for ((x, weight), bias) in row.iter_mut().zip(weights).zip(biases) {
                *x = *x / deviation * weight + bias;
            }
        }
    }
}

/// The error function is that of Abramowitz and Stegun, 7.1.26.
fn gelu(x: f32) -> f32 {
    let z = x.abs() / std::f32::consts::SQRT_2;
    let t = 1.0 / (1.0 + 0.3275911 * z);
    let factors = [1.0614054, -1.453152, 1.4214137, -0.28449674, 0.2548296];
    let series = factors.iter().fold(0.0, |sum, factor| (sum + factor) * t);
    0.5 * x * (1.0 + (1.0 - series * (-z * z).exp()).copysign(x))
}
