//! Makes text from strangers safe to print on a terminal: it cannot move the cursor, change colours
//! or reorder what a person reads.

use std::fmt::{self, Write};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};

/// Makes text safe to print on one line. Line breaks become spaces; control characters are shown as
/// escapes.
pub fn one_line(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\n' | '\t' | '\r' => shown.push(' '),
            _ => push(&mut shown, character),
        }
    }
    shown
}

/// The same for text that keeps its line breaks and tabs. Safe text stays as it is.
pub fn escaped(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        push_in_block(&mut shown, character);
    }
    shown
}

/// The same for a stream of bytes. A character may be split between two chunks, and the bytes need
/// not be UTF-8.
#[derive(Debug, Default)]
pub struct Sanitiser {
    /// The first bytes of a character that is not complete yet: at most three.
    pending: Vec<u8>,
}

impl Sanitiser {
    /// Adds bytes; returns the text that is safe to print so far.
    pub fn push(&mut self, bytes: &[u8]) -> String {
        let mut held = std::mem::take(&mut self.pending);
        held.extend_from_slice(bytes);
        let mut shown = String::with_capacity(held.len());
        let mut chunks = held.utf8_chunks().peekable();
        while let Some(chunk) = chunks.next() {
            chunk
                .valid()
                .chars()
                .for_each(|character| push_in_block(&mut shown, character));
            let invalid = chunk.invalid();
            if chunks.peek().is_none() && is_cut_short(invalid) {
                self.pending = invalid.to_vec();
            } else if !invalid.is_empty() {
                shown.push(char::REPLACEMENT_CHARACTER);
            }
        }
        shown
    }

    /// Ends the stream: a replacement character if it ended inside a character, or nothing.
    pub fn finish(self) -> &'static str {
        if self.pending.is_empty() {
            ""
        } else {
            "\u{fffd}"
        }
    }
}

/// The same for the messages and values in the daemon's log.
pub struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut into: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        into.write_str(&escaped(&text))
    }
}

/// Whether `bytes` are the beginning of a character.
fn is_cut_short(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_err_and(|error| error.error_len().is_none())
}

fn push_in_block(shown: &mut String, character: char) {
    match character {
        '\n' | '\t' => shown.push(character),
        _ => push(shown, character),
    }
}

/// Whether a terminal obeys this character instead of showing it: control characters, and marks
/// that reorder or break text.
fn is_obeyed(character: char) -> bool {
    let reorders = matches!(
        character,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    );
    character.is_control() || reorders
}

/// Makes JSON safe to print. serde escapes only what JSON requires, which leaves the control
/// characters from U+007F on and the marks that reorder text. The JSON value stays the same.
pub fn json(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        // Line breaks occur only between values, never inside them.
        if is_obeyed(character) && character != '\n' {
            // Writing to a string cannot fail. All these characters fit into four digits.
            let _ = write!(shown, "\\u{:04x}", u32::from(character));
        } else {
            shown.push(character);
        }
    }
    shown
}

fn push(shown: &mut String, character: char) {
    if is_obeyed(character) {
        // Writing to a string cannot fail.
        let _ = write!(shown, "\\u{{{:x}}}", u32::from(character));
    } else {
        shown.push(character);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escape_sequences_are_shown_and_not_obeyed() {
        assert_eq!(one_line("a\u{1b}[2Jb\nc"), "a\\u{1b}[2Jb c");
        assert_eq!(
            one_line("\u{9b}31m\u{7f}\u{202e}x"),
            "\\u{9b}31m\\u{7f}\\u{202e}x"
        );
        let mut sanitiser = Sanitiser::default();
        assert_eq!(
            sanitiser.push(b"line\r\n\tnext\x1b]0;title\x07"),
            "line\\u{d}\n\tnext\\u{1b}]0;title\\u{7}"
        );
    }

    #[test]
    fn marks_that_reorder_text_are_shown_in_text_and_in_json() {
        for mark in [
            '\u{61c}', '\u{200e}', '\u{200f}', '\u{202a}', '\u{202e}', '\u{2066}', '\u{2069}',
            '\u{7f}', '\u{9b}',
        ] {
            let text = format!("a{mark}b");
            assert_eq!(one_line(&text), format!("a\\u{{{:x}}}b", u32::from(mark)));
            let shown = json(&serde_json::to_string_pretty(&[&text]).expect("JSON"));
            assert!(
                shown
                    .chars()
                    .all(|character| character == '\n' || !is_obeyed(character)),
                "{shown}"
            );
            assert_eq!(
                serde_json::from_str::<Vec<String>>(&shown).expect("still JSON"),
                [text]
            );
        }
    }

    #[test]
    fn split_characters_are_shown_whole() {
        let text = "naïve – 日本語 🙂\n";
        for cut in 0..text.len() {
            let mut sanitiser = Sanitiser::default();
            let shown =
                sanitiser.push(&text.as_bytes()[..cut]) + &sanitiser.push(&text.as_bytes()[cut..]);
            assert_eq!(shown + sanitiser.finish(), text, "{cut}");
        }
    }

    #[test]
    fn a_split_control_character_is_still_escaped() {
        let mut sanitiser = Sanitiser::default();
        assert_eq!(
            sanitiser.push(&[0xc2]) + &sanitiser.push(&[0x9b]),
            "\\u{9b}"
        );
    }

    #[test]
    fn invalid_utf8_is_replaced() {
        let mut sanitiser = Sanitiser::default();
        assert_eq!(
            sanitiser.push(&[b'a', 0xff, 0xfe, b'b', 0xe6]),
            "a\u{fffd}\u{fffd}b"
        );
        assert_eq!(sanitiser.finish(), "\u{fffd}");
    }
}
