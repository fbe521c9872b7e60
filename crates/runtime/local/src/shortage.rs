//! Waits for the end of a shortage on this device. specs/protocol/journal.md §7.

use pocketmesh_io::is_shortage;
use std::{
    io, thread,
    time::{Duration, Instant},
};

/// How long a download waits for the end of a shortage. It keeps a thread, also if its caller has
/// gone. After that it fails, and the result stays. *Guess*.
const DOWNLOAD_WAITS: Duration = Duration::from_secs(60);
const DOWNLOAD_PAUSE: Duration = Duration::from_millis(100);

/// Opens what a download reads next, and waits while that fails by a shortage. Never call this in
/// the event loop.
pub fn outlast<T, E: Into<io::Error>>(open: impl Fn() -> Result<T, E>) -> io::Result<T> {
    let began = Instant::now();
    loop {
        match open().map_err(Into::into) {
            Err(error) if is_shortage(&error) && began.elapsed() < DOWNLOAD_WAITS => {
                thread::park_timeout(DOWNLOAD_PAUSE);
            }
            opened => return opened,
        }
    }
}
