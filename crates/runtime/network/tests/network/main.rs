//! Tests of the network over real sockets on loopback: every claim of `specs/protocol/network.md`,
//! with honest and hostile peers.
//!
//! Timeouts only catch a hang. No test depends on the speed of the machine.
#![expect(clippy::print_stdout, reason = "tests print what they measure")]

mod bare;
mod discovery;
mod floods;
mod gossip;
mod homes;
mod hostile;
mod lines;
mod messages;
mod node;
mod overlay;
mod providers;
mod relays;
mod security;
#[path = "../../../../../.ci/skip.rs"]
mod skip;
mod starting;
mod transport;
