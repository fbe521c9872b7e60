//! Transformers that predict the next token. specs/protocol/inference.md §5.

mod block;
mod rotary;

use crate::gguf::Gguf;
use crate::layers::{Norm, heads};
use crate::{Error, Matrix, math};
use block::{Block, History, Span};
use pocketmesh_kernels::{Activation, Attention};
use rotary::Rotary;

/// Beyond this, one prompt would take a processor hours.
const CONTEXT_MAX: usize = 1 << 15;

pub(crate) struct Decoder<'a> {
    pub shape: Shape,
    embeddings: Matrix<'a>,
    learned_positions: Option<Matrix<'a>>,
    /// For the blocks that see all earlier tokens, and for those with a window.
    rotary: [Rotary; 2],
    blocks: Vec<Block<'a>>,
    output_norm: Norm,
    output: Matrix<'a>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Family {
    Gpt2,
    Llama,
    Qwen2,
    Qwen3,
    Gemma3,
}

pub(crate) struct Shape {
    family: Family,
    pub blocks: usize,
    pub context: usize,
    pub width: usize,
    /// The width within the feed-forward network.
    pub hidden: usize,
    attention: Attention,
    epsilon: f32,
}

/// What the decoder keeps of the tokens that it has read.
pub(crate) struct Cache {
    /// Truncating them forgets the last ones.
    pub tokens: Vec<u32>,
    /// The tokens for which it has memory.
    pub room: usize,
    blocks: Vec<History>,
}

/// Further tokens for a cache. They must exist, and fit the context.
pub(crate) struct Reading<'a> {
    pub cache: &'a mut Cache,
    pub tokens: &'a [u32],
}

impl<'a> Decoder<'a> {
    pub fn load(file: &Gguf<'a>, shape: Shape, tokens: usize) -> Result<Self, Error> {
        let embeddings = file.matrix("token_embd.weight", tokens, shape.width)?;
        let blocks = (0..shape.blocks).map(|index| Block::load(file, &shape, index));
        let positions = || {
            file.matrix(
                "position_embd.weight",
                file.size("gpt2.context_length")?,
                shape.width,
            )
        };
        Ok(Self {
            embeddings,
            learned_positions: (shape.family == Family::Gpt2).then(positions).transpose()?,
            rotary: Rotary::load(file, &shape)?,
            blocks: blocks.collect::<Result<_, _>>()?,
            output_norm: shape.norm(file, "output_norm", shape.width)?,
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
        let floats = tokens * self.shape.key_width();
        let blocks = self
            .blocks
            .iter()
            .map(|_| [floats; 2].map(Vec::with_capacity));
        Cache {
            tokens: Vec::new(),
            room: tokens,
            blocks: blocks.collect(),
        }
    }

    /// Does all readings in one pass over the weights. Returns the scores of all possible
    /// successors for each token, except for the first `skip` of the first reading.
    pub fn read(&self, readings: &mut [Reading], skip: usize) -> Vec<f32> {
        let shape = &self.shape;
        let mut states = Vec::new();
        let mut positions = Vec::new();
        for Reading { cache, tokens } in &mut *readings {
            let start = cache.tokens.len();
            for floats in cache.blocks.as_flattened_mut() {
                floats.truncate(start * shape.key_width());
            }
            cache.tokens.extend(*tokens);
            for (&token, position) in tokens.iter().zip(start..) {
                states.extend(self.embed(token, position));
                positions.push(position);
            }
        }
        let turns = self
            .rotary
            .each_ref()
            .map(|rotary| rotary.turns(&positions));
        for (index, block) in self.blocks.iter().enumerate() {
            let spans = readings.iter_mut().map(|reading| Span {
                history: &mut reading.cache.blocks[index],
                tokens: reading.tokens.len(),
            });
            // Later tokens need only the keys and values of the last block.
            let skip = if index + 1 == shape.blocks { skip } else { 0 };
            block.apply(shape, spans, &turns, &mut states, skip);
        }
        let states = self.output_norm.of(&states[skip * shape.width..]);
        self.output.multiply(&states, &[], Activation::None)
    }

    fn embed(&self, token: u32, position: usize) -> Vec<f32> {
        let mut state = self.embeddings.row(token as usize);
        if let Some(table) = &self.learned_positions {
            math::add(&mut state, &table.row(position));
        }
        if self.shape.family == Family::Gemma3 {
            let factor = math::sqrt(self.shape.width as f32);
            state.iter_mut().for_each(|value| *value *= factor);
        }
        state
    }
}

impl Shape {
    pub fn load(file: &Gguf) -> Result<Self, Error> {
        let name = file.text("general.architecture")?;
        let family = match name {
            "gpt2" => Family::Gpt2,
            "llama" => Family::Llama,
            "qwen2" => Family::Qwen2,
            "qwen3" => Family::Qwen3,
            "gemma3" => Family::Gemma3,
            _ => {
                return Err(Error::new(format!(
                    "the architecture `{name}` cannot generate text here: use llama, qwen2, qwen3, \
                     gemma3 or gpt2"
                )));
            }
        };
        let size = |key| file.size(&format!("{name}.{key}"));
        let context = size("context_length")?.min(CONTEXT_MAX);
        let epsilon = if family == Family::Gpt2 {
            "epsilon"
        } else {
            "rms_epsilon"
        };
        Ok(Self {
            family,
            blocks: size("block_count")?,
            context,
            width: size("embedding_length")?,
            hidden: size("feed_forward_length")?,
            attention: heads(file, name, context)?,
            epsilon: file.float(&format!("{name}.attention.layer_norm_{epsilon}"))?,
        })
    }

    /// The most fuel that a token's attention takes for each earlier token.
    pub fn pair_fuel(&self) -> u64 {
        let [one, two] = [1, 2].map(|keys| {
            Attention {
                keys,
                ..self.attention
            }
            .fuel()
        });
        self.blocks as u64 * (two - one)
    }

    pub fn query_width(&self) -> usize {
        self.attention.heads * self.attention.head
    }

    /// The width of keys, and of values. It is less than that of queries if heads share them.
    pub fn key_width(&self) -> usize {
        self.attention.key_heads * self.attention.head
    }

    fn norm(&self, file: &Gguf, name: &str, width: usize) -> Result<Norm, Error> {
        let load = if self.family == Family::Gpt2 {
            Norm::layer
        } else {
            Norm::rms
        };
        load(file, name, width, self.epsilon)
    }
}
