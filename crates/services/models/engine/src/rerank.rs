//! `embed.wasm --pairs`: how well each text answers a query. specs/protocol/inference.md §8.

use crate::embed::{enclosed, tokenize};
use pocketmesh_nn::{bert::Bert, math};
use serde::Serialize;
use std::io::{self, BufRead, Write};

#[derive(Serialize)]
#[serde(untagged)]
enum Answer {
    Score {
        score: f32,
        logit: f32,
        tokens: usize,
        truncated: bool,
    },
    Invalid {
        error: &'static str,
    },
}

/// Answers every line, even an invalid one, so that line N always has answer N.
pub fn run(model: &Bert, input: impl BufRead, mut output: impl Write) -> io::Result<()> {
    for line in input.split(b'\n') {
        let answer = score(model, &line?).unwrap_or_else(|error| Answer::Invalid { error });
        serde_json::to_writer(&mut output, &answer)?;
        writeln!(output)?;
    }
    output.flush()
}

fn score(model: &Bert, line: &[u8]) -> Result<Answer, &'static str> {
    let [query, text]: [String; 2] =
        serde_json::from_slice(line).map_err(|_| "the line is no JSON list of two strings")?;
    let mut first = tokenize(model, &query).ids;
    let mut second = enclosed(model, &text).ids;
    // The second text begins with another separator, or with nothing.
    second[0] = model.ends[1];
    let dropped = usize::from(!model.separates_twice);

    let excess = (first.len() + second.len() - dropped).saturating_sub(model.context());
    for _ in 0..excess {
        let longer = if second.len() > first.len() {
            &mut second
        } else {
            &mut first
        };
        longer.remove(longer.len() - 2);
    }
    let tokens = [&first, &second[dropped..]].concat();
    let logit = model
        .score(&tokens, first.len())
        .ok_or("the model is no cross-encoder")?;
    Ok(Answer::Score {
        score: 1.0 / (1.0 + math::exp(-logit)),
        logit,
        tokens: tokens.len(),
        truncated: excess > 0,
    })
}
