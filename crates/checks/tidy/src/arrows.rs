//! Dependencies between our crates: which crate may import which, and which libraries only one of
//! them may use.
//!
//! - `types` is imported by all crates and imports none.
//! - `wire` and `ledger` import `types`.
//! - `protocol` imports these three.
//! - The crates that do IO share `io`. They never import `protocol`, and each other only where
//!   one is built on another, as `s3` is on `storage`.
//! - `node` combines them all.

use crate::Finding;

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

/// Which of our packages one package may import.
struct Rule {
    package: &'static str,
    may_import: &'static [&'static str],
    why: &'static str,
}

const TYPES: &str = "pocketmesh-types";
const TEXT: &str = "pocketmesh-text";
const INPUTS: &str = "pocketmesh-inputs";
const IO: &str = "pocketmesh-io";
const WIRE: &str = "pocketmesh-wire";
const LEDGER: &str = "pocketmesh-ledger";
const PROTOCOL: &str = "pocketmesh-protocol";
const NETWORK: &str = "pocketmesh-network";
const FLOATS: &str = "pocketmesh-floats";
const KERNELS: &str = "pocketmesh-kernels";
const NN: &str = "pocketmesh-nn";
const MODELS: &str = "pocketmesh-models";
const SANDBOX: &str = "pocketmesh-sandbox";
const BLOBS: &str = "pocketmesh-blobs";
const STORE: &str = "pocketmesh-store";
const STORAGE: &str = "pocketmesh-storage";
const BACKUP: &str = "pocketmesh-backup";
const S3: &str = "pocketmesh-s3";
const SITES: &str = "pocketmesh-sites";
const EXIT: &str = "pocketmesh-exit";
const SHARING: &str = "pocketmesh-sharing";
const STUDY: &str = "pocketmesh-study";
const NATIVE: &str = "pocketmesh-native";
const DEVICE: &str = "pocketmesh-device";
const API: &str = "pocketmesh-api";
const OPENAI: &str = "pocketmesh-openai";
const CHAIN: &str = "pocketmesh-chain";
const BENCH: &str = "pocketmesh-bench";
const NODE: &str = "pocketmesh-node";

const NOUNS: &[&str] = &[TYPES, WIRE, LEDGER];
const BASE: &[&str] = &[TYPES, WIRE, LEDGER, IO];
const DAEMON: &[&str] = &[
    TYPES, WIRE, LEDGER, PROTOCOL, NETWORK, SANDBOX, BLOBS, STORE, DEVICE, NATIVE, API, OPENAI, NN,
    TEXT, INPUTS, STORAGE, BACKUP, S3, SITES, EXIT, SHARING, STUDY, IO,
];
const WHY_IO: &str =
    "crates that do IO know only plain values, and `node` carries these between them";

