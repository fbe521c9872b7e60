//! The task of `embed.wasm`: a vector for each line. specs/protocol/inference.md §8.

use pocketmesh_nn::bert::Bert;
use serde::Serialize;
use std::io::{self, BufRead, Write};
use std::mem;

/// Short texts share a pass over the weights, up to this many tokens. Longer batches would not fit
/// the processor's first cache. *Guess*.
const BATCH_TOKENS: usize = 160;
/// Cutting a text changes at most so many of its last tokens: those of a long word.
const UNSURE_TOKENS: usize = 128;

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
    match model.prompt {
        "" => enclosed(model, text),
        prompt => enclosed(model, &[prompt, text].concat()),
    }
}

pub(crate) fn enclosed(model: &Bert, text: &str) -> Tokens {
    let enough = model.context() + UNSURE_TOKENS;
    let mut tokens = Vec::new();
    // Ever longer beginnings, so that the rest of a long text costs little.
    let mut len = 0;
    while len < text.len() && tokens.len() < enough {
        len = text.floor_char_boundary(4 * len + 8 * enough);
        tokens = model.encode(&text[..len]);
    }
    let kept = tokens.len().min(model.context() - 2);
    Tokens {
        ids: [&model.ends[..1], &tokens[..kept], &model.ends[1..]].concat(),
        is_truncated: kept < tokens.len(),
    }
}
