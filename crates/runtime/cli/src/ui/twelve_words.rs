//! Shows and reads a recovery phrase.

use crate::{context::Context, outcome::Error, output};
use pocketmesh_text::Limit;
use serde_json::json;
use std::io::{self, IsTerminal, Read};

const WORDS: usize = 12;

const NOTE: Limit = Limit {
    bytes: 4096,
    of: "the words",
    remedy: "give only the twelve words",
};

/// What a phrase opens. A person may have several, which look alike.
#[derive(Debug, Clone, Copy)]
pub struct Phrase {
    /// As in "your mesh recovery phrase".
    pub subject: &'static str,
    /// The line above the words.
    pub label: &'static str,
}

/// Prints the words: numbered on a terminal, and else on one line. The label goes to standard
/// error, so that a file gets only the words.
pub fn print(context: &Context, phrase: Phrase, words: &str) -> Result<(), Error> {
    if context.json {
        return output::json(&json!({ "words": words }));
    }
    context.note(phrase.label);
    if !io::stdout().is_terminal() {
        return output::text(words);
    }
    let cells: Vec<_> = (1..)
        .zip(words.split(' '))
        .map(|(at, word)| format!("{at:>4} {word:<9}"))
        .collect();
    output::text(String::from_iter(
        cells.chunks(3).map(|row| row.concat() + "\n"),
    ))
}

/// Reads the words from standard input. It does not check them.
pub fn read(phrase: Phrase) -> Result<String, Error> {
    let mut words = String::new();
    if io::stdin().is_terminal() {
        let subject = phrase.subject;
        output::note(format!(
            "Type the twelve words of your {subject} recovery phrase:"
        ));
        for line in io::stdin()
            .lines()
            .map_while(Result::ok)
            .take_while(|line| !line.is_empty())
        {
            words += &(line + " ");
            if words
                .split(|it: char| !it.is_alphabetic())
                .filter(|it| !it.is_empty())
                .count()
                >= WORDS
            {
                break;
            }
        }
        return Ok(words);
    }
    let mut bytes = Vec::new();
    io::stdin()
        .take(NOTE.bytes + 1)
        .read_to_end(&mut bytes)
        .map_err(Error::usage)?;
    crate::system::whole_file::check("the text on", "standard input", bytes.len() as u64, NOTE)?;
    pocketmesh_text::clean(&bytes)
        .map_err(|fault| Error::usage(format!("cannot read the words: {fault}")))
}

/// The words that a service without any would get, if another has some.
pub fn saved(context: &Context) -> Result<Option<String>, Error> {
    Ok(pocketmesh_home::services::saved_words(&context.dir)
        .map_err(Error::failed)?
        .map(String::from))
}
