//! Tests the client and the server over a real socket. Each test brings the handlers that it needs.
//! The tests of the whole API, which only a daemon has, are in `bin/pocketmesh/tests/cli/api.rs`.

mod blobs;
mod bounds;
mod hostile;
mod http;
mod metrics;
mod requests;
mod rig;
mod samples;
#[path = "../../../../../.ci/skip.rs"]
mod skip;
mod socket;
