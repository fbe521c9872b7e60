//! Transformers that predict the next token: the architectures `llama` and `gpt2`.
//! specs/inference.md §5.

use crate::gguf::Gguf;
use crate::layers::{HEAD_STEP, Linear, Norm, attend};
use crate::{Batch, Error, Matrix, math};
use alloc::{format, vec, vec::Vec};

/// Jobs reserve memory for a full context. Measured: this one takes 94 MB with SmolLM2-135M.
const CONTEXT_MAX: usize = 2048;

pub(crate) struct Decoder<'a> {
    pub shape: Shape,
    embeddings: Matrix<'a>,
    positions: Positions<'a>,
    blocks: Vec<Block<'a>>,
    output_norm: Norm,
    output: Matrix<'a>,
}

pub(crate) struct Shape {
    is_llama: bool,
    pub blocks: usize,
    pub context: usize,
    pub width: usize,
    /// The width within the feed-forward network.
    pub hidden: usize,
    pub head: usize,
    /// The width of keys, and of values. It is less than `width` if heads share them.
    pub key_width: usize,
    epsilon: f32,
}

enum Positions<'a> {
    /// The angle by which each pair in a head turns from one position to the next.
    Rotary(Vec<f32>),
    Learned(Matrix<'a>),
}

struct Block<'a> {
    attention_norm: Norm,
    /// Their outputs, joined, are query, key and value.
    projections: Vec<Linear<'a>>,
    attention_output: Linear<'a>,
    feed_forward_norm: Norm,
    gate: Option<Linear<'a>>,
    up: Linear<'a>,
    down: Linear<'a>,
}

/// What the decoder keeps of the tokens that it has read.
pub(crate) struct Cache {
    /// The number of tokens. Lowering it forgets the last ones.
    pub len: usize,
    /// One for each block and head of keys.
    heads: Vec<History>,
}

struct History {
    keys: Vec<f32>,
    values: Vec<f32>,
}

impl<'a> Decoder<'a> {
    pub fn load(file: &Gguf<'a>, shape: Shape, tokens: usize) -> Result<Self, Error> {
        let embeddings = file.matrix("token_embd.weight", tokens, shape.width)?;
        let blocks = (0..shape.blocks).map(|index| Block::load(file, &shape, index));
        Ok(Self {
            embeddings,
            positions: Positions::load(file, &shape)?,
            blocks: blocks.collect::<Result<_, _>>()?,
            output_norm: shape.norm(file, "output_norm")?,
            output: if file.has_tensor("output.weight") {
                file.matrix("output.weight", tokens, shape.width)?
            } else {
                embeddings
            },
            shape,
        })
    }

    /// An empty cache with room for `tokens`.
    pub fn cache(&self, tokens: usize) -> Cache {
        let Shape {
            blocks,
            head,
            key_width,
            ..
        } = self.shape;
        let heads = (0..blocks * (key_width / head)).map(|_| History {
            keys: Vec::with_capacity(tokens * head),
            values: Vec::with_capacity(tokens * head),
        });
        Cache {
            len: 0,
            heads: heads.collect(),
        }
    }

    /// Reads further tokens, which must exist and fit the context. Returns the scores of all
    /// possible successors for each of them, except for the first `skip`.
    pub fn read(&self, cache: &mut Cache, tokens: &[u32], skip: usize) -> Vec<f32> {
        let shape = &self.shape;
        let mut states = Vec::new();
        let mut turns = Vec::new();
        for (&token, position) in tokens.iter().zip(cache.len..) {
            let mut state = self.embeddings.row(token as usize);
            turns.push(self.positions.encode(position, &mut state));
            states.extend(state);
        }
        for history in &mut cache.heads {
            history.keys.truncate(cache.len * shape.head);
            history.values.truncate(cache.len * shape.head);
        }
        cache.len += tokens.len();
        let histories = cache.heads.chunks_mut(shape.key_width / shape.head);
        for (block, histories) in self.blocks.iter().zip(histories) {
            block.add_attention(shape, histories, &turns, &mut states);
            block.add_feed_forward(shape, &mut states);
        }
        let states = self.output_norm.apply(&states[skip * shape.width..]);
        self.output.multiply(&Batch::new(&states, shape.width))
    }
}

impl Shape {
    pub fn load(file: &Gguf) -> Result<Self, Error> {
        let name = file.text("general.architecture")?;
        let epsilon = match name {
            "llama" => file.float("llama.attention.layer_norm_rms_epsilon")?,
            "gpt2" => file.float("gpt2.attention.layer_norm_epsilon")?,
            _ => {
                return Err(Error::new(format!(
                    "the architecture `{name}` cannot generate text here: use llama or gpt2"
                )));
            }
        };
        let width = file.size(&format!("{name}.embedding_length"))?;
        let heads = file.size_or(&format!("{name}.attention.head_count"), 1)?;
        let key_heads = file.size_or(&format!("{name}.attention.head_count_kv"), heads)?;
        if !width.is_multiple_of(heads * HEAD_STEP) || !heads.is_multiple_of(key_heads) {
            return Err(Error::new("the model's heads do not fit its width"));
        }
        Ok(Self {
            is_llama: name == "llama",
            blocks: file.size(&format!("{name}.block_count"))?,
            context: file
                .size(&format!("{name}.context_length"))?
                .min(CONTEXT_MAX),
            width,
            hidden: file.size(&format!("{name}.feed_forward_length"))?,
            head: width / heads,
            key_width: width / heads * key_heads,
            epsilon,
        })
    }

    fn norm(&self, file: &Gguf, name: &str) -> Result<Norm, Error> {
        let load = if self.is_llama {
            Norm::rms
        } else {
            Norm::layer
        };
        load(file, name, self.width, self.epsilon)
    }
}

