//! BERT (Devlin et al., 2018) and its relatives, which give a text a vector, or a pair of texts a
//! score. RoBERTa and XLM-R differ only in their tokenizers.

pub use crate::encoder::BUCKETS;

use crate::encoder::Encoder;
use crate::gguf::{Gguf, invalid};
use crate::layers::{Linear, Norm};
use crate::tokenizer::Tokenizer;
use crate::{Error, Matrix, math};

/// The key for [`Bert::prompt`].
pub const PROMPT_KEY: &str = "pocketmesh.prompt";
/// Unless this key is false, the space before `<mask>` belongs to it.
pub const MASK_TAKES_SPACE_KEY: &str = "pocketmesh.mask_takes_space";

/// How the vectors of the tokens become one. The numbers are those of GGUF.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pooling {
    Mean = 1,
    First = 2,
}

/// A model with its tokenizer.
pub struct Bert<'a> {
    pub tokenizer: Tokenizer<'a>,
    /// The tokens before and after each text.
    pub ends: [u32; 2],
    /// Whether the second text of a pair begins with another separator, as in RoBERTa. Otherwise
    /// its tokens are marked.
    pub separates_twice: bool,
    /// What the model wants before each text, such as `query: `.
    pub prompt: &'a str,
    mask: Option<u32>,
    tokens: Matrix<'a>,
    positions: Matrix<'a>,
    /// Its rows mark the tokens of each text of a pair.
    segments: Matrix<'a>,
    norm: Norm,
    encoder: Encoder<'a>,
    pooling: Pooling,
    /// The two layers with which a cross-encoder scores the first token's vector.
    head: Option<[Linear<'a>; 2]>,
}

impl<'a> Bert<'a> {
    /// Checks every size and shape, so that no text can make the model fail.
    pub fn load(file: &Gguf<'a>) -> Result<Self, Error> {
        if file.text("general.architecture")? != "bert" {
            return Err(Error::new("the model is no BERT, so it cannot embed texts"));
        }
        let tokenizer = Tokenizer::load(file)?;
        let (ends, separates_twice) =
            match ["[CLS]", "[SEP]", "<s>", "</s>"].map(|name| tokenizer.special(name)) {
                [Some(first), Some(last), ..] => ([first, last], false),
                [.., Some(first), Some(last)] => ([first, last], true),
                _ => return Err(Error::new("the model has no tokens that enclose a text")),
            };
        let context = file.size("bert.context_length")?;
        if context <= 2 + usize::from(separates_twice) {
            return Err(invalid("bert.context_length"));
        }
        let encoder = Encoder::load(file, "bert", context)?;
        let width = encoder.width;
        let segments = file.size_or("tokenizer.ggml.token_type_count", 2)?;
        let head = if file.has_tensor("cls.output.weight") || file.has_tensor("cls.weight") {
            Some([
                Linear::load(file, "cls", width, width)?,
                Linear::load(file, "cls.output", 1, width)?,
            ])
        } else {
            None
        };
        Ok(Self {
            mask: tokenizer
                .special("<mask>")
                .filter(|_| file.flag(MASK_TAKES_SPACE_KEY, true)),
            prompt: file.text(PROMPT_KEY).unwrap_or_default(),
            tokens: file.matrix("token_embd.weight", tokenizer.count(), width)?,
            positions: file.matrix("position_embd.weight", context, width)?,
            segments: file.matrix("token_types.weight", segments, width)?,
            norm: Norm::layer(file, "token_embd_norm", width, encoder.epsilon)?,
            pooling: match file.size_or("bert.pooling_type", 1)? {
                1 => Pooling::Mean,
                2 => Pooling::First,
                4 if head.is_some() => Pooling::First,
                _ => return Err(invalid("bert.pooling_type")),
            },
            tokenizer,
            ends,
            separates_twice,
            encoder,
            head,
        })
    }

    /// The tokens of a text, without those that enclose it.
    pub fn encode(&self, mut text: &str) -> Vec<u32> {
        let mut tokens = Vec::new();
        while let Some((before, special, after)) = self.tokenizer.split_at_special(text) {
            let before = if Some(special) == self.mask {
                before.trim_end()
            } else {
                before
            };
            self.tokenizer.encode_plain(before, &mut tokens);
            tokens.push(special);
            text = after;
        }
        self.tokenizer.encode_plain(text, &mut tokens);
        tokens
    }

    /// Whether it is a cross-encoder, which has [`Self::score`].
    pub fn ranks(&self) -> bool {
        self.head.is_some()
    }

    /// The length of a vector.
    pub fn width(&self) -> usize {
        self.encoder.width
    }

    /// The most tokens of a text. A pair of empty texts fits.
    pub fn context(&self) -> usize {
        self.positions.rows()
    }

    /// The bytes that the model and its longest text need besides the file, generously.
    pub fn working_memory(&self) -> u64 {
        self.encoder.working_memory() + 64 * self.tokenizer.entries() as u64
    }

    /// A vector of length 1 for each text, which has 1 to [`Self::context`] tokens from the model's
    /// tokenizer. The texts share one pass over the weights, and that changes no bit.
    pub fn embed(&self, texts: &[&[u32]]) -> Vec<Vec<f32>> {
        let vectors = self.read(texts, usize::MAX);
        let mut vectors = vectors.chunks(self.width());
        Vec::from_iter(
            texts
                .iter()
                .map(|text| self.pool(vectors.by_ref().take(text.len()))),
        )
    }

    /// The logit of a pair of texts, whose second begins at that position.
    pub fn score(&self, tokens: &[u32], second: usize) -> Option<f32> {
        let [pooler, classifier] = self.head.as_ref()?;
        let pooled = pooler.apply(&self.read(&[tokens], second)[..self.width()]);
        let pooled = Vec::from_iter(pooled.into_iter().map(math::tanh));
        Some(math::clamp(classifier.apply(&pooled)[0], f32::MAX))
    }

    /// The last layer's vectors.
    fn read(&self, texts: &[&[u32]], second: usize) -> Vec<f32> {
        let is_marked = !self.separates_twice && self.segments.rows() > 1;
        let segments = [0, is_marked.into()].map(|at| self.segments.row(at));
        let lens = Vec::from_iter(texts.iter().map(|text| text.len()));
        let mut vectors = Vec::with_capacity(lens.iter().sum::<usize>() * self.width());
        for (position, &token) in texts.iter().flat_map(|text| text.iter().enumerate()) {
            let mut vector = self.tokens.row(token as usize);
            math::add(&mut vector, &segments[usize::from(position >= second)]);
            math::add(&mut vector, &self.positions.row(position));
            vectors.extend(vector);
        }
        self.norm.apply(&mut vectors);
        self.encoder.apply(&mut vectors, &lens);
        vectors
    }

    fn pool<'v>(&self, vectors: impl Iterator<Item = &'v [f32]>) -> Vec<f32> {
        // The sum has the direction of the mean.
        let mut pooled = vec![0.0; self.width()];
        for (position, vector) in vectors.enumerate() {
            if position == 0 || self.pooling == Pooling::Mean {
                math::add(&mut pooled, vector);
            }
        }
        let len = math::sqrt(math::sum(&pooled, |value| value * value));
        // The clamp removes NaNs, whose bits differ between processors.
        Vec::from_iter(pooled.iter().map(|value| math::clamp(value / len, 1.0)))
    }
}
