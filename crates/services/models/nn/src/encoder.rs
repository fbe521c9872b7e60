//! The blocks of a transformer whose tokens all see each other: BERT's and ViT's.

use crate::gguf::Gguf;
use crate::layers::{Linear, Norm, heads};
use crate::{Error, Matrix, kernels, math};
use pocketmesh_kernels::{Activation, Attention};

/// The classes of distances between tokens in MPNet.
pub const BUCKETS: usize = 32;

pub(crate) struct Encoder<'a> {
    pub width: usize,
    pub epsilon: f32,
    inner: usize,
    /// That of the longest text.
    attention: Attention,
    blocks: Vec<Block<'a>>,
    /// What each head adds to its scores, for each class of distances.
    distances: Option<Matrix<'a>>,
    /// ViT normalises the input of a layer, and BERT the sum after it.
    normalises_first: bool,
}

struct Block<'a> {
    /// Query, key and value.
    projections: [Linear<'a>; 3],
    output: Linear<'a>,
    up: Linear<'a>,
    down: Linear<'a>,
    norms: [Norm; 2],
}

impl<'a> Encoder<'a> {
    pub fn load(file: &Gguf<'a>, name: &str, context: usize) -> Result<Self, Error> {
        let attention = heads(file, name, context)?;
        let width = file.size(&format!("{name}.embedding_length"))?;
        if attention.key_heads != attention.heads || attention.heads * attention.head != width {
            return Err(crate::gguf::invalid(&format!(
                "{name}.attention.head_count"
            )));
        }
        let distances = file
            .has_tensor("attn_rel_b.weight")
            .then(|| file.matrix("attn_rel_b.weight", BUCKETS, attention.heads));
        let mut encoder = Self {
            width,
            epsilon: file.float(&format!("{name}.attention.layer_norm_epsilon"))?,
            inner: file.size(&format!("{name}.feed_forward_length"))?,
            attention,
            blocks: Vec::new(),
            distances: distances.transpose()?,
            normalises_first: name == "vit",
        };
        for index in 0..file.size(&format!("{name}.block_count"))? {
            encoder.blocks.push(encoder.block(file, index)?);
        }
        Ok(encoder)
    }

    fn block(&self, file: &Gguf<'a>, index: usize) -> Result<Block<'a>, Error> {
        let Self { width, inner, .. } = *self;
        let name = |layer| format!("blk.{index}.{layer}");
        let square = |layer| Linear::load(file, &name(layer), width, width);
        let norms = if self.normalises_first {
            ["attn_norm", "ffn_norm"]
        } else {
            ["attn_output_norm", "layer_output_norm"]
        };
        let [first, second] =
            norms.map(|layer| Norm::layer(file, &name(layer), width, self.epsilon));
        Ok(Block {
            projections: [square("attn_q")?, square("attn_k")?, square("attn_v")?],
            output: square("attn_output")?,
            up: Linear::load(file, &name("ffn_up"), inner, width)?,
            down: Linear::load(file, &name("ffn_down"), width, inner)?,
            norms: [first?, second?],
        })
    }

    /// The bytes that it needs for the longest text, generously.
    pub fn working_memory(&self) -> u64 {
        let vectors = (self.attention.keys + self.blocks.len()) as u64;
        4 * vectors * (16 * self.width + 4 * self.inner) as u64
    }

    /// Changes the vectors of several texts, which have so many tokens.
    pub fn apply(&self, vectors: &mut [f32], lens: &[usize]) {
        let texts = Vec::from_iter(lens.iter().map(|&len| (len, self.bias(len))));
        for block in &self.blocks {
            self.add(vectors, &block.norms[0], |inputs| {
                self.attend(block, inputs, &texts)
            });
            self.add(vectors, &block.norms[1], |inputs| {
                block
                    .down
                    .apply(&block.up.activate(inputs, Activation::Gelu))
            });
        }
    }

    fn add(&self, vectors: &mut [f32], norm: &Norm, layer: impl Fn(&[f32]) -> Vec<f32>) {
        if self.normalises_first {
            math::add(vectors, &layer(&norm.of(vectors)));
        } else {
            math::add(vectors, &layer(vectors));
            norm.apply(vectors);
        }
    }

    /// A token attends only within its own text.
    fn attend(&self, block: &Block, inputs: &[f32], texts: &[(usize, Vec<f32>)]) -> Vec<f32> {
        let projected = block
            .projections
            .each_ref()
            .map(|linear| linear.apply(inputs));
        let mut mixed = Vec::with_capacity(inputs.len());
        for &(len, ref bias) in texts {
            let [queries, keys, values] = projected
                .each_ref()
                .map(|all| &all[mixed.len()..][..len * self.width]);
            let shape = Attention {
                queries: len,
                keys: len,
                ..self.attention
            };
            kernels::attention(shape, [queries, keys, values, bias], &mut mixed);
        }
        block.output.apply(&mixed)
    }

    /// Distances from 8 on share a class for each half of an octave (Raffel et al., 2020).
    fn bias(&self, len: usize) -> Vec<f32> {
        let Some(table) = &self.distances else {
            return Vec::new();
        };
        let rows = &Vec::from_iter((0..BUCKETS).map(|bucket| table.row(bucket)));
        let buckets = (1..2 * len).map(|at| {
            let class = match at.abs_diff(len).min(127) {
                near @ 0..8 => near,
                far => 2 + (far * far).ilog2() as usize,
            };
            class + usize::from(at > len) * BUCKETS / 2
        });
        Vec::from_iter(
            (0..table.columns())
                .flat_map(|head| buckets.clone().map(move |bucket| rows[bucket][head])),
        )
    }
}
