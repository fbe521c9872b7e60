//! Rules for manifests: every crate inherits the workspace's settings, and a release keeps the
//! checks that the protocol relies on.

use toml::{Table, Value};

use crate::{Finding, arrows::IN_GUESTS, purity};

/// A parsed `Cargo.toml` or another settings file.
#[derive(Clone, Debug)]
pub struct Manifest {
    /// Relative to the root of the repository.
    pub path: String,
    pub table: Table,
}

const VERSION: &str = "package.version.workspace";

/// The keys that every crate must inherit from the workspace.
const INHERITED: [&str; 6] = [
    VERSION,
    "package.edition.workspace",
    "package.rust-version.workspace",
    "package.license.workspace",
    "package.publish.workspace",
    "lints.workspace",
];

/// Folders with programs that are built only on request.
const EXCLUDED: [&str; 1] = ["crates/guests"];

/// Finds crates that do not inherit all shared settings, and pure crates with features.
pub fn check_crates(manifests: &[Manifest]) -> Vec<Finding> {
    manifests
        .iter()
        .flat_map(|manifest| not_inherited(manifest).chain(features_of_pure_crate(manifest)))
        .collect()
}

fn not_inherited(manifest: &Manifest) -> impl Iterator<Item = Finding> + '_ {
    // These keep their own versions, or each release would change the guests or their lock files.
    let is_in_guests = IN_GUESTS.contains(&manifest.path.trim_suffix("/Cargo.toml"));
    let missing = INHERITED
        .iter()
        .filter(move |key| !(is_in_guests && **key == VERSION))
        .filter(|key| value_at(&manifest.table, key) != Some(&Value::Boolean(true)));
    missing.map(|key| {
        Finding::of_file(
            &manifest.path,
            format!("does not inherit a shared setting: write `{key} = true`"),
        )
    })
}

fn features_of_pure_crate(manifest: &Manifest) -> Option<Finding> {
    let is_pure = purity::PURE
        .iter()
        .any(|name| manifest.path == format!("crates/core/{name}/Cargo.toml"));
    let message =
        "a pure crate with features: it must be pure in every build, so delete `[features]`";
    (is_pure && manifest.table.contains_key("features"))
        .then(|| Finding::of_file(&manifest.path, message))
}

/// Finds wrong profiles and members in the manifest of the workspace.
pub fn check_workspace(root: &Manifest) -> Vec<Finding> {
    let expected = expected_profiles();
    let wrong = expected
        .iter()
        .filter(|(key, value)| value_at(&root.table, key) != Some(value));
    let profiles = wrong.map(|(key, value)| {
        let message = format!("a build profile has an unexpected value: write `{key} = {value}`");
        Finding::of_file(&root.path, message)
    });
    profiles.chain(built_but_excluded(root)).collect()
}

fn expected_profiles() -> Vec<(String, Value)> {
    let asserting = purity::PURE.map(|name| format!("package.pocketmesh-{name}.debug-assertions"));
    let checks = asserting.into_iter().chain(["overflow-checks".to_owned()]);
    checks
        .map(|key| (format!("profile.release.{key}"), Value::Boolean(true)))
        .collect()
}

/// Finds crates, other than the chain, whose tests a plain `cargo test` would not run.
pub fn check_default_members(root: &Manifest, crates: &[Manifest]) -> Vec<Finding> {
    let members = strings_at(&root.table, "workspace.default-members");
    crates
        .iter()
        .filter_map(|manifest| manifest.path.strip_suffix("/Cargo.toml"))
        .filter(|folder| *folder != "crates/services/chain/engine")
        .filter(|folder| {
            !members
                .iter()
                .any(|member| folder.starts_with(member.trim_suffix('*')))
        })
        .map(|folder| format!("`cargo test` misses {folder}: add it to `default-members`"))
        .map(|message| Finding::of_file(&root.path, message))
        .collect()
}

/// Folders that a plain `cargo run` or `cargo test` would build although it should not.
fn built_but_excluded(root: &Manifest) -> impl Iterator<Item = Finding> + '_ {
    let excluded = strings_at(&root.table, "workspace.exclude");
    let named = ["workspace.members", "workspace.default-members"]
        .map(|key| strings_at(&root.table, key))
        .concat();
    EXCLUDED.iter().filter_map(move |folder| {
        let is_member =
            named.iter().any(|name| name.starts_with(folder)) || !excluded.contains(folder);
        let message =
            format!("every command would build {folder}: name it in `workspace.exclude` only");
        is_member.then(|| Finding::of_file(&root.path, message))
    })
}

