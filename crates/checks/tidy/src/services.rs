//! Services go through the common mechanisms, where the compiler cannot see to that.

use crate::{Finding, Outline};

pub(crate) const SERVICES: &[&str] = &[
    "crates/services/exit/engine/src/",
    "crates/services/storage/s3/src/",
    "crates/services/models/sharing/src/",
    "crates/services/sites/engine/src/",
    "crates/services/storage/engine/src/",
    "crates/services/study/engine/src/",
    "crates/runtime/node/src/services/",
];

/// A way around a common mechanism.
struct Bypass {
    /// Each is a row of tokens, with spaces between them.
    patterns: &'static [&'static str],
    folders: &'static [&'static str],
    /// The file that is the mechanism.
    except: &'static str,
    remedy: &'static str,
}

const BYPASSES: &[Bypass] = &[
    Bypass {
        patterns: &["fs : : rename", ". persist (", ". persist_noclobber ("],
        folders: SERVICES,
        except: "crates/runtime/io/src/atomic_file.rs",
        remedy: "this may not outlast a power cut: use `pocketmesh_io::atomic_file`",
    },
    Bypass {
        patterns: &["network . open (", "network ( ) . open ("],
        folders: &["crates/runtime/node/src/"],
        except: "crates/runtime/host/src/admission.rs",
        remedy: "this stream ignores the deny list: open it through the `Directory` or the `Gate`",
    },
    Bypass {
        patterns: &["Home"],
        folders: &["crates/runtime/node/src/services/"],
        except: "crates/runtime/host/src/context.rs",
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

impl Bypass {
    fn find(&self, file: &Outline) -> Vec<Finding> {
        let is_covered = self
            .folders
            .iter()
            .any(|folder| file.path.starts_with(folder));
        if !is_covered || file.path == self.except {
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
            assert_eq!(count("crates/runtime/host/src/admission.rs"), 0, "{call}");
        }
    }
}
