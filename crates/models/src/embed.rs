//! The task of `embed.wasm`: a vector for each line. specs/inference.md §8.

use pocketmesh_nn::bert::Bert;
use serde::Serialize;
use std::io::{self, BufRead, Write};
use std::mem;
use unicode_categories::UnicodeCategories;
use unicode_normalization::UnicodeNormalization;
use unicode_properties::{GeneralCategoryGroup, UnicodeGeneralCategory};

/// Short texts share a pass over the weights, up to this many tokens. Longer batches would not fit
/// the processor's first cache. *Guess*.
const BATCH_TOKENS: usize = 160;

/// The format of a task's input and output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lines {
    /// Each line is a text, and gets a row of little-endian `f32`.
    Plain,
    /// Each line is a JSON string, and gets a line with an object.
    Json,
}

/// What a model reads of a text.
pub struct Tokens {
    /// With the two that begin and end every text.
    pub ids: Vec<u32>,
    /// Whether the text has more tokens than the model's context.
    pub is_truncated: bool,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Answer {
    Vector {
        embedding: Vec<f32>,
        tokens: usize,
        truncated: bool,
    },
    Invalid {
        error: &'static str,
    },
}

/// Answers every line, even an empty or invalid one, so that line N always has answer N.
pub fn run(
    model: &Bert,
    lines: Lines,
    input: impl BufRead,
    mut output: impl Write,
) -> io::Result<()> {
    let mut batch = Vec::new();
    let mut len = 0;
    for line in input.split(b'\n') {
        let text = match lines {
            Lines::Plain => Some(String::from_utf8_lossy(&line?).into()),
            Lines::Json => serde_json::from_slice::<String>(&line?).ok(),
        };
        let tokens = text.map(|text| tokenize(model, &text));
        let more = tokens.as_ref().map_or(1, |tokens| tokens.ids.len());
        if len + more > BATCH_TOKENS.min(model.context()) {
            answer(model, lines, &mem::take(&mut batch), &mut output)?;
            len = 0;
        }
        batch.push(tokens);
        len += more;
    }
    answer(model, lines, &batch, &mut output)?;
    output.flush()
}

/// Answers some lines. `None` stands for an invalid one.
fn answer(
    model: &Bert,
    lines: Lines,
    batch: &[Option<Tokens>],
    output: &mut impl Write,
) -> io::Result<()> {
    let texts = Vec::from_iter(batch.iter().flatten().map(|tokens| &tokens.ids[..]));
    let mut vectors = model.embed(&texts).into_iter();
    if lines == Lines::Plain {
        let mut values = vectors.flatten();
        return values.try_for_each(|value| output.write_all(&value.to_le_bytes()));
    }
    for tokens in batch {
        let answer = match tokens {
            Some(tokens) => Answer::Vector {
                embedding: vectors.next().expect("each text has a vector"),
                tokens: tokens.ids.len(),
                truncated: tokens.is_truncated,
            },
            None => Answer::Invalid {
                error: "the line is no JSON string",
            },
        };
        serde_json::to_writer(&mut *output, &answer)?;
        writeln!(output)?;
    }
    Ok(())
}

/// The tokens that the `tokenizers` library gives, with truncation to the model's context.
pub fn tokenize(model: &Bert, text: &str) -> Tokens {
    match model.tokenizer.prompt {
        "" => enclosed(model, text),
        prompt => enclosed(model, &[prompt, text].concat()),
    }
}

pub(crate) fn enclosed(model: &Bert, mut text: &str) -> Tokens {
    let mut ids = vec![model.tokenizer.first];
    while let Some((before, special, after)) = model.tokenizer.split_at_special(text) {
        encode_words(model, before, &mut ids);
        ids.push(special);
        text = after;
    }
    encode_words(model, text, &mut ids);
    let is_truncated = ids.len() >= model.context();
    ids.truncate(model.context() - 1);
    ids.push(model.tokenizer.last);
    Tokens { ids, is_truncated }
}

/// Stops when the context is full, so that the rest of a long text costs little.
fn encode_words(model: &Bert, text: &str, ids: &mut Vec<u32>) {
    let visible = text.chars().filter(|&c| {
        matches!(c, '\t' | '\n' | '\r') || !c.is_other() && c != char::REPLACEMENT_CHARACTER
    });
    let mut characters: Box<dyn Iterator<Item = char>> = Box::new(visible);
    if model.tokenizer.strips_accents {
        characters = Box::new(characters.nfd().filter(|c| !c.is_mark_nonspacing()));
    }
    if model.tokenizer.is_lower_case {
        characters = Box::new(characters.flat_map(char::to_lowercase));
    }
    let mut word = String::new();
    for c in characters.chain([' ']) {
        let is_boundary = c.is_whitespace() || stands_alone(c) || word.ends_with(stands_alone);
        if is_boundary && !word.is_empty() {
            model.tokenizer.encode(&word, ids);
            word.clear();
        }
        if ids.len() >= model.context() {
            return;
        }
        if !c.is_whitespace() {
            word.push(c);
        }
    }
}

/// Each punctuation mark and each Chinese character is a word.
fn stands_alone(c: char) -> bool {
    match u32::from(c) {
        0..0x80 => c.is_ascii_punctuation(),
        0x3400..0x4dc0 | 0x4e00..0xa000 | 0xf900..0xfb00 => true,
        0x20000..0x2a6e0 | 0x2a700..0x2b820 | 0x2b920..0x2ceb0 | 0x2f800..0x2fa20 => true,
        _ => c.general_category_group() == GeneralCategoryGroup::Punctuation,
    }
}
