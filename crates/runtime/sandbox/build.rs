//! Refuses Android's own target, which Termux's Rust chooses: executors have no seals there. This is
//! a build script, so that a phone learns it long before this crate's libraries are compiled.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if env::var("CARGO_CFG_TARGET_OS").is_ok_and(|it| it == "android") {
        println!(
            "cargo::error=pocketmesh cannot be built for Android, where this build could not seal \
             its sandbox. In Termux, install the package \
             pocketmesh-VERSION-aarch64-unknown-linux-musl.tar.gz: see specs/guides/termux.md"
        );
    }
}
