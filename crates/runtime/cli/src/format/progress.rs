//! The words for the progress of a transfer, which all commands share.

use pocketmesh_api::transfer::{Transfer, Wait};
use pocketmesh_types::{size::Size, text::span};
use std::time::Duration;

/// Bytes, rate, time left, and the reason of a wait.
pub fn line(transfer: &Transfer) -> String {
    let mut line = Size(transfer.bytes_done).to_string();
    if transfer.bytes_total > 0 {
        line += &format!(" of {}", Size(transfer.bytes_total));
    }
    if transfer.bytes_per_s > 0 {
        line += &format!(", {}/s", Size(transfer.bytes_per_s));
    }
    if let Some(left_ms) = transfer.left_ms {
        line += &format!(
            ", {} left",
            span(Duration::from_secs(left_ms.div_ceil(1000)))
        );
    }
    if let Some(wait) = transfer.wait {
        line += &format!(" ({})", reason(wait));
    }
    line
}

/// Short enough for the end of a line of progress.
pub fn reason(wait: Wait) -> &'static str {
    match wait {
        Wait::Offline => "this device is offline; waiting",
        Wait::RelayLimit => "a relay's limit is reached: see `pocketmesh status`",
        Wait::OwnLimit => "at your own limit on bandwidth",
        Wait::OwnLine => "as fast as your line allows",
        Wait::SilentPeer => "the other device is silent; waiting",
    }
}
