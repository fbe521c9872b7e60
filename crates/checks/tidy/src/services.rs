//! Services stay in their folders and go through the common mechanisms, where the compiler cannot
//! see to that.

use crate::{Finding, Outline, pattern::matches_any};

/// The services' parts of the daemon. The relay and custody are in `node`.
const DAEMONS: [&str; 2] = [
    "crates/services/*/service/src/daemon*",
    "crates/runtime/node/src/services/*",
];

pub(crate) const SERVICES: &[&str] = &[
    DAEMONS[0],
    DAEMONS[1],
    "crates/runtime/host/src/*",
    "crates/services/exit/engine/src/*",
    "crates/services/models/sharing/src/*",
    "crates/services/sites/engine/src/*",
    "crates/services/storage/engine/src/*",
    "crates/services/storage/s3/src/*",
    "crates/services/study/engine/src/*",
];

/// The crates through which services are plugged in.
const SHARED: [&str; 7] = ["api", "cli", "home", "host", "jobs", "local", "node"];
const NAMES: [&str; 8] = [
    "chain", "exit", "models", "sharing", "sites", "storage", "studies", "study",
];

/// A way around a common mechanism.
struct Bypass {
    /// Each is a row of tokens, with spaces between them.
    patterns: &'static [&'static str],
    folders: &'static [&'static str],
    remedy: &'static str,
}

const BYPASSES: &[Bypass] = &[
    Bypass {
        patterns: &["fs : : rename", ". persist (", ". persist_noclobber ("],
        folders: SERVICES,
        remedy: "this may not outlast a power cut: use `pocketmesh_io::atomic_file`",
    },
    Bypass {
        patterns: &["network . open (", "network ( ) . open ("],
        folders: &[
            "crates/runtime/node/src/*",
            "crates/services/*/service/src/*",
        ],
        remedy: "this stream ignores the deny list: open it through the `Directory` or the `Gate`",
    },
    Bypass {
        patterns: &["Home"],
        folders: &DAEMONS,
        remedy: "a service gets paths only from its entries: use `Context::path`",
    },
];

/// Finds the bypasses outside tests.
pub fn check(outlines: &[Outline]) -> Vec<Finding> {
    let files = outlines.iter().filter(|file| !file.is_test_file());
    files
        .flat_map(|file| BYPASSES.iter().flat_map(|bypass| bypass.find(file)))
        .collect()
}

/// Finds modules of the shared crates that are named after a service.
pub fn check_names(outlines: &[Outline]) -> Vec<Finding> {
    let message = "is named after a service: move it into that service's folder";
    let is_named = |file: &&Outline| {
        file.module().is_some_and(|(folder, module)| {
            SHARED.contains(&folder.trim_prefix("crates/runtime/"))
                && module.iter().any(|name| NAMES.contains(name))
        })
    };
    let named = outlines.iter().filter(is_named);
    Vec::from_iter(named.map(|file| Finding::of_file(&file.path, message)))
}

impl Bypass {
    fn find(&self, file: &Outline) -> Vec<Finding> {
        if !matches_any(self.folders, &file.path) {
            return Vec::new();
        }
        self.patterns
            .iter()
            .flat_map(|pattern| file.lines_with(&Vec::from_iter(pattern.split(' '))))
            .filter(|&line| !file.is_test_line(line))
            .map(|line| Finding::at(&file.path, line, self.remedy))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bypass_is_found_in_a_service_only() {
        for call in [
            "fs::rename(a, b)",
            "file.persist(a)",
            "self.network.open(a, b)",
            "Home::open(a)",
        ] {
            let text = format!("fn f() {{ {call}; }}");
            let count = |path| check(&[Outline::of(path, &text).unwrap()]).len();
            assert_eq!(
                count("crates/services/exit/service/src/daemon.rs"),
                1,
                "{call}"
            );
            assert_eq!(count("crates/runtime/io/src/a.rs"), 0, "{call}");
        }
    }

    #[test]
    fn a_shared_crate_has_no_module_of_a_service() {
        let count = |path| check_names(&[Outline::of(path, "").unwrap()]).len();
        assert_eq!(count("crates/runtime/api/src/reason/exit.rs"), 1);
        assert_eq!(count("crates/core/wire/src/message/exit.rs"), 0);
    }
}
