//! The layout of the repository: the top level has only its known entries, every page of
//! `specs/protocol/` describes a module, and ARCHITECTURE.md stays short.

use std::collections::BTreeSet;

use crate::Finding;

/// The known entries of the top level, besides those whose names begin with a dot.
const TOP_LEVEL: [&str; 16] = [
    "Cargo.toml",
    "Cargo.lock",
    "README.md",
    "ARCHITECTURE.md",
    "CONTRIBUTING.md",
    "CHANGELOG.md",
    "LICENSE-MIT",
    "LICENSE-APACHE",
    "clippy.toml",
    "deny.toml",
    "pyproject.toml",
    "rustfmt.toml",
    "justfile",
    "crates",
    "bin",
    "specs",
];
/// The simulator, with its scenarios and seeds.
const SIMULATIONS: &str = "simulations";
/// The pages that concern all modules.
const COMMON_PAGES: [&str; 1] = ["security"];
/// The page that lists the others.
pub const INDEX: &str = "specs/protocol/README.md";
/// The length of ARCHITECTURE.md, as `wc` counts it. A newcomer reads that in a quarter of an hour.
const WORDS_MAX: usize = 2500;

/// Finds entries that do not belong at the top level.
pub fn check_top_level<'a>(entries: impl IntoIterator<Item = &'a str>) -> Vec<Finding> {
    let foreign = |entry: &&str| {
        let is_known = TOP_LEVEL.contains(entry) || *entry == SIMULATIONS;
        !is_known && !entry.starts_with('.')
    };
    let message = "does not belong at the top level: move it into the crate or folder that uses it";
    entries
        .into_iter()
        .filter(foreign)
        .map(|entry| Finding::of_file(entry, message))
        .collect()
}

/// Finds an ARCHITECTURE.md that is too long.
pub fn check_length(architecture: &str) -> Option<Finding> {
    let words = architecture.split_whitespace().count();
    let message =
        format!("has {words} words, but the budget is {WORDS_MAX}: move details to specs");
    (words > WORDS_MAX).then(|| Finding::of_file("ARCHITECTURE.md", message))
}

/// Finds pages of `specs/protocol/` that are not named after a module or crate, pages that the
/// [`INDEX`] does not link, and its links to missing pages.
///
/// `pages` and `sources` are relative to the root of the repository.
pub fn check_pages<'a>(
    pages: &[String],
    sources: impl IntoIterator<Item = &'a str>,
    index: &str,
) -> Vec<Finding> {
    let sources = sources.into_iter().filter(|path| path.contains("/src/"));
    let modules = Vec::from_iter(sources.flat_map(|path| path.split(['/', '.'])));
    let links = index.split(['(', ')', '#']);
    let links = links.filter_map(|link| link.strip_suffix(".md"));
    let mut linked = BTreeSet::from_iter(links.filter(|link| !link.contains(['/', ' '])));
    let mut findings = Vec::new();
    for page in pages.iter().filter(|page| *page != INDEX) {
        let name = page.trim_prefix("specs/protocol/").trim_suffix(".md");
        if !COMMON_PAGES.contains(&name) && !modules.contains(&name.replace('-', "_").as_str()) {
            let message = format!(
                "describes no module: name the page after a module or crate, since `{name}` is none"
            );
            findings.push(Finding::of_file(page, message));
        }
        if !linked.remove(name) {
            let message = format!("is missing from {INDEX}: link it there");
            findings.push(Finding::of_file(page, message));
        }
    }
    for name in linked {
        let message = format!("links to {name}.md, which does not exist: remove the link");
        findings.push(Finding::of_file(INDEX, message));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_entries_of_the_top_level_are_found() {
        let found = check_top_level(["Cargo.toml", ".ci", "simulations", "notes.md", "scripts"]);
        assert_eq!(
            found
                .iter()
                .map(|finding| finding.path.as_str())
                .collect::<Vec<_>>(),
            ["notes.md", "scripts"]
        );
    }

    fn found(name: &str, index: &str) -> usize {
        let sources = ["crates/services/exit/engine/src/proxy/socks.rs"];
        check_pages(&[format!("specs/protocol/{name}.md")], sources, index).len()
    }

    #[test]
    fn a_page_is_named_after_a_module_or_a_crate() {
        for (name, count) in [("exit", 0), ("proxy", 0), ("socks", 0), ("exits", 1)] {
            assert_eq!(found(name, &format!("[a]({name}.md)")), count, "{name}");
        }
    }

    #[test]
    fn the_index_links_all_pages_and_no_missing_one() {
        assert_eq!(found("exit", "nothing about it"), 1);
        assert_eq!(found("exit", "[a](exit.md), [b](offers.md)"), 1);
        assert_eq!(found("exit", "[a](exit.md), [b](../reasons.md)"), 0);
    }

    #[test]
    fn a_long_architecture_is_found() {
        assert!(check_length(&"word ".repeat(WORDS_MAX)).is_none());
        assert!(check_length(&"word ".repeat(WORDS_MAX + 1)).is_some());
    }
}
