//! Reads the lines of JSON that a model's tasks wrote. A task succeeds even if one of its items
//! fails, so only these lines tell.

use super::{items::Items, tally::Tally};
use serde_json::{Map, Value};
use std::io::{self, BufRead, Write};

/// What the answers say about their items.
#[derive(Debug, Default)]
pub struct Flaws {
    pub failed: Tally,
    /// Texts of which the model read only the beginning.
    pub cut: Tally,
    /// Answers that reached their limit of tokens.
    pub unfinished: u64,
}

impl Flaws {
    /// Counts those of the answer to the item at `place`.
    pub fn add(&mut self, answer: &Value, place: Option<String>) {
        if let Some(error) = answer["error"].as_str() {
            self.failed.add(place, error);
        } else if answer["truncated"] == true {
            self.cut.add(place, "cut");
        }
        self.unfinished += u64::from(answer["finish_reason"] == "length");
    }
}

/// Finds the flaws, and writes one line for each item: without the tokens that only auditors need,
/// and with the name of its picture if `has_pictures`.
///
/// `items` is `None` after a failed task, when answers and items no longer pair up by their order.
pub fn read(
    stdout: impl BufRead,
    items: Option<&Items>,
    has_pictures: bool,
    mut answers: impl Write,
) -> io::Result<Flaws> {
    let mut flaws = Flaws::default();
    let mut item = 0;
    for line in stdout.split(b'\n') {
        let mut answer: Map<String, Value> = match serde_json::from_slice(&line?) {
            // A task may have failed in the middle of a line.
            Err(_) if items.is_none() => continue,
            answer => answer?,
        };
        if answer.contains_key("token") {
            continue;
        }
        let place = items.and_then(|items| items.place(item));
        item += 1;
        if has_pictures && let Some(place) = &place {
            answer.insert("file".into(), place.as_str().into());
        }
        let answer = Value::Object(answer);
        flaws.add(&answer, place);
        writeln!(answers, "{answer}")?;
    }
    answers.flush()?;
    Ok(flaws)
}
