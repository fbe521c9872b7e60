//! BERT (Devlin et al., 2018), which gives a text a vector, or a pair of texts a score.

use crate::gguf::{Gguf, invalid};
use crate::layers::{HEAD_STEP, Linear, Norm, attend};
use crate::wordpiece::WordPiece;
use crate::{Batch, Error, Matrix, math};
use alloc::{format, vec, vec::Vec};
use core::ops::Range;

/// How the vectors of the tokens become one. The numbers are those of GGUF.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pooling {
    Mean = 1,
    First = 2,
}

/// A model with its tokenizer.
pub struct Bert<'a> {
    pub tokenizer: WordPiece<'a>,
    sizes: Sizes,
    tokens: Matrix<'a>,
    positions: Matrix<'a>,
    /// BERT can read a pair of texts. Its rows mark the tokens of each.
    segments: Matrix<'a>,
    norm: Norm,
    blocks: Vec<Block<'a>>,
    pooling: Pooling,
    /// The two layers with which a cross-encoder scores the first token's vector.
    head: Option<[Linear<'a>; 2]>,
}

#[derive(Clone, Copy)]
struct Sizes {
    width: usize,
    head: usize,
    inner: usize,
}

struct Block<'a> {
    query: Linear<'a>,
    key: Linear<'a>,
    value: Linear<'a>,
    output: Linear<'a>,
    attention_norm: Norm,
    up: Linear<'a>,
    down: Linear<'a>,
    norm: Norm,
}

impl<'a> Bert<'a> {
    /// Checks every size and shape, so that no text can make the model fail.
    pub fn load(file: &Gguf<'a>) -> Result<Self, Error> {
        if file.text("general.architecture")? != "bert" {
            return Err(Error::new("the model is no BERT, so it cannot embed texts"));
        }
        let tokenizer = WordPiece::load(file)?;
        let width = file.size("bert.embedding_length")?;
        let heads = file.size("bert.attention.head_count")?;
        if heads == 0 || !width.is_multiple_of(heads * HEAD_STEP) {
            return Err(invalid("bert.attention.head_count"));
        }
        let context = file.size("bert.context_length")?;
        if context <= 2 {
            return Err(invalid("bert.context_length"));
        }
        let sizes = Sizes {
            width,
            head: width / heads,
            inner: file.size("bert.feed_forward_length")?,
        };
        let epsilon = file.float("bert.attention.layer_norm_epsilon")?;
        let segments = file.size_or("tokenizer.ggml.token_type_count", 2)?;
        let head = if file.has_tensor("cls.output.weight") || file.has_tensor("cls.weight") {
            Some([
                Linear::load(file, "cls", width, width)?,
                Linear::load(file, "cls.output", 1, width)?,
            ])
        } else {
            None
        };
        let blocks = (0..file.size("bert.block_count")?)
            .map(|index| Block::load(file, index, sizes, epsilon));
        Ok(Self {
            tokens: file.matrix(
                "token_embd.weight",
                tokenizer.vocabulary.texts().len(),
                width,
            )?,
            positions: file.matrix("position_embd.weight", context, width)?,
            segments: file.matrix("token_types.weight", segments, width)?,
            norm: Norm::layer(file, "token_embd_norm", width, epsilon)?,
            blocks: blocks.collect::<Result<_, _>>()?,
            pooling: match file.size_or("bert.pooling_type", 1)? {
                1 => Pooling::Mean,
                2 => Pooling::First,
                4 if head.is_some() => Pooling::First,
                _ => return Err(invalid("bert.pooling_type")),
            },
            tokenizer,
            sizes,
            head,
        })
    }

    /// Whether it is a cross-encoder, which has [`Self::score`].
    pub fn ranks(&self) -> bool {
        self.head.is_some()
    }

    /// The length of a vector.
    pub fn width(&self) -> usize {
        self.sizes.width
    }

    /// The most tokens of a text. It is more than 2.
    pub fn context(&self) -> usize {
        self.positions.rows()
    }

    /// The bytes that the model and its longest text need besides the file, generously.
    pub fn working_memory(&self) -> u64 {
        let vectors = (self.context() + self.blocks.len()) as u64;
        let floats = vectors * (16 * self.sizes.width + 4 * self.sizes.inner) as u64;
        4 * floats + 64 * self.tokens.rows() as u64
    }

    /// A vector of length 1 for each text, which has 1 to [`Self::context`] tokens from the model's
    /// tokenizer. The texts share one pass over the weights, and that changes no bit.
    pub fn embed(&self, texts: &[&[u32]]) -> Vec<Vec<f32>> {
        let (mut vectors, spans) = self.read(texts, usize::MAX);
        Vec::from_iter(spans.into_iter().map(|span| self.pool(&mut vectors[span])))
    }