fn strings_at<'a>(table: &'a Table, key: &str) -> Vec<&'a str> {
    let values = value_at(table, key).and_then(Value::as_array);
    values
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect()
}

/// The value at a dotted `key`.
fn value_at<'a>(table: &'a Table, key: &str) -> Option<&'a Value> {
    match key.split_once('.') {
        None => table.get(key),
        Some((first, rest)) => value_at(table.get(first)?.as_table()?, rest),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CRATE: &str = "[package]\nname = \"x\"\nversion.workspace = true\n\
        edition.workspace = true\nrust-version.workspace = true\nlicense.workspace = true\n\
        publish.workspace = true\n[lints]\nworkspace = true\n";

    fn manifest(path: &str, text: &str) -> Manifest {
        Manifest {
            path: path.to_owned(),
            table: text.parse().unwrap(),
        }
    }

    #[test]
    fn a_crate_that_inherits_passes() {
        assert!(check_crates(&[manifest("crates/x/Cargo.toml", CRATE)]).is_empty());
    }

    #[test]
    fn a_crate_with_its_own_edition_or_lints_is_found() {
        for line in [
            "edition.workspace = true",
            "license.workspace = true",
            "[lints]\nworkspace = true",
        ] {
            let found = check_crates(&[manifest("crates/x/Cargo.toml", &CRATE.replace(line, ""))]);
            assert_eq!(found.len(), 1, "{line}: {found:?}");
        }
        let own = CRATE.replace("edition.workspace = true", "edition = \"2021\"");
        assert_eq!(
            check_crates(&[manifest("crates/x/Cargo.toml", &own)]).len(),
            1
        );
    }

    #[test]
    fn only_a_part_of_the_guests_has_its_own_version() {
        let own = CRATE.replace("\nversion.workspace = true", "\nversion = \"0.1.0\"");
        assert!(check_crates(&[manifest("crates/services/models/nn/Cargo.toml", &own)]).is_empty());
        let found = check_crates(&[manifest("crates/x/Cargo.toml", &own)]);
        assert_eq!(found.len(), 1);
    }

    #[test]
    fn a_pure_crate_has_no_features() {
        let text = format!("{CRATE}[features]\nstd = []\n");
        assert_eq!(
            check_crates(&[manifest("crates/core/wire/Cargo.toml", &text)]).len(),
            1
        );
        assert!(check_crates(&[manifest("crates/runtime/network/Cargo.toml", &text)]).is_empty());
    }

    fn workspace() -> String {
        let expected = expected_profiles();
        let profiles: String = expected
            .iter()
            .map(|(key, value)| format!("{key} = {value}\n"))
            .collect();
        format!("{profiles}[workspace]\nmembers = [\"crates/*\"]\nexclude = [\"crates/guests\"]\n")
    }

    #[test]
    fn an_unexpected_profile_value_is_found() {
        assert!(check_workspace(&manifest("Cargo.toml", &workspace())).is_empty());
        let text = workspace().replace("overflow-checks = true", "overflow-checks = false");
        let found = check_workspace(&manifest("Cargo.toml", &text));
        assert!(
            found[0]
                .message
                .contains("`profile.release.overflow-checks = true`"),
            "{found:?}"
        );
    }

    #[test]
    fn a_crate_that_is_no_default_member_is_found() {
        let root = manifest("Cargo.toml", "workspace.default-members = [\"crates/a\"]");
        let crates = ["a", "b", "services/chain/engine"]
            .map(|name| manifest(&format!("crates/{name}/Cargo.toml"), ""));
        let found = check_default_members(&root, &crates);
        assert_eq!(found.len(), 1);
        assert!(found[0].message.contains("crates/b"), "{found:?}");
    }

    #[test]
    fn guests_must_be_excluded_from_the_build() {
        let text = workspace().replace("\"crates/guests\"", "");
        assert_eq!(check_workspace(&manifest("Cargo.toml", &text)).len(), 1);
        let text =
            workspace().replace("[\"crates/*\"]", "[\"crates/*\", \"crates/guests/primes\"]");
        assert_eq!(check_workspace(&manifest("Cargo.toml", &text)).len(), 1);
    }
}
