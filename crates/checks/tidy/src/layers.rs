//! The modules of `node` point one way. The table at the top of its `lib.rs` gives their order.
//!
//! The `settings.rs` of a service is below all of them: any module may import it, and it imports
//! none.

use crate::{Finding, Outline, outline::Token};

const SOURCES: &str = "crates/runtime/node/src/";

/// Finds imports that point upwards, and modules that the table lacks.
pub fn check(outlines: &[Outline]) -> Vec<Finding> {
    let root = outlines
        .iter()
        .find(|file| file.path == format!("{SOURCES}lib.rs"));
    let order = root.map(table).unwrap_or_default();
    let mut findings = Vec::new();
    for file in outlines.iter().filter(|file| !file.is_test_file()) {
        let name = file
            .path
            .strip_prefix(SOURCES)
            .and_then(|name| name.strip_suffix(".rs"));
        if let Some(name) = name.filter(|&name| name != "lib") {
            findings.extend(check_file(file, &Vec::from_iter(name.split('/')), &order));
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
            "`{}` has no layer: add it to the table in {SOURCES}lib.rs",
            module[0]
        );
        return vec![Finding::of_file(&file.path, message)];
    };
    let below = if is_settings(module) {
        &[]
    } else {
        &order[place..]
    };
    let mut findings = Vec::new();
    for (line, path) in imports(file, module) {
        if !is_settings(&path) && path.first().is_some_and(|top| !below.contains(top)) {
            let message = format!(
                "`{}` is not below this file: move what both need down, or pass it in",
                path.join("::")
            );
            findings.push(Finding::at(&file.path, line, message));
        }
    }
    findings
}

fn is_settings(path: &[&str]) -> bool {
    matches!(path, ["services", _, "settings", ..])
}

/// The paths that begin with `crate` or `super`, as seen from the crate's root, with their lines.
pub(crate) fn imports<'a>(file: &'a Outline, module: &[&'a str]) -> Vec<(usize, Vec<&'a str>)> {
    let mut imports = Vec::new();
    let mut rest = file.tokens.as_slice();
    while let [first, second, ..] = rest {
        let is_start = matches!(first.text.as_str(), "crate" | "super") && second.text == ":";
        if is_start && !file.is_test_line(first.line) {
            let paths = read_tree(&mut rest, module.to_vec());
            imports.extend(paths.into_iter().map(|path| (first.line, path)));
        } else {
            rest = &rest[1..];
        }
    }
    imports
}

/// Reads `a::b` or `a::{b, c::d}` from the front of `rest`, and returns each leaf below `path`.
fn read_tree<'a>(rest: &mut &'a [Token], mut path: Vec<&'a str>) -> Vec<Vec<&'a str>> {
    while let Some(token) = rest.split_off_first() {
        match token.text.as_str() {
            "{" => return read_group(rest, &path),
            "crate" => path.clear(),
            "super" => path.truncate(path.len().saturating_sub(1)),
            name => path.push(name),
        }
        if !(skip(rest, ":") && skip(rest, ":")) {
            break;
        }
    }
    vec![path]
}

fn read_group<'a>(rest: &mut &'a [Token], path: &[&'a str]) -> Vec<Vec<&'a str>> {
    let mut leaves = Vec::new();
    while !rest.is_empty() && !skip(rest, "}") {
        leaves.extend(read_tree(rest, path.to_vec()));
        if skip(rest, "as") {
            rest.split_off_first();
        }
        skip(rest, ",");
    }
    leaves
}

/// Takes the next token if it is `text`.
fn skip(rest: &mut &[Token], text: &str) -> bool {
    rest.first().is_some_and(|token| token.text == text) && rest.split_off_first().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOT: &str = "//! | `driver` | a |\n//! | `services` | b |\n//! | `home` | c |\n";

    fn count(name: &str, text: &str) -> usize {
        let outline = |name, text| Outline::of(&format!("{SOURCES}{name}.rs"), text).unwrap();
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
    fn settings_are_below_everything() {
        assert_eq!(
            count("home", "use crate::services::exit::settings::Exit;"),
            0
        );
        assert_eq!(count("home", "use crate::services::exit::Exits;"), 1);
        assert_eq!(count("services/exit/settings", "use super::Exits;"), 1);
    }

    #[test]
    fn a_module_without_a_layer_is_found() {
        assert_eq!(count("new", ""), 1);
    }
}
