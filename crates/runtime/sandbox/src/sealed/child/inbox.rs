//! A runner's standard input: a socket, on which the parent sends bytes and descriptors of files.

#![expect(unsafe_code, reason = "the system hands descriptors over as numbers")]

use sendfd::RecvWithFd as _;
use std::fs::File;
use std::io::{self, Read};
use std::mem::ManuallyDrop;
use std::os::fd::FromRawFd as _;
use std::os::unix::net::UnixStream;

/// Reads bytes, and keeps the file that comes with them. The parent waits for an answer after each
/// file, so there is never more than one.
pub(super) struct Inbox {
    socket: ManuallyDrop<UnixStream>,
    file: Option<File>,
}

impl Inbox {
    pub(super) fn of_stdin() -> Self {
        Self {
            // SAFETY: standard input is open for life, and this never closes it.
            socket: ManuallyDrop::new(unsafe { UnixStream::from_raw_fd(libc::STDIN_FILENO) }),
            file: None,
        }
    }

    pub(super) fn take_file(&mut self) -> Option<File> {
        self.file.take()
    }
}

impl Read for Inbox {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let mut descriptors = [0];
        let (len, count) = self.socket.recv_with_fd(into, &mut descriptors)?;
        if count > 0 {
            // SAFETY: the system has just opened the descriptor for this call.
            self.file = Some(unsafe { File::from_raw_fd(descriptors[0]) });
        }
        Ok(len)
    }
}
