//! A crate has one program in its folder `tests`. Cargo makes a program of each file there, and each
//! one generates shared code again and is linked by itself.
//!
//! A program that must stay apart has a `[[test]]` in the manifest, with the reason above it.

use toml::Value;

use crate::{Finding, manifests::Manifest};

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

/// The programs that cargo finds by their paths alone.
fn discovered<'a>(manifest: &Manifest, paths: &[&'a str]) -> Vec<&'a str> {
    let package = manifest.table.get("package");
    if package.and_then(|package| package.get("autotests")) == Some(&Value::Boolean(false)) {
        return Vec::new();
    }
    let tests = manifest.table.get("test").and_then(Value::as_array);
    let named: Vec<_> = tests
        .into_iter()
        .flatten()
        .filter_map(|test| test.get("name")?.as_str())
        .collect();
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
}
