//! The data folder as a whole: all its entries, their check, backups and restores. None of this
//! needs a daemon. specs/protocol/housekeeping.md.

pub mod backup;
pub mod restore;

pub use crate::home::layout::Damage;

use crate::{
    home::layout::{self, Entry, Pattern},
    services,
};
use std::{path::Path, sync::LazyLock};

/// The entries of the core, and those of all services.
pub fn entries() -> &'static [Entry] {
    static ALL: LazyLock<Vec<Entry>> = LazyLock::new(|| {
        layout::ALL
            .iter()
            .chain(services::entries())
            .copied()
            .collect()
    });
    &ALL
}

/// The innermost entry that is, or contains, the relative path `name`.
pub fn entry_of(name: &Path) -> Option<&'static Entry> {
    Entry::of(entries(), name)
}

/// Whether any entries lie inside the folder with the relative path `name`.
pub fn has_entries_inside(name: &Path) -> bool {
    entries()
        .iter()
        .any(|entry| Pattern(entry.name).is_inside(name))
}

/// Reads all state files of the data folder `dir`, and returns those that are damaged.
pub fn check(dir: &Path) -> Vec<Damage> {
    entries()
        .iter()
        .flat_map(|entry| entry.check(dir))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::home::layout::{Backup, Quota, Restore};

    const SPEC: &str = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../../specs/protocol/housekeeping.md"
    );
    const HEADER: &str = "\
        | in the data folder | contents | bound | in the quota | backup | restore |\n\
        | --- | --- | --- | --- | --- | --- |\n";

    fn row(entry: &Entry) -> String {
        let quota = match entry.quota {
            Quota::Shared => "yes",
            Quota::Rest => "its rest",
            Quota::Own => "no",
        };
        let backup = match entry.backup {
            Backup::Copied | Backup::CopiedInTurn => "copied",
            Backup::Needless => "needless",
            Backup::LeftOut { .. } => "**left out**",
        };
        let restore = match entry.restore {
            Restore::Replaced => "replaced",
            Restore::Repaired => "repaired",
            Restore::Kept => "kept",
        };
        let Entry {
            name,
            contents,
            bound,
            ..
        } = entry;
        format!("| `{name}` | {contents} | {bound} | {quota} | {backup} | {restore} |\n")
    }

    #[test]
    fn the_table_in_the_spec_lists_the_entries() {
        let spec = std::fs::read_to_string(SPEC).expect("the spec");
        let (before, rest) = spec.split_once(HEADER).expect("the table");
        let (_, after) = rest.split_once("\n\n").expect("its end");
        let rows: String = entries().iter().map(row).collect();
        let expected = format!("{before}{HEADER}{rows}\n{after}");
        if std::env::var_os("UPDATE_SNAPSHOTS").is_some() {
            return std::fs::write(SPEC, expected).expect("written");
        }
        assert!(
            spec == expected,
            "UPDATE_SNAPSHOTS=1 rewrites {SPEC} with\n{rows}"
        );
    }

    /// A backup leaves out every consent, and the entry's remedy names the command that gives it.
    #[test]
    fn the_guide_to_moving_a_device_names_each_consent() {
        const GUIDE: &str = include_str!("../../../../specs/guides/providers.md");
        /// What these commands write is no consent, so it still counts in a copied folder.
        const NOT_REPEATED: [&str; 5] = [
            "model use",
            "proxy --keep",
            "site restore",
            "storage restore",
            "storage s3",
        ];
        let (_, rest) = GUIDE.split_once("in a copied folder").expect("the step");
        let (step, _) = rest.split_once("\n3. ").expect("the next step");
        for entry in entries() {
            let Backup::LeftOut { remedy } = entry.backup else {
                continue;
            };
            for quoted in remedy.split('`').skip(1).step_by(2) {
                let command = quoted.trim_start_matches("pocketmesh ");
                assert_eq!(
                    step.contains(&format!("`{command}`")),
                    !NOT_REPEATED.contains(&command),
                    "`{command}`, for {}",
                    entry.name
                );
            }
        }
    }

    #[test]
    fn no_entry_hides_another_and_each_checks_only_its_own_files() {
        for entry in entries() {
            let checked = entry.checks.iter().map(|check| check.files);
            for pattern in checked.chain([entry.name]) {
                let example = pattern.replace(['*', '#'], "1");
                let found = entry_of(Path::new(&example)).map(|found| found.name);
                assert_eq!(found, Some(entry.name), "{example}");
            }
        }
    }

    #[test]
    fn an_entry_that_a_restore_repairs_has_a_check_and_a_copy() {
        for entry in entries()
            .iter()
            .filter(|entry| entry.restore == Restore::Repaired)
        {
            assert!(!entry.checks.is_empty(), "{}", entry.name);
            assert_eq!(entry.backup, Backup::Copied, "{}", entry.name);
        }
    }
}
