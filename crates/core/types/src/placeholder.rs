//! Placeholders in a program's arguments: `{index}` and `{input}`, with a value for each task.
//!
//! A program's own text may contain the same words in braces. Therefore two pairs of braces around
//! them stand for one, as in the format strings of Rust and Python: `{{index}}` becomes `{index}`,
//! and `{{{index}}}` becomes the number in braces. All other braces stay as they are, so JSON and
//! scripts pass unchanged.
//!
//! `{input.name}`, `{input.stem}` and `{input.path}` follow the same rules, in a second pass that only
//! jobs [with input names](crate::ProfileId::with_input_names) have. So do the columns of a [`Row`].

use alloc::{collections::BTreeMap, string::String, string::ToString};

/// The cells of a table's row, by the names of their columns.
pub type Row = BTreeMap<String, String>;

/// A word that is replaced if it stands in braces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placeholder {
    /// `{index}`: the number of the task.
    Index,
    /// `{input}`: the path of the task's input.
    Input,
}

/// The words of one pass, each with its meaning.
type Words<T, const N: usize> = [(&'static str, T); N];

const WORDS: Words<Placeholder, 2> = [("index", Placeholder::Index), ("input", Placeholder::Input)];

/// The input's name without its last extension. Profiles before `det-4` lack it.
const STEM: &str = "input.stem";

/// The words of the second pass, each with its value for the input file at `path`.
fn names(path: &str) -> Words<&str, 3> {
    let name = path.rsplit_once('/').map_or(path, |(_, name)| name);
    let stem = match name.rsplit_once('.') {
        Some((stem, _)) if !stem.is_empty() => stem,
        _ => name,
    };
    [("input.name", name), (STEM, stem), ("input.path", path)]
}

/// Replaces the placeholders in `text` by their values.
pub fn fill<'a>(text: &str, value_of: impl FnMut(Placeholder) -> &'a str) -> String {
    replace(text, WORDS, value_of)
}

/// Replaces `{input.name}`, `{input.stem}` and `{input.path}` for the input file at `path`.
pub fn fill_names(text: &str, path: &str) -> String {
    replace(text, names(path), |value| value)
}

/// Whether the result of [`fill_names`] depends on the path.
pub fn has_names(text: &str) -> bool {
    fill_names(text, "a") != fill_names(text, "b")
}

/// The row that fills the paths of a task. Its `{index}` counts as a column there.
pub fn with_index(mut row: Row, index: u64) -> Row {
    row.entry("index".into())
        .or_insert_with(|| index.to_string());
    row
}

/// The same for the names of the task's input file at `path`.
pub fn with_names(mut row: Row, path: &str) -> Row {
    row.extend(names(path).map(|(word, value)| (word.into(), value.into())));
    row
}

/// Whether a path to send or to return has `{index}`, or a name of the task's input.
pub fn differs_by_task(path: &str) -> bool {
    fill_columns(path, &with_names(with_index(Row::new(), 0), "")) != path
}

/// A word in braces that begins with `input.` and is no placeholder. `${…}` belongs to a script.
pub fn unknown_name(text: &str) -> Option<&str> {
    text.match_indices("{input.").find_map(|(at, _)| {
        let rest = &text[at + 1..];
        let len = rest.find(|next: char| !next.is_alphanumeric() && !"._-".contains(next))?;
        let (word, after) = rest.split_at(len);
        let is_known = names("").iter().any(|(known, _)| *known == word);
        (after.starts_with('}') && !text[..at].ends_with(['$', '{']) && !is_known).then_some(word)
    })
}

/// Replaces the names of columns in braces by their cells. `${name}` stays, for a shell.
pub fn fill_columns(text: &str, row: &Row) -> String {
    let mut written = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find('{') {
        let inner = rest[start..].trim_start_matches('{');
        let opened = rest.len() - start - inner.len();
        written.push_str(&rest[..start]);
        let name = &inner[..inner.find(['{', '}']).unwrap_or(0)];
        let after = &inner[name.len()..];
        let pairs = opened.min(after.len() - after.trim_start_matches('}').len());
        let cell = row.get(name).filter(|_| !rest[..start].ends_with('$'));
        let Some(cell) = cell.filter(|_| pairs > 0) else {
            written.push_str(&"{".repeat(opened));
            rest = inner;
            continue;
        };
        written.push_str(&"{".repeat(opened - pairs + pairs / 2));
        written.push_str(if pairs.is_multiple_of(2) { name } else { cell });
        written.push_str(&"}".repeat(pairs / 2));
        rest = &after[pairs..];
    }
    written + rest
}

fn replace<'a, T: Copy, const N: usize>(
    text: &str,
    words: Words<T, N>,
    mut value_of: impl FnMut(T) -> &'a str,
) -> String {
    rewrite(text, words, |written, (word, placeholder), pairs| {
        // Two pairs stand for one. A single pair belongs to the placeholder.
        let is_escaped = pairs.is_multiple_of(2);
        written.push_str(&"{".repeat(pairs / 2));
        written.push_str(if is_escaped {
            word
        } else {
            value_of(placeholder)
        });
        written.push_str(&"}".repeat(pairs / 2));
    })
}

