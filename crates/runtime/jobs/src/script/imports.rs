//! Finds the imports in Python's source. It knows comments, strings and brackets, but no grammar,
//! so it accepts every version of the language, and leaves syntax errors to Python.

/// A dotted name that may be a module. `from a import b` gives `a.b`.
#[derive(Debug)]
pub struct Import<'a> {
    /// The number of leading dots.
    pub level: usize,
    pub names: Vec<&'a str>,
    /// Counted from 1.
    pub line: usize,
    /// Whether it is outside of every block, such as `try`, `if` or a function.
    pub is_certain: bool,
}

/// The imports of a text whose lines end in LF.
pub fn of(text: &str) -> Vec<Import<'_>> {
    let mut imports = Vec::new();
    let mut rest = text;
    let mut line = 1;
    while !rest.is_empty() {
        let (tokens, len) = logical_line(rest);
        let is_certain = !rest.starts_with([' ', '\t']) && !tokens.contains(&":");
        for statement in tokens.split(|token| matches!(*token, ";" | ":")) {
            imports.extend(
                stated(statement)
                    .iter()
                    .map(|it| Import::new(it, line, is_certain)),
            );
        }
        imports.extend(
            quoted(&tokens)
                .iter()
                .map(|it| Import::new(it, line, false)),
        );
        line += rest[..len].matches('\n').count();
        rest = &rest[len..];
    }
    imports
}

impl<'a> Import<'a> {
    fn new(tokens: &[&'a str], line: usize, is_certain: bool) -> Self {
        let names = tokens.iter().copied().take_while(|&token| token != "as");
        Self {
            level: tokens.iter().take_while(|&&token| token == ".").count(),
            // A name becomes part of a path, which must not lead out of the script's folder.
            names: Vec::from_iter(names.filter(|it| !it.is_empty() && it.chars().all(is_of_name))),
            line,
            is_certain,
        }
    }
}

/// The tokens of each name that a statement imports.
fn stated<'a>(statement: &[&'a str]) -> Vec<Vec<&'a str>> {
    let mut halves = statement.splitn(2, |&token| token == "import");
    match (halves.next(), halves.next()) {
        (Some(package @ [] | ["from", package @ ..]), Some(names)) => {
            let names = names.split(|&token| token == ",");
            names.map(|name| [package, name].concat()).collect()
        }
        _ => Vec::new(),
    }
}

/// The same for names in strings: of `import_module`, and of `__all__`, which `import *` loads.
fn quoted<'a>(tokens: &[&'a str]) -> Vec<Vec<&'a str>> {
    if let ["__all__", rest @ ..] = tokens {
        let names = rest.iter().copied().filter_map(unquote);
        return names.map(|name| vec![".", name]).collect();
    }
    let names = tokens.windows(4).filter_map(|call| match call {
        ["import_module" | "__import__", "(", name, ")"] => unquote(name),
        _ => None,
    });
    names.map(|name| name.split('.').collect()).collect()
}

fn unquote(token: &str) -> Option<&str> {
    token.strip_prefix(['"', '\''])?.strip_suffix(['"', '\''])
}

fn is_of_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_' || !character.is_ascii()
}

/// The tokens up to the first line end outside of brackets, and the number of bytes up to there.
fn logical_line(text: &str) -> (Vec<&str>, usize) {
    let mut tokens = Vec::new();
    let mut depth = 0_usize;
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let len = match first {
            '#' => rest.find('\n'),
            '"' | '\'' => string_len(rest.as_bytes()),
            '\\' if rest.starts_with("\\\n") => Some(2),
            _ if is_of_name(first) => rest.find(|next| !is_of_name(next)),
            _ => Some(1),
        };
        let (token, after) = rest.split_at(len.unwrap_or(rest.len()));
        rest = after;
        match first {
            '\n' if depth == 0 => break,
            '\n' | ' ' | '\t' | '\x0c' | '#' | '\\' => continue,
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        tokens.push(token);
    }
    (tokens, text.len() - rest.len())
}

/// The length of the string at the start, with its quotes. `None` if it never ends.
fn string_len(text: &[u8]) -> Option<usize> {
    let is_long = text.starts_with(&[text[0]; 3]);
    let quote = &text[..if is_long { 3 } else { 1 }];
    let mut at = quote.len();
    loop {
        match text.get(at)? {
            b'\\' => at += 2,
            b'\n' if !is_long => return Some(at),
            _ if text[at..].starts_with(quote) => return Some(at + quote.len()),
            _ => at += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `?` marks an import that is not certain.
    const CASES: &[(&str, &str)] = &[
        ("import a, b.c as d; import größe", "a b.c größe"),
        ("from a import (b as x,  # )\n  c)\nimport d", "a.b a.c d"),
        ("from .. import a\nfrom .b import *", "..a .b"),
        ("import a, \\\n  b", "a b"),
        ("try:\n\timport a\nexcept E: import b; import c", "a? b? c?"),
        ("'''\nimport a\n'''\n# import b\nx = \"\\\"; import c\"", ""),
        ("x = '(' '\\é'\nraise E from e\nimport a", "a"),
        ("x = f\"{d[\"k\"]}\"\nimport a", "a"),
        ("m = importlib.import_module('a.b')", "a.b?"),
        ("__all__ = ['a', '../b']", ".a? .?"),
    ];

    #[test]
    fn imports_are_found_in_code_only() {
        for (text, expected) in CASES {
            let found = of(text).into_iter().map(|import| {
                let mark = if import.is_certain { "" } else { "?" };
                ".".repeat(import.level) + &import.names.join(".") + mark
            });
            assert_eq!(Vec::from_iter(found).join(" "), *expected, "{text}");
        }
    }

    #[test]
    fn a_text_may_end_anywhere() {
        for (text, _) in CASES {
            for (end, _) in text.char_indices() {
                assert!(of(&text[..end]).len() <= of(text).len(), "{text}");
            }
        }
    }
}
