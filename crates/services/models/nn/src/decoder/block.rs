//! One block of a decoder: attention, and then a feed-forward network.

use super::rotary::Turns;
use super::{Family, Shape};
use crate::gguf::Gguf;
use crate::layers::{Linear, Norm};
use crate::{Error, kernels, math};
use pocketmesh_kernels::{Activation, Attention};

/// The keys and the values of the tokens so far.
pub(super) type History = [Vec<f32>; 2];

/// Neighbouring tokens of a pass that continue the same text.
pub(super) struct Span<'a> {
    pub history: &'a mut History,
    pub tokens: usize,
}

pub(super) struct Block<'a> {
    attention_norm: Norm,
    /// Query, key and value.
    projections: [Linear<'a>; 3],
    /// For each head of a query, and of a key.
    head_norms: [Option<Norm>; 2],
    /// How many tokens it sees, unless it sees all.
    window: Option<usize>,
    attention_output: Linear<'a>,
    feed_forward_norm: Norm,
    gate: Option<Linear<'a>>,
    up: Linear<'a>,
    down: Linear<'a>,
    /// For the output of each half.
    output_norms: [Option<Norm>; 2],
}

impl<'a> Block<'a> {
    pub fn load(file: &Gguf<'a>, shape: &Shape, index: usize) -> Result<Self, Error> {
        let Shape {
            family,
            width,
            hidden,
            ..
        } = *shape;
        let [queries, keys] = [shape.query_width(), shape.key_width()];
        let linear =
            |name, rows, columns| Linear::load(file, &format!("blk.{index}.{name}"), rows, columns);
        let norm = |name, width| shape.norm(file, &format!("blk.{index}.{name}"), width);
        let is_gemma = family == Family::Gemma3;
        let head_norm = |name| {
            (is_gemma || family == Family::Qwen3)
                .then(|| norm(name, shape.attention.head))
                .transpose()
        };
        let output_norm = |name| is_gemma.then(|| norm(name, width)).transpose();
        let window = file.size_or("gemma3.attention.sliding_window", 0)?;
        let period = file.size_or("gemma3.attention.sliding_window_pattern", 6)?;
        let has_window = is_gemma && window > 0 && !(index + 1).is_multiple_of(period);
        Ok(Self {
            attention_norm: norm("attn_norm", width)?,
            projections: if family == Family::Gpt2 {
                let all = linear("attn_qkv", queries + 2 * keys, width)?;
                [(0, queries), (queries, keys), (queries + keys, keys)]
                    .map(|(at, len)| all.part(at..at + len))
            } else {
                [
                    linear("attn_q", queries, width)?,
                    linear("attn_k", keys, width)?,
                    linear("attn_v", keys, width)?,
                ]
            },
            head_norms: [head_norm("attn_q_norm")?, head_norm("attn_k_norm")?],
            window: has_window.then_some(window.min(shape.context)),
            attention_output: linear("attn_output", width, queries)?,
            feed_forward_norm: norm("ffn_norm", width)?,
            gate: (family != Family::Gpt2)
                .then(|| linear("ffn_gate", hidden, width))
                .transpose()?,
            up: linear("ffn_up", hidden, width)?,
            down: linear("ffn_down", width, hidden)?,
            output_norms: [
                output_norm("post_attention_norm")?,
                output_norm("post_ffw_norm")?,
            ],
        })
    }

    /// Adds all tokens to their histories, and changes the states of all but the first `skip`.
    pub fn apply<'h>(
        &self,
        shape: &Shape,
        spans: impl Iterator<Item = Span<'h>>,
        turns: &[Turns; 2],
        states: &mut [f32],
        skip: usize,
    ) {
        let normal = self.attention_norm.of(states);
        let [mut queries, mut keys, values] = self
            .projections
            .each_ref()
            .map(|linear| linear.apply(&normal));
        for (heads, norm) in [&mut queries, &mut keys].into_iter().zip(&self.head_norms) {
            norm.iter().for_each(|norm| norm.apply(heads));
            turns[usize::from(self.window.is_some())].apply(heads);
        }
        let [query_width, key_width] = [shape.query_width(), shape.key_width()];
        let mut mixed = Vec::with_capacity(queries.len());
        let mut start = 0;
        for Span { history, tokens } in spans {
            let end = start + tokens;
            for (floats, new) in history.iter_mut().zip([&keys, &values]) {
                floats.extend(&new[start * key_width..end * key_width]);
            }
            if end > skip {
                let queries = &queries[start.max(skip) * query_width..end * query_width];
                self.attend(shape, queries, history, &mut mixed);
            }
            start = end;
        }
        let states = &mut states[skip * shape.width..];
        if !states.is_empty() {
            self.add(0, states, self.attention_output.apply(&mixed));
            self.add(1, states, self.feed_forward(shape, states));
        }
    }

    fn add(&self, half: usize, states: &mut [f32], mut outputs: Vec<f32>) {
        if let Some(norm) = &self.output_norms[half] {
            norm.apply(&mut outputs);
        }
        math::add(states, &outputs);
    }

    fn attend(
        &self,
        shape: &Shape,
        queries: &[f32],
        [keys, values]: &History,
        mixed: &mut Vec<f32>,
    ) {
        let attention = Attention {
            queries: queries.len() / shape.query_width(),
            keys: keys.len() / shape.key_width(),
            window: self.window.unwrap_or(shape.context),
            ..shape.attention
        };
        kernels::attention(attention, [queries, keys, values, &[]], mixed);
    }

    fn feed_forward(&self, shape: &Shape, states: &[f32]) -> Vec<f32> {
        let normal = self.feed_forward_norm.of(states);
        let activation = match shape.family {
            Family::Gpt2 | Family::Gemma3 => Activation::Gelu,
            Family::Llama | Family::Qwen2 | Family::Qwen3 => Activation::Silu,
        };
        let mut hidden = self
            .gate
            .as_ref()
            .unwrap_or(&self.up)
            .activate(&normal, activation);
        if self.gate.is_some() {
            math::combine(&mut hidden, &self.up.apply(&normal), |gate, value| {
                gate * value
            });
        }
        self.down.apply(&hidden)
    }
}
