//! Tests of the blob store on real folders, and of exchanges with honest and hostile peers.
#![expect(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod exchange;
mod folders;
mod lines;
mod many;
mod pipe;
#[path = "../../../../../.ci/skip.rs"]
mod skip;
mod store;
mod swarm;
