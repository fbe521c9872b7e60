//! The modules of `node` and of the binary point one way. A table at the top of each crate's root
//! gives their order.

use crate::imports::{Import, imports};
use crate::{Finding, Outline, outline::by_crate};

const CRATES: [&str; 2] = ["crates/runtime/node", "bin/pocketmesh"];

/// Finds imports that point upwards, and modules that the table lacks.
pub fn check(outlines: &[Outline]) -> Vec<Finding> {
    let crates = by_crate(outlines);
    let mut findings = Vec::new();
    for files in CRATES.iter().filter_map(|folder| crates.get(folder)) {
        let (roots, others): (Vec<_>, Vec<_>) = files
            .iter()
            .filter_map(|file| Some((file, file.module()?.1)))
            .partition(|(_, module)| module.is_empty());
        let order = Vec::from_iter(roots.iter().flat_map(|(root, _)| table(root)));
        for (file, module) in others {
            findings.extend(check_file(file, &module, &order));
        }
    }
    findings
}

/// The first column of the table, from the top module to the bottom one.
fn table(root: &Outline) -> Vec<&str> {
    let rows = root
        .comments
        .iter()
        .flat_map(|comment| comment.text.lines());
    rows.filter_map(|row| row.split_once("| `")?.1.split('`').next())
        .collect()
}

fn check_file(file: &Outline, module: &[&str], order: &[&str]) -> Vec<Finding> {
    let Some(place) = order.iter().position(|name| *name == module[0]) else {
        let message = format!(
            "`{}` has no layer: add it to the table at the top of the crate",
            module[0]
        );
        return vec![Finding::of_file(&file.path, message)];
    };
    let mut findings = Vec::new();
    for Import { line, path, .. } in imports(file, module) {
        if path
            .first()
            .is_some_and(|top| !order[place..].contains(top))
        {
            let message = format!(
                "`{}` is not below this file: move what both need down, or pass it in",
                path.join("::")
            );
            findings.push(Finding::at(&file.path, line, message));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOT: &str = "//! | `driver` | a |\n//! | `services` | b |\n//! | `home` | c |\n";

    fn count(name: &str, text: &str) -> usize {
        let outline =
            |name, text| Outline::of(&format!("{}/src/{name}.rs", CRATES[0]), text).unwrap();
        check(&[outline("lib", ROOT), outline(name, text)]).len()
    }

    #[test]
    fn an_upward_import_is_found_however_it_is_written() {
        for text in [
            "use crate::driver::Driver;",
            "use crate::{home::{A as B, C}, driver};",
            "use super::super::driver::Driver;",
            "use crate::ExportedDriver;",
            "fn f() { crate::driver::ask(); }",
        ] {
            assert_eq!(count("services/exit", text), 1, "{text}");
        }
    }

    #[test]
    fn imports_of_the_same_module_and_of_lower_ones_pass() {
        let text = "use super::Context; pub(crate) use crate::{home::driver, services::A};";
        assert_eq!(count("services/exit", text), 0);
    }

    #[test]
    fn a_module_without_a_layer_is_found() {
        assert_eq!(count("new", ""), 1);
    }
}
