//! The layout of the repository: the top level has only its known entries, and every page of
//! `specs/protocol/` describes a module.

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

/// Finds pages of `specs/protocol/` that are not named after a module or crate, pages that
/// ARCHITECTURE.md does not link, and its links to missing pages.
///
/// `pages` and `sources` are relative to the root of the repository.
pub fn check_pages<'a>(
    pages: &[String],
    sources: impl IntoIterator<Item = &'a str>,
    architecture: &str,
) -> Vec<Finding> {
    let modules: Vec<_> = sources.into_iter().flat_map(modules_of).collect();
    let mut findings = Vec::new();
    for page in pages {
        let name = page_name(page);
        if !COMMON_PAGES.contains(&name) && !modules.contains(&name.replace('-', "_").as_str()) {
            let message = format!(
                "describes no module: name the page after a module or crate, since `{name}` is none"
            );
            findings.push(Finding::of_file(page, message));
        }
        if !architecture.contains(page.as_str()) {
            findings.push(Finding::of_file(
                page,
                "is missing from the list of specifications in ARCHITECTURE.md: link it there",
            ));
        }
    }
    findings.extend(broken_links(pages, architecture));
    findings
}

fn broken_links<'a>(
    pages: &'a [String],
    architecture: &'a str,
) -> impl Iterator<Item = Finding> + 'a {
    let numbered = architecture.lines().enumerate();
    let links =
        numbered.flat_map(|(at, line)| line.split(['(', ')', ' ']).map(move |word| (at + 1, word)));
    let broken = links.filter(|(_, word)| {
        let name = word.strip_prefix("specs/protocol/").unwrap_or_default();
        let is_page = name.ends_with(".md") && !name.contains('/');
        is_page && pages.iter().all(|page| page != word)
    });
    broken.map(|(line, word)| {
        Finding::at(
            "ARCHITECTURE.md",
            line,
            format!("links to {word}, which does not exist: write the page or remove the link"),
        )
    })
}

fn page_name(page: &str) -> &str {
    let file = page.rsplit('/').next().unwrap_or(page);
    file.trim_suffix(".md")
}

/// The names of modules in the path of a source file: its crate, its folders and the file itself.
fn modules_of(source: &str) -> Vec<&str> {
    let Some((crate_path, module_path)) = source.split_once("/src/") else {
        return Vec::new();
    };
    let crate_name = crate_path.rsplit('/').next();
    let modules = module_path.split('/').map(|part| part.trim_suffix(".rs"));
    crate_name.into_iter().chain(modules).collect()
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

    fn found(page: &str, architecture: &str) -> usize {
        let sources = [
            "crates/core/protocol/src/compute/auction.rs",
            "crates/core/protocol/src/compute/verification/replicas.rs",
        ];
        check_pages(&[page.to_owned()], sources, architecture).len()
    }

    #[test]
    fn a_page_is_named_after_a_module_or_a_crate() {
        for page in [
            "specs/protocol/auction.md",
            "specs/protocol/verification.md",
            "specs/protocol/replicas.md",
            "specs/protocol/protocol.md",
        ] {
            assert_eq!(found(page, page), 0, "{page}");
        }
        assert_eq!(
            found("specs/protocol/auctions.md", "specs/protocol/auctions.md"),
            1
        );
    }

    #[test]
    fn a_link_to_a_missing_page_is_found() {
        let found = check_pages(
            &[],
            [],
            "The specs:\n[offers](specs/protocol/offers.md), [vectors](specs/vectors).",
        );
        assert_eq!(found.len(), 1);
        assert_eq!(
            (found[0].path.as_str(), found[0].line),
            ("ARCHITECTURE.md", Some(2))
        );
    }

    #[test]
    fn a_page_that_is_not_linked_is_found() {
        assert_eq!(found("specs/protocol/auction.md", "nothing about it"), 1);
    }
}
