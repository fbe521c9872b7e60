//! Tells a lack of resources, which may pass, from errors that say something about the work.

use rustix::io::Errno;
use std::io::{Error, ErrorKind};

/// Whether the device lacks space, memory, descriptors or processes.
pub fn is_shortage(error: &Error) -> bool {
    let is_exhausted = matches!(
        error.kind(),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::OutOfMemory
    );
    // `AGAIN` is how the start of a process or a thread fails.
    is_exhausted
        || matches!(
            Errno::from_io_error(error),
            Some(Errno::MFILE | Errno::NFILE | Errno::AGAIN | Errno::NOBUFS)
        )
}
