//! Clocks and signals.

use pocketmesh_types::UnixTime;
use std::future::poll_fn;
use std::io;
use std::task::Poll;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// How long ago `time` was by this device's clock; zero if it lies in the future.
pub fn since(time: UnixTime) -> Duration {
    Duration::from_millis(pocketmesh_io::now().0.saturating_sub(time.0))
}

/// Completes when this process is asked to end, by Ctrl-C or a signal. Listens from the moment of
/// the call.
///
/// If a signal was ignored when the process started, it stays ignored, because the process is meant
/// to outlive it. `nohup` ignores SIGHUP, and shells ignore SIGINT for commands in the background.
pub fn interrupted() -> io::Result<impl Future<Output = ()> + Send + Unpin + 'static> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = ignored_signals(&status);
    let asking = [
        SignalKind::interrupt(),
        SignalKind::terminate(),
        SignalKind::hangup(),
    ];
    let mut signals = asking
        .into_iter()
        .filter(|kind| (ignored >> (kind.as_raw_value() - 1)) & 1 == 0)
        .map(signal)
        .collect::<io::Result<Vec<_>>>()?;
    Ok(poll_fn(move |context| {
        let mut signals = signals.iter_mut();
        if signals.any(|signal| signal.poll_recv(context).is_ready()) {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }))
}

/// The signals that a process ignores, as a bit mask that starts with signal 1. `status` is its
/// file of that name in proc(5), or empty on systems that have none.
fn ignored_signals(status: &str) -> u64 {
    status
        .lines()
        .find_map(|line| line.strip_prefix("SigIgn:"))
        .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .unwrap_or_default()
}

/// Makes a file that reaches the size limit (`ulimit -f`) an ordinary write error. By default the
/// system ends the process.
pub fn survive_file_size_limit() -> io::Result<()> {
    signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw())).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mask_of_ignored_signals_is_read() {
        let status = "Name:\tpocketmesh\nSigBlk:\t0000000000000002\nSigIgn:\t0000000000001001\n";
        assert_eq!(ignored_signals(status), 1 | (1 << 12));
        assert_eq!(ignored_signals(""), 0);
    }
}
