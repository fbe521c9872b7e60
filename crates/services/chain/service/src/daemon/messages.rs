//! The streams between peers that settle on a chain.

use pocketmesh_host::StreamLimits;
use std::time::Duration;

/// The name of the streams. Each carries one message, in one direction.
pub const PROTOCOL: &str = "chain/1";
/// The longest message. A voucher takes some 500 bytes.
pub const MESSAGE_BYTES_MAX: u64 = 2 << 10;
/// The time for sending or receiving one, also behind a full queue that loses packets.
pub const MESSAGE_WITHIN: Duration = Duration::from_secs(20);
/// The most messages that are being received. One that is dropped is sent again if it matters.
pub const RECEIVING_MAX: StreamLimits = StreamLimits {
    per_peer: 16,
    total: 256,
};
