//! Keeps the programs of strangers off a device whose kernel cannot seal executors.
//!
//! There, only the WebAssembly engine stands between such a program and the owner's files. So a new
//! peer starts as private, and the owner of one that is not private is warned.

use crate::context::Context;
use pocketmesh_home::{Home, Sandbox};
use pocketmesh_local as local;

pub const RISK: &str = "this system cannot seal the sandbox, so a program that broke out of \
                    WebAssembly would reach your files (see `doctor`)";

/// Starts an executor to find out. One that does not start counts as unsealed.
pub fn is_unsealed() -> bool {
    !local::seal(Sandbox::default()).is_ok_and(|seal| seal.is_tight())
}

/// Says why a peer that was just created is private, if the seals are the reason.
pub fn note_new_peer(context: &Context, home: &Home) {
    if home.config().provide.private && is_unsealed() {
        context.note(format!("this peer starts as private: {RISK}"));
    }
}

/// The warning for a device that runs the programs of any stranger without seals.
pub fn warning(context: &Context) -> Option<String> {
    let home = context.home().ok()?;
    let config = home.config();
    let admits_all = config.allow.requesters.is_empty() && config.allow.programs.is_empty();
    let is_open = config.provide.enabled && !config.provide.private && admits_all;
    (is_open && is_unsealed()).then(|| {
        format!(
            "this device works for strangers, but {RISK}: run `{} config set provide.private true`",
            context.program
        )
    })
}
