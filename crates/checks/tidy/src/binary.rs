//! The structure of the binary: its modules import each other in no circle, the modules below the
//! commands import no command, and no folder of shared modules grows into a heap.

use crate::{Finding, Outline, layers::imports};
use std::collections::{BTreeMap, BTreeSet};

const SOURCES: &str = "bin/pocketmesh/src/";

/// The most modules in one folder. Guess: a reader still sees what that many have in common.
const MODULES_MAX: usize = 16;

/// These have a file for each command, so they grow with the command line.
const BY_COMMAND: [&str; 2] = ["cli", "commands"];

/// The path of a module, from the root of the crate.
type Module<'a> = Vec<&'a str>;

/// What each module imports.
type Graph<'a> = BTreeMap<&'a [&'a str], BTreeSet<&'a [&'a str]>>;

/// A place where a module imports another of the same folder, or a part of it.
struct Import<'a> {
    file: &'a str,
    line: usize,
    from: Module<'a>,
    to: Module<'a>,
}

/// Finds each import that is part of a circle or points upwards, and each folder that is too full.
pub fn check(outlines: &[Outline]) -> Vec<Finding> {
    let files = outlines.iter().filter(|file| !file.is_test_file());
    let files = Vec::from_iter(files.filter_map(|file| Some((file, module_of(file)?))));
    let all = files
        .iter()
        .flat_map(|(file, module)| imports_of(file, module));
    // The commands import nearly everything, so an import of them would put all others in a circle.
    let (upwards, others): (Vec<_>, Vec<_>) = all.partition(|import| import.to == ["commands"]);
    let mut findings = Vec::from_iter(upwards.iter().map(|import| {
        let message = "the commands are above this file: move what both need to a shared module";
        Finding::at(import.file, import.line, message)
    }));
    findings.extend(circles(&others));
    findings.extend(heaps(files.iter().map(|(_, module)| module)));
    findings
}

/// `None` outside the binary, and for its root.
fn module_of(file: &Outline) -> Option<Module<'_>> {
    let name = file.path.strip_prefix(SOURCES)?.strip_suffix(".rs")?;
    (name != "main").then(|| name.split('/').collect())
}

/// An import counts between the two modules at which the paths part: `job::script` imports
/// `job::sources`, but `job` as a whole imports `ui`. The parts of one command or of one shared
/// module may use each other freely.
fn imports_of<'a>(file: &'a Outline, module: &[&'a str]) -> Vec<Import<'a>> {
    imports(file, module)
        .into_iter()
        .filter_map(|(line, path)| {
            let depth = module.iter().zip(&path).take(2).position(|(a, b)| a != b)?;
            Some(Import {
                file: &file.path,
                line,
                from: module[..=depth].to_vec(),
                to: path[..=depth].to_vec(),
            })
        })
        .collect()
}

fn circles(all: &[Import<'_>]) -> Vec<Finding> {
    let mut graph = Graph::new();
    for import in all {
        let imported = graph.entry(import.from.as_slice()).or_default();
        imported.insert(import.to.as_slice());
    }
    all.iter()
        .filter(|import| leads_to(&import.to, &import.from, &graph))
        .map(|import| {
            let message = format!(
                "the imports of `{}` lead back to `{}`: move what both need to a module below them",
                import.to.join("::"),
                import.from.join("::")
            );
            Finding::at(import.file, import.line, message)
        })
        .collect()
}

/// Whether `start` imports `goal`, directly or through others.
fn leads_to<'a>(start: &'a [&'a str], goal: &[&str], graph: &Graph<'a>) -> bool {
    let mut reached = BTreeSet::new();
    let mut waiting = vec![start];
    while let Some(module) = waiting.pop() {
        if module == goal {
            return true;
        }
        if reached.insert(module) {
            waiting.extend(graph.get(module).into_iter().flatten());
        }
    }
    false
}

fn heaps<'a>(modules: impl Iterator<Item = &'a Module<'a>>) -> Vec<Finding> {
    let mut counts = BTreeMap::<String, usize>::new();
    let shared = modules.filter(|module| !BY_COMMAND.contains(&module[0]));
    for (_, folder) in shared.filter_map(|module| module.split_last()) {
        *counts.entry(folder.join("/")).or_default() += 1;
    }
    counts
        .into_iter()
        .filter(|(_, count)| *count > MODULES_MAX)
        .map(|(folder, count)| {
            let message = format!(
                "has {count} modules, and {MODULES_MAX} are allowed: move those that belong \
                 together into a folder, and say in its `//!` what belongs there"
            );
            Finding::of_file(format!("{SOURCES}{folder}"), message)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outline(name: &str, text: &str) -> Outline {
        Outline::of(&format!("{SOURCES}{name}.rs"), text).unwrap()
    }

    /// The findings if this file joins a tree without any.
    fn count(name: &str, text: &str) -> usize {
        let files = [
            ("main", "use crate::commands::dispatch;"),
            ("commands/edge", "use super::site; use crate::job::script;"),
            ("commands/site/publish", "use crate::commands::storage::A;"),
            ("job/script", "use crate::job::sources::A;"),
            ("job/sources/remote", "use crate::ui::activity::A;"),
            ("ui/question", "use crate::context::A;"),
            (name, text),
        ];
        check(&files.map(|(name, text)| outline(name, text))).len()
    }

    #[test]
    fn each_import_of_a_circle_of_commands_is_found() {
        assert_eq!(count("commands/site", "fn f() { super::edge::cost(); }"), 2);
        assert_eq!(count("commands/storage/put", "use super::super::edge;"), 3);
    }

    #[test]
    fn a_circle_within_a_folder_is_found() {
        assert_eq!(count("job/sources", "use super::script::Script;"), 2);
    }

    #[test]
    fn a_circle_of_folders_is_found_even_if_their_modules_form_none() {
        assert_eq!(count("ui/report", "use crate::job::gain;"), 2);
        assert_eq!(count("context", "use crate::job::gain;"), 3);
    }

    #[test]
    fn a_module_may_build_on_others_and_on_its_own_parts() {
        assert_eq!(count("commands/status", "use super::{edge, site};"), 0);
        assert_eq!(count("commands/storage/put", "use super::paths;"), 0);
        assert_eq!(count("job/program", "use crate::{job::script, ui};"), 0);
        assert_eq!(count("job/sources/checks", "use super::{A, remote};"), 0);
    }

    #[test]
    fn a_module_below_the_commands_imports_none() {
        let text = "use crate::{commands::storage, outcome};";
        assert_eq!(count("job/sources", text), 1);
    }

    #[test]
    fn a_heap_of_shared_modules_is_found() {
        let findings = |folder: &str, modules: usize| {
            let files = (0..modules).map(|number| outline(&format!("{folder}m{number}"), ""));
            check(&Vec::from_iter(files)).len()
        };
        for folder in ["", "job/"] {
            assert_eq!(findings(folder, MODULES_MAX), 0, "{folder}");
            assert_eq!(findings(folder, MODULES_MAX + 1), 1, "{folder}");
        }
        assert_eq!(findings("commands/", MODULES_MAX + 1), 0);
    }
}
