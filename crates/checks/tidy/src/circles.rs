//! No two files of a crate import each other, directly or through others. So a reader can
//! understand each file from the ones below it.
//!
//! A parent and its child are files like any others, but `mod` lines and the `pub use` of a child
//! are no imports. An import of a re-exported item counts for the file that defines it. The ratchet
//! lists the crates that still have circles.

use std::collections::{BTreeMap, BTreeSet};

use crate::imports::imports;
use crate::ratchet::{self, Ratchet};
use crate::{Finding, Outline, outline::by_crate};

/// For each file, the files that it imports, with the first line that does so.
type Graph<'a> = BTreeMap<&'a str, BTreeMap<&'a str, usize>>;

/// Finds each import that is part of a circle, and exceptions that are out of date.
pub fn check(outlines: &[Outline], ratchet: &Ratchet) -> Vec<Finding> {
    let crates = by_crate(outlines).into_iter();
    let mut found = BTreeMap::from_iter(crates.map(|(folder, files)| (folder, circles(&files))));
    let mut findings = Vec::new();
    for folder in &ratchet.circles {
        if found.remove(folder.as_str()).unwrap_or_default().is_empty() {
            let message = format!("{folder} has no circle: delete it from `circles`");
            findings.push(Finding::of_file(ratchet::PATH, message));
        }
    }
    findings.extend(found.into_values().flatten());
    findings
}

fn circles(files: &[&Outline]) -> Vec<Finding> {
    let graph = graph(files);
    let mut findings = Vec::new();
    for (&from, imported) in &graph {
        for (to, &line) in imported.iter().filter(|(to, _)| leads_to(to, from, &graph)) {
            let message = format!(
                "the imports of {to} lead back here: move what both need to a file below them"
            );
            findings.push(Finding::at(from, line, message));
        }
    }
    findings
}

fn graph<'a>(files: &[&'a Outline]) -> Graph<'a> {
    let modules = files
        .iter()
        .filter_map(|&file| Some((file.module()?.1, file)));
    let modules = BTreeMap::from_iter(modules);
    let mut exports = BTreeMap::new();
    let mut uses = Vec::new();
    for (module, file) in &modules {
        for import in imports(file, module) {
            if let Some(name) = import.exported_as {
                exports.insert([module, &[name][..]].concat(), import.path.clone());
            }
            if import.exported_as.is_none() || !import.path.starts_with(module) {
                uses.push((file.path.as_str(), import));
            }
        }
    }
    let mut graph = Graph::new();
    for (from, import) in uses {
        let to = defining_file(&import.path, &modules, &exports);
        if let Some(to) = to.filter(|&to| to != from) {
            let imported = graph.entry(from).or_default();
            imported.entry(to).or_insert(import.line);
        }
    }
    graph
}

/// The file with the longest part of `path` as its module, unless that file only hands the item on.
fn defining_file<'a>(
    path: &[&'a str],
    modules: &BTreeMap<Vec<&'a str>, &'a Outline>,
    exports: &BTreeMap<Vec<&'a str>, Vec<&'a str>>,
) -> Option<&'a str> {
    let depth = (0..=path.len()).rfind(|&depth| modules.contains_key(&path[..depth]))?;
    match path.get(..=depth).and_then(|item| exports.get(item)) {
        Some(origin) if origin != path => defining_file(origin, modules, exports),
        _ => Some(&modules[&path[..depth]].path),
    }
}

/// Whether `start` imports `goal`, directly or through others.
fn leads_to<'a>(start: &'a str, goal: &str, graph: &Graph<'a>) -> bool {
    let mut reached = BTreeSet::new();
    let mut waiting = vec![start];
    while let Some(file) = waiting.pop() {
        if file == goal {
            return true;
        }
        if reached.insert(file) {
            waiting.extend(graph.get(file).into_iter().flat_map(BTreeMap::keys));
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The findings if this file joins a crate without any.
    fn count(name: &str, text: &str, ratchet: &str) -> usize {
        let files = [
            ("lib", "mod a; mod b; pub use a::{A, low::Low as Lowest};"),
            ("a", "mod low; mod part; fn f() { part::f(); }"),
            ("a/low", ""),
            ("a/part", ""),
            ("b", "use crate::A;"),
            (name, text),
        ];
        let files = files.map(|(name, text)| Outline::of(&format!("x/src/{name}.rs"), text));
        let ratchet = Ratchet::parse(ratchet).unwrap();
        check(&files.map(Result::unwrap), &ratchet).len()
    }

    #[test]
    fn each_import_of_a_circle_is_found() {
        for (text, findings) in [
            ("use super::A;", 2),
            ("use crate::A;", 2),
            ("fn f() { crate::b::f(); }", 3),
            ("use super::low; use crate::Lowest;", 0),
            ("#[cfg(test)] mod tests { use crate::A; }", 0),
        ] {
            assert_eq!(count("a/part", text, ""), findings, "{text}");
        }
    }

    #[test]
    fn a_crate_is_tolerated_only_while_it_has_a_circle() {
        assert_eq!(count("a/part", "use super::A;", "circles = ['x']"), 0);
        assert_eq!(count("a/part", "", "circles = ['x']"), 1);
    }
}
