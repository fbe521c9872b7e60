//! Dependencies between our crates: which crate may import which, and which libraries only one of
//! them may use.
//!
//! What a crate may import follows from its folder, so a new crate needs no rule.

use std::path::Path;

use crate::Finding;
use crate::pattern::{matches, matches_any};

/// Where a package uses a dependency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    /// In the program itself: normal and build dependencies.
    Build,
    /// Only in tests, benchmarks and examples.
    Tests,
}

/// A dependency, as a manifest declares it.
#[derive(Clone, Debug)]
pub struct Dependency {
    pub name: String,
    pub used_in: Use,
}

/// A package of the workspace.
#[derive(Clone, Debug)]
pub struct Package {
    pub name: String,
    /// The path of its manifest, relative to the root of the repository.
    pub manifest: String,
    pub dependencies: Vec<Dependency>,
}

impl Package {
    fn folder(&self) -> &str {
        self.manifest.trim_suffix("/Cargo.toml")
    }
}

/// Which of our crates the crates in some folders may import. A crate obeys every rule that matches.
struct Rule {
    folders: &'static [&'static str],
    may_import: &'static [&'static str],
    why: &'static str,
}

const CORE: &str = "crates/core/*";
const RUNTIME: &str = "crates/runtime/*";
const SERVICES: &str = "crates/services/*";
/// The crates that plug a service into the daemon and the command line.
const PLUGS: &str = "crates/services/*/service";
const BINARY: &str = "bin/pocketmesh";
const SIMULATOR: &str = "simulations";
/// The crates beside the importing one.
const OWN_FOLDER: &str = "../*";

/// The crates that the guests compile.
pub(crate) const IN_GUESTS: &[&str] = &[
    "crates/runtime/kernels",
    "crates/runtime/text",
    "crates/services/models/engine",
    "crates/services/models/nn",
];

const RULES: &[Rule] = &[
    Rule {
        folders: &[CORE, SIMULATOR],
        may_import: &[CORE],
        why: "the core does no IO, and the simulator simulates all of it",
    },
    Rule {
        folders: &[RUNTIME],
        may_import: &[CORE, RUNTIME],
        why: "the daemon builds and runs without any service",
    },
    Rule {
        folders: &[SERVICES],
        may_import: &[CORE, RUNTIME, OWN_FOLDER],
        why: "each service can be left out by itself",
    },
    Rule {
        folders: IN_GUESTS,
        may_import: IN_GUESTS,
        why: "the guests compile it to WebAssembly",
    },
    Rule {
        folders: &["crates/services/study/engine"],
        may_import: &[
            CORE,
            "crates/runtime/inputs",
            "crates/runtime/io",
            "crates/runtime/text",
        ],
        why: "private data must not reach the blob store",
    },
    Rule {
        folders: &["crates/checks/*"],
        may_import: &[],
        why: "it judges the code from outside",
    },
];

/// A library, or a crate of ours, that only some crates may use outside their tests.
struct Restriction {
    library: &'static str,
    only_in: &'static [&'static str],
    why: &'static str,
}

const RESTRICTIONS: &[Restriction] = &[
    Restriction {
        library: "pocketmesh-node",
        only_in: &[BINARY],
        why: "services and commands must compile beside the event loop, not after it",
    },
    Restriction {
        library: "pocketmesh-*-service",
        only_in: &[BINARY],
        why: "the binary has the one list of services",
    },
    Restriction {
        library: "pocketmesh-protocol",
        only_in: &[
            "crates/runtime/home",
            "crates/runtime/host",
            "crates/runtime/local",
            "crates/runtime/node",
            PLUGS,
            SIMULATOR,
        ],
        why: "crates that do IO know only plain values, and only a driver talks to the peer",
    },
    Restriction {
        library: "libp2p*",
        only_in: &["crates/runtime/network"],
        why: "the types of the swarm take long to compile",
    },
    Restriction {
        library: "wasmtime*",
        only_in: &["crates/runtime/sandbox"],
        why: "programs run behind one interface",
    },
    Restriction {
        library: "hickory-resolver",
        only_in: &["crates/runtime/io"],
        why: "`io::dns` is the one place that knows the name servers of Android",
    },
    Restriction {
        library: "alloy*",
        only_in: &["crates/services/chain/*"],
        why: "a daemon without a chain must not pay for one",
    },
    Restriction {
        library: "sled",
        only_in: &["crates/runtime/store"],
        why: "its data may be lost, so it may hold only what can be rebuilt",
    },
    Restriction {
        library: "serde_cbor",
        only_in: &["crates/core/wire"],
        why: "`wire` checks size, depth and form before it decodes bytes from strangers",
    },
    Restriction {
        library: "ed25519-dalek",
        only_in: &["crates/core/wire"],
        why: "`wire` is the one place that checks signatures, and it does so strictly",
    },
    Restriction {
        library: "clap*",
        only_in: &[
            "crates/runtime/cli",
            "crates/runtime/jobs",
            PLUGS,
            BINARY,
            SIMULATOR,
        ],
        why: "only the command lines talk to people",
    },
];