    /// The logit of a pair of texts, whose second begins at that position.
    pub fn score(&self, tokens: &[u32], second: usize) -> Option<f32> {
        let [pooler, classifier] = self.head.as_ref()?;
        let width = self.width();
        let (vectors, _) = self.read(&[tokens], second);
        let mut pooled = pooler.apply(&Batch::new(&vectors[..width], width));
        pooled
            .iter_mut()
            .for_each(|value| *value = math::tanh(*value));
        Some(math::clamp(
            classifier.apply(&Batch::new(&pooled, width))[0],
            f32::MAX,
        ))
    }

    /// The last layer's vectors, and the span of each text in them.
    fn read(&self, texts: &[&[u32]], second: usize) -> (Vec<f32>, Vec<Range<usize>>) {
        let segments = [0, 1].map(|at| self.segments.row(at.min(self.segments.rows() - 1)));
        let mut vectors = Vec::new();
        let mut spans = Vec::new();
        for tokens in texts {
            let start = vectors.len();
            for (position, &token) in tokens.iter().enumerate() {
                let mut vector = self.tokens.row(token as usize);
                math::add(&mut vector, &segments[usize::from(position >= second)]);
                math::add(&mut vector, &self.positions.row(position));
                vectors.extend(self.norm.apply(&vector));
            }
            spans.push(start..vectors.len());
        }
        for block in &self.blocks {
            let attended = block.attention(&vectors, &spans, self.sizes);
            vectors = block.feed_forward(&attended, self.sizes);
        }
        (vectors, spans)
    }

    fn pool(&self, vectors: &mut [f32]) -> Vec<f32> {
        let width = self.width();
        // The sum has the direction of the mean.
        let (pooled, others) = vectors.split_at_mut(width);
        if self.pooling == Pooling::Mean {
            others
                .chunks(width)
                .for_each(|other| math::add(pooled, other));
        }
        let len = math::sqrt(math::dot(pooled, pooled));
        // The clamp removes NaNs, whose bits differ between processors.
        pooled
            .iter()
            .map(|value| math::clamp(value / len, 1.0))
            .collect()
    }
}

impl<'a> Block<'a> {
    fn load(file: &Gguf<'a>, index: usize, sizes: Sizes, epsilon: f32) -> Result<Self, Error> {
        let Sizes { width, inner, .. } = sizes;
        let name = |layer| format!("blk.{index}.{layer}");
        Ok(Self {
            query: Linear::load(file, &name("attn_q"), width, width)?,
            key: Linear::load(file, &name("attn_k"), width, width)?,
            value: Linear::load(file, &name("attn_v"), width, width)?,
            output: Linear::load(file, &name("attn_output"), width, width)?,
            attention_norm: Norm::layer(file, &name("attn_output_norm"), width, epsilon)?,
            up: Linear::load(file, &name("ffn_up"), inner, width)?,
            down: Linear::load(file, &name("ffn_down"), width, inner)?,
            norm: Norm::layer(file, &name("layer_output_norm"), width, epsilon)?,
        })
    }

    /// A token attends only within its own text's span of `vectors`.
    fn attention(&self, vectors: &[f32], spans: &[Range<usize>], sizes: Sizes) -> Vec<f32> {
        let Sizes { width, head, .. } = sizes;
        let batch = Batch::new(vectors, width);
        let queries = self.query.apply(&batch);
        let keys = self.key.apply(&batch);
        let values = self.value.apply(&batch);
        let mut mixed = vec![0.0; vectors.len()];
        for span in spans {
            // One head at a time keeps its keys and values in the cache.
            for start in (span.start..span.start + width).step_by(head) {
                let keys = &keys[start..span.end];
                let values = &values[start..span.end];
                for at in (start..span.end).step_by(width) {
                    let output = &mut mixed[at..][..head];
                    attend(&queries[at..][..head], keys, values, width, output);
                }
            }
        }
        let mut outputs = self.output.apply(&Batch::new(&mixed, width));
        math::add(&mut outputs, vectors);
        self.attention_norm.apply(&outputs)
    }

    fn feed_forward(&self, vectors: &[f32], Sizes { width, inner, .. }: Sizes) -> Vec<f32> {
        let mut hidden = self.up.apply(&Batch::new(vectors, width));
        hidden
            .iter_mut()
            .for_each(|value| *value = math::gelu(*value));
        let mut outputs = self.down.apply(&Batch::new(&hidden, inner));
        math::add(&mut outputs, vectors);
        self.norm.apply(&outputs)
    }
}
