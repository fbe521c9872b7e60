//! The paths by which a file names other modules of its crate, in `use` lines and in code.

use crate::outline::{Outline, Token};

/// A path, as seen from the root of the crate.
pub struct Import<'a> {
    pub line: usize,
    pub path: Vec<&'a str>,
    /// The name under which a `pub use` hands the item on.
    pub exported_as: Option<&'a str>,
}

/// The paths outside tests that begin with `crate`, `super`, `self` or a child of `module`.
pub fn imports<'a>(file: &'a Outline, module: &[&'a str]) -> Vec<Import<'a>> {
    let tokens = file.tokens.as_slice();
    let declarations = tokens
        .array_windows()
        .filter(|[word, _]| word.text == "mod");
    let mut starts = Vec::from_iter(declarations.map(|[_, name]| name.text.as_str()));
    starts.extend(["crate", "super", "self"]);
    let mut imports = Vec::new();
    let mut rest = tokens;
    while let [first, second, third, ..] = rest {
        let before = &tokens[..tokens.len() - rest.len()];
        let is_start = starts.contains(&first.text.as_str())
            && (second.text == ":" && third.text == ":")
            && !matches!(before, [.., a, b] if a.text == ":" && b.text == ":");
        if !is_start || file.is_test_line(first.line) {
            rest = &rest[1..];
            continue;
        }
        let is_export =
            matches!(before, [.., a, b] if matches!(&*a.text, "pub" | ")") && b.text == "use");
        for (path, name) in read_tree(&mut rest, module.to_vec()) {
            imports.push(Import {
                line: first.line,
                path,
                exported_as: name.filter(|_| is_export),
            });
        }
    }
    imports
}

/// A path, and the name that it gets in the file.
type Leaf<'a> = (Vec<&'a str>, Option<&'a str>);

/// Reads `a::b` or `a::{b, c::d}` from the front of `rest`, and returns each leaf below `path`.
fn read_tree<'a>(rest: &mut &'a [Token], mut path: Vec<&'a str>) -> Vec<Leaf<'a>> {
    while let Some(token) = rest.split_off_first() {
        match token.text.as_str() {
            "{" => return read_group(rest, &path),
            "crate" => path.clear(),
            "super" => path.truncate(path.len().saturating_sub(1)),
            "self" => {}
            name => path.push(name),
        }
        if !(skip(rest, ":") && skip(rest, ":")) {
            break;
        }
    }
    let name = if skip(rest, "as") {
        rest.split_off_first().map(|name| name.text.as_str())
    } else {
        path.last().copied()
    };
    vec![(path, name)]
}

fn read_group<'a>(rest: &mut &'a [Token], path: &[&'a str]) -> Vec<Leaf<'a>> {
    let mut leaves = Vec::new();
    while !rest.is_empty() && !skip(rest, "}") {
        leaves.extend(read_tree(rest, path.to_vec()));
        skip(rest, ",");
    }
    leaves
}

/// Takes the next token if it is `text`.
fn skip(rest: &mut &[Token], text: &str) -> bool {
    rest.first().is_some_and(|token| token.text == text) && rest.split_off_first().is_some()
}