/// Changes `text` so that [`fill`] returns it as it is now.
pub fn escape(text: &str) -> String {
    double_braces(text, WORDS)
}

/// Changes `text` so that [`fill_names`] leaves `{input.stem}` as it is now.
pub fn escape_stem(text: &str) -> String {
    double_braces(text, [(STEM, ())])
}

fn double_braces<T: Copy, const N: usize>(text: &str, words: Words<T, N>) -> String {
    rewrite(text, words, |written, (word, _), pairs| {
        written.push_str(&"{".repeat(2 * pairs));
        written.push_str(word);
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
fn rewrite<T: Copy, const N: usize>(
    text: &str,
    words: Words<T, N>,
    mut write: impl FnMut(&mut String, (&str, T), usize),
) -> String {
    let mut written = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find('{') {
        let inner = rest[start..].trim_start_matches('{');
        let opened = rest.len() - start - inner.len();
        written.push_str(&rest[..start]);
        let found = words
            .into_iter()
            .find_map(|placeholder| Some((placeholder, inner.strip_prefix(placeholder.0)?)));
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
    fn only_the_second_pass_replaces_names() {
        let text = "{input.name} {input.path} {{input.name}} {name} {input.size}";
        assert_eq!(filled(text), text);
        let named = "{index} a/{index} {input.name} {name} {input.size}";
        assert_eq!(fill_names(text, "a/{index}"), named);
        assert!(has_names(text) && !has_names("{{input.name}} {input}"));
    }

    #[test]
    fn a_stem_lacks_the_last_extension_and_earlier_profiles_keep_the_word() {
        for (path, stem) in [("a.b/c.tar.gz", "c.tar"), ("a.b/c", "c"), (".env", ".env")] {
            assert_eq!(fill_names("{input.stem}", path), stem);
        }
        let text = "{input.stem} {{input.stem}} {{input.stem} {input.stems}";
        assert_eq!(fill_names(&escape_stem(text), "a.txt"), text);
    }

    #[test]
    fn a_misspelt_name_is_found() {
        assert_eq!(unknown_name("{input.stem}{input.ext}"), Some("input.ext"));
        assert_eq!(
            unknown_name("${input.a} {{input.a}} {input.a()} {input"),
            None
        );
    }

    #[test]
    fn columns_follow_the_same_rules_and_cells_stay_text() {
        let row = Row::from([("a".into(), "{a b}".into()), ("a b".into(), "2".into())]);
        let text = "{a}{a b} {{a}} {{{a b}}} ${a} {b} {a {} {\"k\":{a b}}";
        let filled = "{a b}2 {a} {2} ${a} {b} {a {} {\"k\":2}";
        assert_eq!(fill_columns(text, &row), filled);
    }

    #[test]
    fn a_value_is_not_searched_for_placeholders() {
        let filled = fill("{input}", |_| "/in/input.{index}");
        assert_eq!(filled, "/in/input.{index}");
    }
}