/// One rule for each of our crates.
const RULES: &[Rule] = &[
    Rule {
        package: TYPES,
        may_import: &[],
        why: "all other crates import the vocabulary",
    },
    Rule {
        package: TEXT,
        may_import: &[],
        why: "it knows only bytes and lines",
    },
    Rule {
        package: INPUTS,
        may_import: &[TEXT],
        why: "it knows only files and their text",
    },
    Rule {
        package: WIRE,
        may_import: &[TYPES],
        why: "messages consist of plain values",
    },
    Rule {
        package: LEDGER,
        may_import: &[TYPES],
        why: "accounts consist of plain values",
    },
    Rule {
        package: PROTOCOL,
        may_import: NOUNS,
        why: "the state machine does no IO",
    },
    Rule {
        package: IO,
        may_import: &[TYPES, WIRE],
        why: "it is the base of all crates that do IO, and knows no service",
    },
    Rule {
        package: NETWORK,
        may_import: BASE,
        why: WHY_IO,
    },
    Rule {
        package: FLOATS,
        may_import: &[],
        why: "it knows only WebAssembly",
    },
    Rule {
        package: KERNELS,
        may_import: &[],
        why: "it knows only numbers",
    },
    Rule {
        package: NN,
        may_import: &[KERNELS],
        why: "the guests compile it to WebAssembly",
    },
    Rule {
        package: MODELS,
        may_import: &[NN, TEXT],
        why: "the guests compile it to WebAssembly",
    },
    Rule {
        package: SANDBOX,
        may_import: &[TYPES, WIRE, LEDGER, FLOATS, KERNELS],
        why: WHY_IO,
    },
    Rule {
        package: BLOBS,
        may_import: BASE,
        why: WHY_IO,
    },
    Rule {
        package: STORE,
        may_import: BASE,
        why: WHY_IO,
    },
    Rule {
        package: STORAGE,
        may_import: BASE,
        why: WHY_IO,
    },
    Rule {
        package: S3,
        may_import: &[TYPES, IO, STORAGE],
        why: "it reaches the mesh through a locker only",
    },
    Rule {
        package: BACKUP,
        may_import: &[TYPES, IO, TEXT, API, STORAGE],
        why: "it has both ends of the requests for files, and reaches the mesh through a locker only",
    },
    Rule {
        package: SITES,
        may_import: &[TYPES, IO, TEXT, WIRE, BLOBS],
        why: "its files are blobs, and what it shares with other services is in `io` and `wire`",
    },
    Rule {
        package: EXIT,
        may_import: BASE,
        why: WHY_IO,
    },
    Rule {
        package: SHARING,
        may_import: &[TYPES, IO, WIRE, API],
        why: "it plans tasks as the API does, and reaches the sandbox through its host only",
    },
    Rule {
        package: STUDY,
        may_import: &[TYPES, IO, TEXT, INPUTS, WIRE],
        why: "private data must not reach the blob store",
    },
    Rule {
        package: NATIVE,
        may_import: &[TYPES, WIRE, LEDGER, IO, INPUTS, BLOBS],
        why: WHY_IO,
    },
    Rule {
        package: DEVICE,
        may_import: BASE,
        why: WHY_IO,
    },
    Rule {
        package: API,
        may_import: BASE,
        why: WHY_IO,
    },
    Rule {
        package: OPENAI,
        may_import: &[TYPES, TEXT, API],
        why: "it reaches the daemon through the requests of the API only",
    },
    Rule {
        package: CHAIN,
        may_import: &[TYPES, IO, WIRE, LEDGER, TEXT],
        why: WHY_IO,
    },
    Rule {
        package: NODE,
        may_import: DAEMON,
        why: "it combines the parts of the daemon, and only `bin` uses it",
    },
    Rule {
        package: "pocketmesh-sim",
        may_import: &[TYPES, WIRE, LEDGER, PROTOCOL],
        why: "it simulates everything that does IO",
    },
    Rule {
        package: "pocketmesh-fuzz",
        may_import: &[
            TYPES, WIRE, LEDGER, PROTOCOL, SANDBOX, BLOBS, IO, STORAGE, SITES, EXIT, SHARING, STUDY,
        ],
        why: "it tests the code that reads bytes from strangers",
    },
    Rule {
        package: "pocketmesh",
        may_import: &[
            TYPES, IO, TEXT, INPUTS, NODE, API, OPENAI, BENCH, MODELS, NN, CHAIN, BACKUP, SHARING,
        ],
        why: "the command line reaches the daemon through `node` and `api` only",
    },
    Rule {
        package: BENCH,
        may_import: &[],
        why: "it measures the binary from outside, as a user would",
    },
    Rule {
        package: "pocketmesh-tidy",
        may_import: &[],
        why: "it reads the code as text and never runs it",
    },
];

/// Packages whose tests may import all of our crates. No lower crate imports anything from these.
const FREE_IN_TESTS: &[&str] = &[NODE, BENCH, CHAIN, "pocketmesh", "pocketmesh-sim"];

/// A library that only some of our crates may use.
struct Restriction {
    /// The library, or a family of libraries if it ends in `*`.
    library: &'static str,
    only_in: &'static [&'static str],
    why: &'static str,
}

