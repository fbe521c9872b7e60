//! Rotary positions (Su et al., 2021): pairs of values in a head turn with the token's position.

use super::{Family, Shape};
use crate::gguf::Gguf;
use crate::{Error, math};

/// The default turns nothing.
#[derive(Default)]
pub(super) struct Rotary {
    /// The angle by which each pair turns from one position to the next.
    steps: Vec<f32>,
    /// Otherwise a pair has one value in each half of the head.
    pairs_neighbours: bool,
}

/// For each token of a batch, the cosines and the sines of all pairs.
pub(super) struct Turns<'a>(&'a Rotary, Vec<[Vec<f32>; 2]>);

impl Rotary {
    /// The second is for blocks with a window.
    pub fn load(file: &Gguf, shape: &Shape) -> Result<[Self; 2], Error> {
        if shape.family == Family::Gpt2 {
            return Ok(Default::default());
        }
        let name = file.text("general.architecture")?;
        let float = |key| file.float(&format!("{name}.rope.{key}")).ok();
        let head = shape.attention.head;
        // As in llama.cpp, a factor without a type is linear.
        let scaling = file
            .text(&format!("{name}.rope.scaling.type"))
            .unwrap_or("linear");
        // Ignoring these would give wrong answers without any sign.
        if !matches!(scaling, "none" | "linear")
            || file.size_or(&format!("{name}.rope.dimension_count"), head)? != head
        {
            return Err(Error::new(
                "only whole rotary positions with linear scaling are supported: see \
                 `rope.scaling.type` and `rope.dimension_count`",
            ));
        }
        let with_base = |key, factor: f32| {
            let base = math::ln(float(key).unwrap_or(10_000.0));
            let steps = (0..head)
                .step_by(2)
                .map(|at| math::exp(-base * at as f32 / head as f32) / factor);
            Self {
                steps: steps.collect(),
                pairs_neighbours: shape.family == Family::Llama,
            }
        };
        let factor = float("scaling.factor").or(float("scale_linear"));
        let factor = factor.filter(|&factor| scaling != "none" && factor > 0.0);
        let mut all = with_base("freq_base", factor.unwrap_or(1.0));
        if file.has_tensor("rope_freqs.weight") {
            math::combine(
                &mut all.steps,
                &file.vector("rope_freqs.weight", head / 2)?,
                |step, factor| step / factor,
            );
        }
        let window = (shape.family == Family::Gemma3).then(|| with_base("freq_base_swa", 1.0));
        Ok([all, window.unwrap_or_default()])
    }

    pub fn turns(&self, positions: &[usize]) -> Turns<'_> {
        let tokens = positions.iter().map(|&position| {
            [math::cos, math::sin].map(|function| {
                Vec::from_iter(
                    self.steps
                        .iter()
                        .map(|step| function(step * position as f32)),
                )
            })
        });
        Turns(self, tokens.collect())
    }
}

impl Turns<'_> {
    /// Turns all heads of all tokens.
    pub fn apply(&self, heads: &mut [f32]) {
        let Self(rotary, tokens) = self;
        let pairs = rotary.steps.len();
        if pairs == 0 {
            return;
        }
        for (heads, [cos, sin]) in heads
            .chunks_exact_mut(heads.len() / tokens.len())
            .zip(tokens)
        {
            for head in heads.chunks_exact_mut(2 * pairs) {
                if rotary.pairs_neighbours {
                    turn(
                        head.as_chunks_mut().0.iter_mut().map(|[x, y]| (x, y)),
                        cos,
                        sin,
                    );
                } else {
                    let (first, second) = head.split_at_mut(pairs);
                    turn(first.iter_mut().zip(second), cos, sin);
                }
            }
        }
    }
}

fn turn<'a>(pairs: impl Iterator<Item = (&'a mut f32, &'a mut f32)>, cos: &[f32], sin: &[f32]) {
    for ((x, y), (cos, sin)) in pairs.zip(cos.iter().zip(sin)) {
        [*x, *y] = [*x * cos - *y * sin, *x * sin + *y * cos];
    }
}
