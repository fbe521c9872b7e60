//! The commands of the binary import each other in no circle, and the modules below them import no
//! command.

use crate::{Finding, Outline, layers::imports};
use std::collections::BTreeSet;

const SOURCES: &str = "bin/pocketmesh/src/";

/// A place where a command is imported from outside itself.
struct Import<'a> {
    file: &'a str,
    line: usize,
    /// `None` in a module below the commands.
    from: Option<&'a str>,
    to: &'a str,
}

/// Finds each import that is part of a circle, or that points upwards.
pub fn check(outlines: &[Outline]) -> Vec<Finding> {
    let files = outlines.iter().filter(|file| !file.is_test_file());
    let all = Vec::from_iter(files.flat_map(imports_of_commands));
    all.iter()
        .filter_map(|import| check_import(import, &all))
        .collect()
}

fn check_import(import: &Import<'_>, all: &[Import<'_>]) -> Option<Finding> {
    let to = import.to;
    let fault = match import.from {
        None => format!("the command `{to}` is above this file"),
        Some(from) if reached_from(to, all).contains(from) => {
            format!("the imports of the command `{to}` lead back to `{from}`")
        }
        Some(_) => return None,
    };
    let message = format!("{fault}: move what both need to a module in {SOURCES}");
    Some(Finding::at(import.file, import.line, message))
}

fn imports_of_commands(file: &Outline) -> Vec<Import<'_>> {
    let Some(name) = file.path.strip_prefix(SOURCES) else {
        return Vec::new();
    };
    let module = Vec::from_iter(name.trim_end_matches(".rs").split('/'));
    let from = command_of(&module);
    imports(file, &module)
        .into_iter()
        .filter_map(|(line, path)| {
            let to = command_of(&path).filter(|&to| Some(to) != from)?;
            Some(Import {
                file: &file.path,
                line,
                from,
                to,
            })
        })
        .collect()
}

fn command_of<'a>(path: &[&'a str]) -> Option<&'a str> {
    match path {
        ["commands", command, ..] => Some(command),
        _ => None,
    }
}

/// `start`, and all commands that it imports directly or through others.
fn reached_from<'a>(start: &'a str, all: &[Import<'a>]) -> BTreeSet<&'a str> {
    let mut reached = BTreeSet::new();
    let mut waiting = vec![start];
    while let Some(command) = waiting.pop() {
        if reached.insert(command) {
            let own = all.iter().filter(|import| import.from == Some(command));
            waiting.extend(own.map(|import| import.to));
        }
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The findings if this file joins a tree where `edge` imports `site`, and `site` `storage`.
    fn count(name: &str, text: &str) -> usize {
        let files = [
            ("commands/edge", "use super::site;"),
            ("commands/site/publish", "use crate::commands::storage::A;"),
            (name, text),
        ];
        let outlines =
            files.map(|(name, text)| Outline::of(&format!("{SOURCES}{name}.rs"), text).unwrap());
        check(&outlines).len()
    }

    #[test]
    fn each_import_of_a_circle_is_found() {
        assert_eq!(count("commands/site", "fn f() { super::edge::cost(); }"), 2);
        assert_eq!(count("commands/storage/put", "use super::super::edge;"), 3);
    }

    #[test]
    fn a_command_may_build_on_others_and_on_its_own_parts() {
        assert_eq!(count("commands/status", "use super::{edge, site};"), 0);
        assert_eq!(count("commands/storage/put", "use super::paths;"), 0);
    }

    #[test]
    fn a_module_below_the_commands_imports_none() {
        assert_eq!(count("sources", "use crate::{commands::storage, exit};"), 1);
    }
}
