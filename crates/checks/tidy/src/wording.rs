//! Things that no source file may contain, and that clippy does not find: markers of unfinished
//! work, modules with empty names, and glob re-exports.

use crate::{Finding, Outline};

/// Module names that say nothing about the contents.
const EMPTY_NAMES: [&str; 6] = ["utils", "util", "helpers", "common", "misc", "manager"];
/// Markers of unfinished work in comments.
const MARKERS: [&str; 2] = ["TODO", "FIXME"];

/// Finds everything that no source file may contain.
pub fn check(outlines: &[Outline]) -> Vec<Finding> {
    let rules = [markers, empty_names, glob_exports];
    outlines
        .iter()
        .flat_map(|outline| rules.iter().flat_map(move |rule| rule(outline)))
        .collect()
}

fn at_lines(
    outline: &Outline,
    lines: impl IntoIterator<Item = usize>,
    message: &str,
) -> Vec<Finding> {
    lines
        .into_iter()
        .map(|line| Finding::at(&outline.path, line, message))
        .collect()
}

fn markers(outline: &Outline) -> Vec<Finding> {
    let marked = outline.comments.iter().flat_map(|comment| {
        let lines = comment.text.lines().enumerate();
        lines
            .filter(|(_, text)| words(text).any(|word| MARKERS.contains(&word)))
            .map(|(at, _)| comment.line + at)
    });
    at_lines(
        outline,
        marked,
        "a marker of unfinished work: finish it, or open an issue and delete the marker",
    )
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_')
}

fn empty_names(outline: &Outline) -> Vec<Finding> {
    let lines = EMPTY_NAMES
        .iter()
        .flat_map(|name| outline.lines_with(&["mod", name]));
    at_lines(
        outline,
        lines,
        "a module name that says nothing: name the module after the one thing that it is for",
    )
}

fn glob_exports(outline: &Outline) -> Vec<Finding> {
    let texts: Vec<_> = outline
        .tokens
        .iter()
        .map(|token| token.text.as_str())
        .collect();
    let lines = (0..texts.len())
        .filter(|&at| is_glob_export(&texts[at..]))
        .map(|at| outline.tokens[at].line);
    at_lines(
        outline,
        lines,
        "a glob re-export: name each item, so that readers see what the crate exports",
    )
}

/// Whether `tokens` begin with a glob re-export: `pub use` or `pub(crate) use`, with a `*` before
/// the `;`.
fn is_glob_export(tokens: &[&str]) -> bool {
    let after_visibility = match tokens {
        ["pub", "(", rest @ ..] => rest
            .iter()
            .position(|&token| token == ")")
            .map(|close| &rest[close + 1..]),
        ["pub", rest @ ..] => Some(rest),
        _ => None,
    };
    let Some(["use", path @ ..]) = after_visibility else {
        return false;
    };
    path.iter()
        .take_while(|&&token| token != ";")
        .any(|&token| token == "*")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Vec<usize> {
        let outline = Outline::of("crates/x/src/a.rs", text).unwrap();
        check(&[outline])
            .into_iter()
            .filter_map(|finding| finding.line)
            .collect()
    }

    #[test]
    fn markers_in_all_kinds_of_comments_are_found() {
        assert_eq!(
            found("/// Docs.\n/// TODO: more\nfn f() {} // FIXME\n/* first\n TODO second */"),
            [2, 3, 5]
        );
        assert!(found("const NAME: &str = \"TODO\"; // TODOS is another word\n").is_empty());
    }

    #[test]
    fn empty_module_names_are_found() {
        assert_eq!(
            found("mod utils;\npub mod helpers { mod misc; }"),
            [1, 2, 2]
        );
        assert!(found("mod utilisation;").is_empty());
    }

    #[test]
    fn glob_re_exports_are_found_and_glob_imports_in_tests_are_not() {
        assert_eq!(
            found("pub use id::*;\npub(crate) use a::{b, c::*};\npub(in crate::x) use y::*;"),
            [1, 2, 3]
        );
        assert!(found("use super::*;\npub use id::Hash;\npub const N: u32 = 2 * 3;").is_empty());
    }
}