const RESTRICTIONS: &[Restriction] = &[
    Restriction {
        library: "libp2p*",
        only_in: &[NETWORK],
        why: "the types of the swarm take long to compile",
    },
    Restriction {
        library: "wasmtime*",
        only_in: &[SANDBOX],
        why: "programs run behind one interface",
    },
    Restriction {
        library: "hickory-resolver",
        only_in: &[IO],
        why: "`io::dns` is the one place that knows the name servers of Android",
    },
    Restriction {
        library: "alloy*",
        only_in: &[CHAIN],
        why: "a daemon without a chain must not pay for one",
    },
    Restriction {
        library: "sled",
        only_in: &[STORE],
        why: "its data may be lost, so it may hold only what can be rebuilt",
    },
    Restriction {
        library: "serde_cbor",
        only_in: &[WIRE],
        why: "`wire` checks size, depth and form before it decodes bytes from strangers",
    },
    Restriction {
        library: "ed25519-dalek",
        only_in: &[WIRE],
        why: "`wire` is the one place that checks signatures, and it does so strictly",
    },
    Restriction {
        library: "clap*",
        only_in: &["pocketmesh", "pocketmesh-sim"],
        why: "only the command lines talk to people",
    },
];

/// Finds imports that break a rule.
pub fn check(packages: &[Package]) -> Vec<Finding> {
    let names: Vec<_> = packages
        .iter()
        .map(|package| package.name.as_str())
        .collect();
    packages
        .iter()
        .flat_map(|package| {
            forbidden_imports_of(package, &names).chain(restricted_imports_of(package))
        })
        .collect()
}

fn forbidden_imports_of<'a>(
    package: &'a Package,
    ours: &'a [&str],
) -> impl Iterator<Item = Finding> + 'a {
    let rule = RULES.iter().find(|rule| rule.package == package.name);
    let unknown = rule.is_none().then(|| {
        let message = format!(
            "`{}` has no rule: add one to `RULES` in crates/checks/tidy/src/arrows.rs",
            package.name
        );
        Finding::of_file(&package.manifest, message)
    });
    let imported = package
        .dependencies
        .iter()
        .filter(move |dependency| ours.contains(&dependency.name.as_str()));
    let against = imported.filter_map(move |dependency| judge(package, rule?, dependency));
    unknown.into_iter().chain(against)
}

fn judge(package: &Package, rule: &Rule, dependency: &Dependency) -> Option<Finding> {
    // The protocol's tests run on the simulator's engine, so that there is only one.
    let is_engine = rule.package == PROTOCOL && dependency.name == "pocketmesh-sim";
    // An asker is tested with the judge that `node` gives it.
    let is_judge = rule.package == SHARING && dependency.name == PROTOCOL;
    let is_free = dependency.used_in == Use::Tests
        && (is_engine || is_judge || FREE_IN_TESTS.contains(&rule.package));
    if is_free || rule.may_import.contains(&dependency.name.as_str()) {
        return None;
    }
    let may = if rule.may_import.is_empty() {
        "none of our crates".to_owned()
    } else {
        rule.may_import.join(", ")
    };
    let message = format!(
        "`{}` imports `{}`, but may import {may}: move the code that needs it, because {}",
        package.name, dependency.name, rule.why
    );
    Some(Finding::of_file(&package.manifest, message))
}

fn restricted_imports_of(package: &Package) -> impl Iterator<Item = Finding> + '_ {
    let built = package
        .dependencies
        .iter()
        .filter(|dependency| dependency.used_in == Use::Build);
    built.filter_map(move |dependency| {
        let restriction = RESTRICTIONS
            .iter()
            .find(|restriction| restriction.applies_to(&dependency.name))?;
        let is_forbidden = !restriction.only_in.contains(&package.name.as_str());
        is_forbidden.then(|| {
            let allowed = restriction.only_in.join(", ");
            let message = format!(
                "`{}` imports `{}`, which only {allowed} may use: ask that crate for it, because \
                 {}",
                package.name, dependency.name, restriction.why
            );
            Finding::of_file(&package.manifest, message)
        })
    })
}

