//! The blob exchange: transfers blobs in parts over streams, from one peer to many and from many to
//! one.
//!
//! Requests and answers have fixed frames, followed by data that the receiver can verify. Both ends
//! hold at most a few parts per stream, and time out on a peer that does not make progress.
//! specs/protocol/blobs.md §4.

pub mod fetch;
pub mod frames;
pub mod line;
pub mod serve;
pub mod uplink;

/// An answer passes the limits of the uplink in steps of this size.
const STEP_BYTES: usize = 64 << 10;
