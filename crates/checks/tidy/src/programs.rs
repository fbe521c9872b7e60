//! A crate has one program in its folder `tests`. Cargo makes a program of each file there, and each
//! one generates shared code again and is linked by itself.
//!
//! A program that must stay apart has a `[[test]]` in the manifest, with the reason above it. If
//! that keeps it out of a plain `cargo test`, CI must still run and lint it.

use toml::Value;

use crate::{Finding, Outline, manifests::Manifest, pattern::matches};

/// The program that tests the binary. It includes each service's tests of the binary.
const PROCESSES: &str = "bin/pocketmesh/tests/main.rs";

/// Finds crates with several test programs that their manifests do not name. `paths` are those of
/// all Rust files.
pub fn check(manifests: &[Manifest], paths: &[&str]) -> Vec<Finding> {
    let finding = |manifest: &Manifest| {
        let programs = discovered(manifest, paths);
        let message = format!("{programs:?} are a test program each: make them modules of one");
        (programs.len() > 1).then(|| Finding::of_file(&manifest.path, message))
    };
    manifests.iter().filter_map(finding).collect()
}

/// Finds programs that a plain `cargo test` leaves out, and that CI would not run or lint either.
/// `ci` is the text of `.ci/run`.
pub fn check_left_out(manifests: &[Manifest], ci: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    for manifest in manifests {
        for program in declared(manifest) {
            let setting = |key| program.get(key).and_then(Value::as_bool);
            if setting("test") != Some(false) {
                continue;
            }
            let name = name_of(program).unwrap_or_default();
            if !ci.contains(&format!("  suite {name} ")) {
                let message = format!("no step runs `{name}`: call `suite` for it in .ci/run");
                findings.push(Finding::of_file(&manifest.path, message));
            }
            if setting("bench") != Some(true) {
                let message = format!("`clippy --all-targets` skips `{name}`: set `bench = true`");
                findings.push(Finding::of_file(&manifest.path, message));
            }
        }
    }
    findings
}

/// Finds a service's tests of the binary that no program includes. Cargo would ignore them.
pub fn check_included(outlines: &[Outline]) -> Vec<Finding> {
    let program = outlines.iter().filter(|file| file.path == PROCESSES);
    let tokens = Vec::from_iter(program.flat_map(|file| &file.tokens));
    let message = format!("is never run: include it with `#[path]` in {PROCESSES}");
    outlines
        .iter()
        .filter(|file| matches("crates/services/*/tests/processes/mod.rs", &file.path))
        .filter(|file| !tokens.iter().any(|token| token.text.contains(&file.path)))
        .map(|file| Finding::of_file(&file.path, &message))
        .collect()
}

/// The `[[test]]` tables of a manifest.
fn declared(manifest: &Manifest) -> &[Value] {
    let tests = manifest.table.get("test").and_then(Value::as_array);
    tests.map_or(&[], Vec::as_slice)
}

fn name_of(program: &Value) -> Option<&str> {
    program.get("name")?.as_str()
}

/// The programs that cargo finds by their paths alone.
fn discovered<'a>(manifest: &Manifest, paths: &[&'a str]) -> Vec<&'a str> {
    let package = manifest.table.get("package");
    if package.and_then(|package| package.get("autotests")) == Some(&Value::Boolean(false)) {
        return Vec::new();
    }
    let named: Vec<_> = declared(manifest).iter().filter_map(name_of).collect();
    let folder = manifest.path.replace("Cargo.toml", "tests/");
    paths
        .iter()
        .filter_map(|path| path.strip_prefix(&folder))
        .filter_map(|path| path.strip_suffix("/main.rs").or(path.strip_suffix(".rs")))
        .filter(|name| !name.contains('/') && !named.contains(name))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_program_is_found_unless_the_manifest_names_it() {
        let paths = ["x/tests/a/main.rs", "x/tests/a/part.rs", "x/tests/b.rs"];
        let findings = |text: &str| {
            let manifest = Manifest {
                path: "x/Cargo.toml".into(),
                table: text.parse().unwrap(),
            };
            check(&[manifest], &paths)
        };
        assert!(findings("")[0].message.starts_with(r#"["a", "b"]"#));
        assert!(findings("[[test]]\nname = 'b'").is_empty());
    }

    #[test]
    fn the_tests_of_a_service_must_be_included() {
        let path = "crates/services/a/service/tests/processes/mod.rs";
        let count = |text: &str| {
            let files = [Outline::of(path, ""), Outline::of(PROCESSES, text)];
            check_included(&files.map(Result::unwrap)).len()
        };
        assert_eq!(count(""), 1);
        assert_eq!(count(&format!("#[path = \"../../../{path}\"] mod a;")), 0);
    }

    #[test]
    fn a_program_that_is_left_out_needs_a_step_and_the_lint() {
        let findings = |settings: &str, ci: &str| {
            let manifest = Manifest {
                path: "x/Cargo.toml".into(),
                table: format!("[[test]]\nname = 'b'\n{settings}").parse().unwrap(),
            };
            check_left_out(&[manifest], ci).len()
        };
        assert_eq!(findings("", ""), 0);
        assert_eq!(findings("test = false", "  suite bee 60"), 2);
        assert_eq!(findings("test = false", "  suite b 60"), 1);
        assert_eq!(findings("test = false\nbench = true", "  suite b 60"), 0);
    }
}
