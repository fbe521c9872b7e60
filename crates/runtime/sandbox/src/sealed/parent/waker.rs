//! Wakes a thread that is waiting for a pipe.
//!
//! A waker is a pipe itself, so that one `poll` can wait for both. A wake-up that arrives before
//! the thread waits is not lost.

use rustix::io::ioctl_fionbio;
use std::io::{self, PipeReader, PipeWriter, Read as _, Write as _};
use std::os::fd::{AsFd, BorrowedFd};

pub(in crate::sealed) struct Waker {
    reader: PipeReader,
    writer: PipeWriter,
}

impl Waker {
    pub(in crate::sealed) fn new() -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        ioctl_fionbio(&reader, true)?;
        ioctl_fionbio(&writer, true)?;
        Ok(Self { reader, writer })
    }

    /// Never blocks: if the pipe is full, the thread will wake up anyway.
    pub(in crate::sealed) fn wake(&self) {
        let _ = (&self.writer).write(&[1]);
    }

    /// Clears all pending wake-ups.
    pub(in crate::sealed) fn clear(&self) {
        let mut bytes = [0; 64];
        while (&self.reader)
            .read(&mut bytes)
            .is_ok_and(|read| read == bytes.len())
        {}
    }
}

impl AsFd for Waker {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.reader.as_fd()
    }
}
