//! The pure crates hold values and decisions. They cannot use sockets, clocks, files, threads or
//! random numbers of the system.
//!
//! Three checks together show this:
//!
//! 1. `#![no_std]` in `lib.rs`, without any way around it, makes the compiler refuse all of these
//!    in our own code.
//! 2. `no_std` says nothing about libraries: serde_cbor 0.11, for example, needs `std` to build.
//!    So pure crates may use only the [`LIBRARIES`] listed here. Everything that we call in them is
//!    pure.
//! 3. `tests/tidy.rs` builds the pure crates for a target without an operating system.

use crate::arrows::{Package, Use};
use crate::{Finding, Outline};

/// The pure crates, by folder under `crates/core`.
pub const PURE: [&str; 4] = ["types", "wire", "ledger", "protocol"];

/// The libraries that pure crates may use. They only compute on memory that the caller owns.
pub const LIBRARIES: [&str; 15] = [
    "blake3",
    "bs58",
    "data-encoding",
    "ed25519-dalek",
    "hex",
    "libm",
    "rand_chacha",
    "roaring",
    "schemars",
    "serde",
    "serde_bytes",
    "serde_cbor",
    "sha2",
    "thiserror",
    "zeroize",
];

/// Token patterns that bring `std` back.
const STD_PATTERNS: [&[&str]; 3] = [
    &["extern", "crate", "std"],
    &["feature", "=", "\"std\""],
    &["cfg_attr", "(", "not", "(", "test"],
];

const STD_MESSAGE: &str =
    "brings `std` into a pure crate: use `core` or `alloc`, and leave IO to the caller";
/// Finds pure crates that are not `#![no_std]`, or that bring `std` back.
pub fn check_sources(outlines: &[Outline]) -> Vec<Finding> {
    let roots = PURE
        .iter()
        .filter_map(|name| check_root(&format!("crates/core/{name}/src/lib.rs"), outlines));
    let uses_of_std = outlines
        .iter()
        .filter(|outline| is_pure(&outline.path))
        .flat_map(|outline| {
            STD_PATTERNS
                .iter()
                .flat_map(|pattern| outline.lines_with(pattern))
                .map(|line| Finding::at(&outline.path, line, STD_MESSAGE))
        });
    roots.chain(uses_of_std).collect()
}

fn is_pure(path: &str) -> bool {
    PURE.iter()
        .any(|name| path.starts_with(&format!("crates/core/{name}/src/")))
}

fn check_root(path: &str, outlines: &[Outline]) -> Option<Finding> {
    let root = outlines.iter().find(|outline| outline.path == path);
    let declared =
        root.is_some_and(|root| !root.lines_with(&["#", "!", "[", "no_std", "]"]).is_empty());
    (!declared).then(|| {
        Finding::of_file(
            path,
            "a pure crate without `#![no_std]`: add it below the opening comment",
        )
    })
}

/// Finds libraries of pure crates that are not in [`LIBRARIES`].
pub fn check_libraries(packages: &[Package]) -> Vec<Finding> {
    let pure = packages.iter().filter(|package| {
        PURE.iter()
            .any(|name| package.name == format!("pocketmesh-{name}"))
    });
    let imports = pure.flat_map(|package| {
        package
            .dependencies
            .iter()
            .map(move |dependency| (package, dependency))
    });
    let foreign = imports.filter(|(_, dependency)| {
        let is_ours = dependency.name.starts_with("pocketmesh-");
        dependency.used_in == Use::Build
            && !is_ours
            && !LIBRARIES.contains(&dependency.name.as_str())
    });
    let finding = |(package, dependency): (&Package, &crate::arrows::Dependency)| {
        let message = format!(
            "a pure crate imports `{}`: do without it, or show that it needs no operating system \
             and add it to `LIBRARIES` in crates/checks/tidy/src/purity.rs",
            dependency.name
        );
        Finding::of_file(&package.manifest, message)
    };
    foreign.map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arrows::Dependency;

    const PURE_ROOT: &str = "//! Pure.\n#![no_std]\nextern crate alloc;\n";

    /// The findings if `crates/core/wire/src/lib.rs` reads `text` and all other pure crates are correct.
    fn found(text: &str) -> Vec<String> {
        let outline = |name: &&str| {
            let text = if *name == "wire" { text } else { PURE_ROOT };
            Outline::of(&format!("crates/core/{name}/src/lib.rs"), text).unwrap()
        };
        let outlines: Vec<_> = PURE.iter().map(outline).collect();
        check_sources(&outlines)
            .into_iter()
            .map(|finding| finding.to_string())
            .collect()
    }

    #[test]
    fn a_pure_crate_must_declare_no_std_unconditionally() {
        assert!(found(PURE_ROOT).is_empty());
        assert_eq!(found("//! Pure?\n").len(), 1);
        assert_eq!(
            found("//! #![no_std]\n").len(),
            1,
            "a comment is not a declaration"
        );
        assert_eq!(
            found("//! Pure?\n#![cfg_attr(not(test), no_std)]\n").len(),
            2
        );
    }

    #[test]
    fn uses_of_std_are_found_at_their_line() {
        let found_crate = found(&format!("{PURE_ROOT}extern crate std;\n"));
        assert!(
            found_crate[0].starts_with("crates/core/wire/src/lib.rs:4: brings `std`"),
            "{found_crate:?}"
        );
        assert_eq!(
            found(&format!(
                "{PURE_ROOT}#[cfg(feature = \"std\")]\nmod files;\n"
            ))
            .len(),
            1
        );
    }

    #[test]
    fn a_missing_pure_crate_is_found() {
        assert_eq!(check_sources(&[]).len(), PURE.len());
    }

    #[test]
    fn an_unlisted_library_is_found() {
        let importing = |name: &str, used_in| {
            let dependencies = vec![Dependency {
                name: name.to_owned(),
                used_in,
            }];
            let manifest = "crates/core/wire/Cargo.toml".to_owned();
            check_libraries(&[Package {
                name: "pocketmesh-wire".to_owned(),
                manifest,
                dependencies,
            }])
        };
        assert_eq!(importing("tokio", Use::Build).len(), 1);
        assert!(importing("blake3", Use::Build).is_empty());
        assert!(importing("proptest", Use::Tests).is_empty());
    }
}