/// Finds imports that break a rule.
pub fn check(packages: &[Package]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for package in packages {
        for dependency in &package.dependencies {
            let ours = packages.iter().find(|other| other.name == dependency.name);
            let fault = ours
                .and_then(|imported| broken_rule(package.folder(), imported.folder(), dependency))
                .or_else(|| broken_restriction(package.folder(), dependency));
            if let Some(fault) = fault {
                let message = format!("`{}` imports `{}`, {fault}", package.name, dependency.name);
                findings.push(Finding::of_file(&package.manifest, message));
            }
        }
    }
    findings
}

fn broken_rule(from: &str, to: &str, dependency: &Dependency) -> Option<String> {
    // The protocol's tests run on the simulator's engine, so that there is only one.
    let is_engine = from == "crates/core/protocol" && to == SIMULATOR;
    let is_shipped = matches_any(&[CORE, RUNTIME, SERVICES], from);
    if dependency.used_in == Use::Tests && (is_engine || !is_shipped) {
        return None;
    }
    let is_beside = Path::new(from).parent() == Path::new(to).parent();
    let allows = |rule: &Rule| {
        matches_any(rule.may_import, to) || (is_beside && rule.may_import.contains(&OWN_FOLDER))
    };
    let rule = RULES
        .iter()
        .find(|rule| matches_any(rule.folders, from) && !allows(rule))?;
    Some(format!(
        "but may import only {:?}: move the code that needs it, because {}",
        rule.may_import, rule.why
    ))
}

fn broken_restriction(from: &str, dependency: &Dependency) -> Option<String> {
    let restriction = RESTRICTIONS
        .iter()
        .find(|restriction| matches(restriction.library, &dependency.name))?;
    if dependency.used_in == Use::Tests || matches_any(restriction.only_in, from) {
        return None;
    }
    Some(format!(
        "which only {:?} may use: move the code that needs it there, because {}",
        restriction.only_in, restriction.why
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(folder: &str) -> Package {
        let name = folder.split_once('/').map_or(folder, |(_, name)| name);
        Package {
            name: format!("pocketmesh-{}", name.replace('/', "-")),
            manifest: match folder {
                BINARY | SIMULATOR => format!("{folder}/Cargo.toml"),
                _ => format!("crates/{folder}/Cargo.toml"),
            },
            dependencies: Vec::new(),
        }
    }

    fn may_use(folder: &str, name: &str, used_in: Use, ours: Package) -> bool {
        let mut importer = package(folder);
        let name = name.to_owned();
        importer.dependencies.push(Dependency { name, used_in });
        check(&[importer, ours]).is_empty()
    }

    fn may_import(from: &str, to: &str, used_in: Use) -> bool {
        may_use(from, &package(to).name, used_in, package(to))
    }

    #[test]
    fn imports_follow_from_the_folders() {
        for (from, to, is_allowed) in [
            ("core/new", "core/types", true),
            ("core/new", "runtime/io", false),
            ("runtime/new", "runtime/io", true),
            ("runtime/new", "runtime/node", false),
            ("runtime/node", "services/exit/engine", false),
            ("runtime/network", "core/protocol", false),
            ("services/new/service", "core/protocol", true),
            ("services/new/service", "runtime/host", true),
            ("services/new/service", "runtime/node", false),
            ("services/new/service", "services/new/engine", true),
            ("services/new/service", "services/exit/engine", false),
            ("services/new/engine", "services/new/service", false),
            ("services/study/engine", "runtime/blobs", false),
            ("services/models/nn", "runtime/io", false),
            (BINARY, "runtime/node", true),
            (BINARY, "services/new/service", true),
        ] {
            assert_eq!(may_import(from, to, Use::Build), is_allowed, "{from} {to}");
        }
    }

    #[test]
    fn the_folders_bind_the_tests_of_shipped_crates() {
        assert!(!may_import("runtime/io", "services/a/engine", Use::Tests));
        assert!(may_import("checks/fuzz", "services/a/engine", Use::Tests));
        assert!(may_import("core/protocol", SIMULATOR, Use::Tests));
        assert!(!may_import("core/protocol", SIMULATOR, Use::Build));
    }

    #[test]
    fn a_restricted_library_may_be_used_by_its_crates_only() {
        let may = |folder, used_in| may_use(folder, "libp2p-kad", used_in, package("core/types"));
        assert!(may("runtime/network", Use::Build));
        assert!(may("runtime/node", Use::Tests));
        assert!(!may("runtime/node", Use::Build));
    }
}
