//! Placeholders in a program's arguments: `{index}` and `{input}`, with a value for each task.
//!
//! A program's own text may contain the same words in braces. Therefore two pairs of braces around
//! them stand for one, as in the format strings of Rust and Python: `{{index}}` becomes `{index}`,
//! and `{{{index}}}` becomes the number in braces. All other braces stay as they are, so JSON and
//! scripts pass unchanged.

use alloc::string::String;

/// A word that is replaced if it stands in braces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placeholder {
    /// `{index}`: the number of the task.
    Index,
    /// `{input}`: the path of the task's input.
    Input,
}

impl Placeholder {
    const ALL: [Self; 2] = [Self::Index, Self::Input];

    fn word(self) -> &'static str {
        match self {
            Self::Index => "index",
            Self::Input => "input",
        }
    }
}

/// Replaces the placeholders in `text` by their values.
pub fn fill<'a>(text: &str, mut value_of: impl FnMut(Placeholder) -> &'a str) -> String {
    rewrite(text, |written, placeholder, pairs| {
        // Two pairs stand for one. A single pair belongs to the placeholder.
        let is_escaped = pairs.is_multiple_of(2);
        written.push_str(&"{".repeat(pairs / 2));
        written.push_str(if is_escaped {
            placeholder.word()
        } else {
            value_of(placeholder)
        });
        written.push_str(&"}".repeat(pairs / 2));
    })
}

/// Changes `text` so that [`fill`] returns it as it is now.
pub fn escape(text: &str) -> String {
    rewrite(text, |written, placeholder, pairs| {
        written.push_str(&"{".repeat(2 * pairs));
        written.push_str(placeholder.word());
        written.push_str(&"}".repeat(2 * pairs));
    })
}

/// Whether [`fill`] would ask for the value of this placeholder.
pub fn contains(text: &str, wanted: Placeholder) -> bool {
    let mut is_wanted = false;
    fill(text, |placeholder| {
        is_wanted |= placeholder == wanted;
        ""
    });
    is_wanted
}

/// Copies `text`, and lets `write` write each word of a placeholder together with the pairs of
/// braces around it, of which there may be none. Takes one pass, because the text may come from a
/// stranger.
fn rewrite(text: &str, mut write: impl FnMut(&mut String, Placeholder, usize)) -> String {
    let mut written = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find('{') {
        let inner = rest[start..].trim_start_matches('{');
        let opened = rest.len() - start - inner.len();
        written.push_str(&rest[..start]);
        let found = Placeholder::ALL
            .into_iter()
            .find_map(|placeholder| Some((placeholder, inner.strip_prefix(placeholder.word())?)));
        let Some((placeholder, after)) = found else {
            written.push_str(&"{".repeat(opened));
            rest = inner;
            continue;
        };
        let closed = after.len() - after.trim_start_matches('}').len();
        let pairs = opened.min(closed);
        written.push_str(&"{".repeat(opened - pairs));
        write(&mut written, placeholder, pairs);
        rest = &after[pairs..];
    }
    written.push_str(rest);
    written
}

#[cfg(test)]
mod tests {
    use super::*;

    const CASES: [(&str, &str); 18] = [
        ("", ""),
        ("{index}", "7"),
        ("a{index}b{input}{index}", "a7b/in/x7"),
        ("{{index}}", "{index}"),
        ("{{input}}", "{input}"),
        ("{{{index}}}", "{7}"),
        ("{{{{index}}}}", "{{index}}"),
        ("{\"a\":{\"b\":{index}}}", "{\"a\":{\"b\":7}}"),
        ("{index", "{index"),
        ("index}", "index}"),
        ("{{index}", "{7"),
        ("{index}}", "7}"),
        ("{indexes}", "{indexes}"),
        ("{ index }", "{ index }"),
        ("{}", "{}"),
        ("{{}index}", "{{}index}"),
        ("${HOME} {{x}} {name}", "${HOME} {{x}} {name}"),
        ("{index}{", "7{"),
    ];

    fn filled(text: &str) -> String {
        fill(text, |placeholder| match placeholder {
            Placeholder::Index => "7",
            Placeholder::Input => "/in/x",
        })
    }

    #[test]
    fn placeholders_are_replaced_and_all_other_braces_stay() {
        for (text, expected) in CASES {
            assert_eq!(filled(text), expected, "{text}");
        }
    }

    #[test]
    fn an_escaped_text_comes_out_as_it_was() {
        for (text, _) in CASES {
            assert_eq!(filled(&escape(text)), text);
        }
    }

    #[test]
    fn only_a_placeholder_that_is_replaced_counts() {
        assert!(contains("--from={input}", Placeholder::Input));
        assert!(!contains("{{input}} {index}", Placeholder::Input));
        assert!(!contains("{input", Placeholder::Input));
    }

    #[test]
    fn a_value_is_not_searched_for_placeholders() {
        let filled = fill("{input}", |_| "/in/input.{index}");
        assert_eq!(filled, "/in/input.{index}");
    }
}