impl<'a> Positions<'a> {
    fn load(file: &Gguf<'a>, shape: &Shape) -> Result<Self, Error> {
        if !shape.is_llama {
            let rows = file.size("gpt2.context_length")?;
            return file
                .matrix("position_embd.weight", rows, shape.width)
                .map(Self::Learned);
        }
        // Ignoring these would give wrong answers without any sign.
        if file.has_tensor("rope_freqs.weight")
            || file
                .text("llama.rope.scaling.type")
                .is_ok_and(|kind| kind != "none" && kind != "linear")
            || file.size_or("llama.rope.dimension_count", shape.head)? != shape.head
        {
            return Err(Error::new(
                "only whole rotary positions with linear scaling are supported: see `rope_freqs`, \
                 `rope.scaling.type` and `rope.dimension_count`",
            ));
        }
        let base = math::ln(file.float("llama.rope.freq_base").unwrap_or(10_000.0));
        let pairs = shape.head / 2;
        let angles = (0..pairs).map(|pair| math::exp(-base * pair as f32 / pairs as f32));
        // As in llama.cpp, a factor without a type is linear.
        let is_scaled = file.text("llama.rope.scaling.type") != Ok("none");
        let factor = file
            .float("llama.rope.scaling.factor")
            .or_else(|_| file.float("llama.rope.scale_linear"));
        let factor = factor
            .ok()
            .filter(|&factor| is_scaled && factor > 0.0)
            .unwrap_or(1.0);
        Ok(Self::Rotary(angles.map(|angle| angle / factor).collect()))
    }

    /// Adds a learned position to the state, or returns the cosine and sine for each pair.
    fn encode(&self, position: usize, state: &mut [f32]) -> Vec<[f32; 2]> {
        match self {
            Self::Rotary(steps) => {
                let angles = steps.iter().map(|step| step * position as f32);
                angles
                    .map(|angle| [math::cos(angle), math::sin(angle)])
                    .collect()
            }
            Self::Learned(table) => {
                math::add(state, &table.row(position));
                Vec::new()
            }
        }
    }
}

impl<'a> Block<'a> {
    fn load(file: &Gguf<'a>, shape: &Shape, index: usize) -> Result<Self, Error> {
        let Shape {
            width,
            hidden,
            key_width,
            ..
        } = *shape;
        let linear =
            |name, rows, columns| Linear::load(file, &format!("blk.{index}.{name}"), rows, columns);
        let gate = shape.is_llama.then(|| linear("ffn_gate", hidden, width));
        Ok(Self {
            attention_norm: shape.norm(file, &format!("blk.{index}.attn_norm"))?,
            projections: if shape.is_llama {
                vec![
                    linear("attn_q", width, width)?,
                    linear("attn_k", key_width, width)?,
                    linear("attn_v", key_width, width)?,
                ]
            } else {
                vec![linear("attn_qkv", width + 2 * key_width, width)?]
            },
            attention_output: linear("attn_output", width, width)?,
            feed_forward_norm: shape.norm(file, &format!("blk.{index}.ffn_norm"))?,
            gate: gate.transpose()?,
            up: linear("ffn_up", hidden, width)?,
            down: linear("ffn_down", width, hidden)?,
        })
    }

    fn add_attention(
        &self,
        shape: &Shape,
        histories: &mut [History],
        turns: &[Vec<[f32; 2]>],
        states: &mut [f32],
    ) {
        let Shape {
            width,
            head,
            key_width,
            ..
        } = *shape;
        let normal = self.attention_norm.apply(states);
        let batch = Batch::new(&normal, width);
        let projected: Vec<_> = self
            .projections
            .iter()
            .map(|linear| linear.apply(&batch))
            .collect();
        let mut outputs = vec![0.0; states.len()];
        let mut joined = Vec::new();
        for (token, outputs) in outputs.chunks_exact_mut(width).enumerate() {
            joined.clear();
            for all in &projected {
                let len = all.len() / turns.len();
                joined.extend_from_slice(&all[token * len..][..len]);
            }
            for head in joined[..width + key_width].chunks_exact_mut(head) {
                rotate(head, &turns[token]);
            }
            // A token attends before later ones are in the history, so a batch needs no mask.
            for (history, at) in histories.iter_mut().zip((width..).step_by(head)) {
                history.keys.extend_from_slice(&joined[at..][..head]);
                history
                    .values
                    .extend_from_slice(&joined[at + key_width..][..head]);
            }
            for (index, output) in outputs.chunks_exact_mut(head).enumerate() {
                let History { keys, values } = &histories[index / (width / key_width)];
                attend(&joined[index * head..][..head], keys, values, head, output);
            }
        }
        math::add(
            states,
            &self.attention_output.apply(&Batch::new(&outputs, width)),
        );
    }

    fn add_feed_forward(&self, shape: &Shape, states: &mut [f32]) {
        let normal = self.feed_forward_norm.apply(states);
        let batch = Batch::new(&normal, shape.width);
        let mut hidden = self.up.apply(&batch);
        match &self.gate {
            Some(gate) => {
                for (value, &gate) in hidden.iter_mut().zip(&gate.apply(&batch)) {
                    *value *= math::silu(gate);
                }
            }
            None => hidden
                .iter_mut()
                .for_each(|value| *value = math::gelu(*value)),
        }
        math::add(states, &self.down.apply(&Batch::new(&hidden, shape.hidden)));
    }
}

fn rotate(head: &mut [f32], turns: &[[f32; 2]]) {
    for (pair, [cos, sin]) in head.as_chunks_mut().0.iter_mut().zip(turns) {
        let [x, y] = *pair;
        *pair = [x * cos - y * sin, x * sin + y * cos];
    }
}
