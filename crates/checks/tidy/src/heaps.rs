//! No folder of the modules that commands share grows into a heap.

use crate::{Finding, Outline, pattern::matches_any};
use std::collections::BTreeMap;

const SHARED: &[&str] = &[
    "bin/pocketmesh/src/*",
    "crates/runtime/cli/src/*",
    "crates/runtime/jobs/src/*",
];

/// These have a file for each command, so they grow with the command line.
const BY_COMMAND: &[&str] = &["bin/pocketmesh/src/cli/*", "bin/pocketmesh/src/commands/*"];

/// The most modules in one folder. Guess: a reader still sees what that many have in common.
const MODULES_MAX: usize = 16;

/// Finds each folder that is too full.
pub fn check(outlines: &[Outline]) -> Vec<Finding> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for file in outlines.iter().filter(|file| !file.is_test_file()) {
        if matches_any(SHARED, &file.path)
            && !matches_any(BY_COMMAND, &file.path)
            && file.module().is_some_and(|(_, module)| !module.is_empty())
            && let Some((folder, _)) = file.path.rsplit_once('/')
        {
            *counts.entry(folder).or_default() += 1;
        }
    }
    counts
        .into_iter()
        .filter(|(_, count)| *count > MODULES_MAX)
        .map(|(folder, count)| {
            let message = format!(
                "has {count} modules, and {MODULES_MAX} are allowed: move those that belong \
                 together into a folder, and say in its `//!` what belongs there"
            );
            Finding::of_file(folder, message)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heap_of_shared_modules_is_found() {
        let findings = |folder: &str, modules: usize| {
            let paths =
                (0..modules).map(|number| format!("bin/pocketmesh/src/{folder}m{number}.rs"));
            check(&Vec::from_iter(
                paths.map(|path| Outline::of(&path, "").unwrap()),
            ))
            .len()
        };
        for folder in ["", "peers/"] {
            assert_eq!(findings(folder, MODULES_MAX), 0, "{folder}");
            assert_eq!(findings(folder, MODULES_MAX + 1), 1, "{folder}");
        }
        assert_eq!(findings("commands/", MODULES_MAX + 1), 0);
    }
}