impl Restriction {
    fn applies_to(&self, library: &str) -> bool {
        match self.library.strip_suffix('*') {
            Some(family) => library.starts_with(family),
            None => library == self.library,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(name: &str, imports: &[(&str, Use)]) -> Package {
        let dependencies = imports
            .iter()
            .map(|(name, used_in)| Dependency {
                name: (*name).to_owned(),
                used_in: *used_in,
            })
            .collect();
        Package {
            name: name.to_owned(),
            manifest: format!("crates/{name}/Cargo.toml"),
            dependencies,
        }
    }

    /// The findings if our package `name` imports our package `imported`.
    fn found(name: &str, imported: &str, used_in: Use) -> Vec<String> {
        let packages = [
            package(name, &[(imported, used_in)]),
            package(imported, &[]),
        ];
        check(&packages)
            .into_iter()
            .map(|finding| finding.to_string())
            .collect()
    }

    #[test]
    fn an_io_crate_may_not_import_another() {
        let found = found(NETWORK, BLOBS, Use::Build);
        assert_eq!(found.len(), 1);
        assert!(
            found[0].contains("`pocketmesh-network` imports `pocketmesh-blobs`"),
            "{found:?}"
        );
    }

    #[test]
    fn only_node_and_the_simulator_import_the_protocol() {
        for name in [
            TYPES,
            WIRE,
            LEDGER,
            NETWORK,
            SANDBOX,
            BLOBS,
            STORE,
            API,
            "pocketmesh",
        ] {
            assert_eq!(found(name, PROTOCOL, Use::Build).len(), 1, "{name}");
        }
        for name in [NODE, "pocketmesh-sim"] {
            assert!(found(name, PROTOCOL, Use::Build).is_empty(), "{name}");
        }
    }

    #[test]
    fn lower_crates_import_no_upper_ones() {
        for (name, imported) in [
            (TYPES, WIRE),
            (WIRE, LEDGER),
            (LEDGER, WIRE),
            (PROTOCOL, NODE),
            (API, NODE),
        ] {
            assert_eq!(
                found(name, imported, Use::Build).len(),
                1,
                "{name} -> {imported}"
            );
        }
    }

    #[test]
    fn rules_apply_to_tests_of_lower_crates_but_not_of_the_top_ones() {
        assert_eq!(found(NETWORK, BLOBS, Use::Tests).len(), 1);
        assert!(found("pocketmesh", NETWORK, Use::Tests).is_empty());
    }

    #[test]
    fn only_the_tests_of_the_protocol_import_the_simulator() {
        assert!(found(PROTOCOL, "pocketmesh-sim", Use::Tests).is_empty());
        assert_eq!(found(PROTOCOL, "pocketmesh-sim", Use::Build).len(), 1);
        assert_eq!(found(PROTOCOL, NODE, Use::Tests).len(), 1);
    }

    #[test]
    fn a_crate_without_a_rule_is_found_with_the_remedy() {
        let found = check(&[package("pocketmesh-new", &[])]);
        assert!(found[0].message.contains("add one to `RULES`"), "{found:?}");
    }

    #[test]
    fn a_restricted_library_may_be_used_by_its_crates_only() {
        let found = check(&[package(
            NODE,
            &[("libp2p-kad", Use::Build), ("serde_cbor", Use::Build)],
        )]);
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(check(&[package(NODE, &[("libp2p", Use::Tests)])]).is_empty());
        assert!(check(&[package(NETWORK, &[("libp2p-kad", Use::Build)])]).is_empty());
        assert_eq!(check(&[package(NODE, &[("clap", Use::Build)])]).len(), 1);
        assert!(check(&[package("pocketmesh-sim", &[("clap", Use::Build)])]).is_empty());
    }
}
