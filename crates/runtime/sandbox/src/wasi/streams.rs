//! Standard input, output and error.

use super::errno::Errno;
use super::guest::{BYTE_FUEL, CallError, CallResult, Guest};
use super::vectors::Vectors;
use crate::run::Termination;
use crate::shared_bytes::SharedBytes;
use crate::tap::Tap;

/// An output of this length gets room for [`LEAP_BYTES`] at once, so that it is not copied again
/// and again as it grows. Pages that it does not reach cost nothing.
const LONG_BYTES: usize = 64 << 10;
/// The largest block that the allocator of the static binary uses again.
const LEAP_BYTES: usize = 4 << 20;

/// A standard stream. Its value is its descriptor number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stream {
    Input = 0,
    Output = 1,
    Error = 2,
}

/// Standard input, and the position in it.
#[derive(Debug)]
pub(super) struct Input {
    bytes: SharedBytes,
    at: usize,
}

impl Input {
    pub(super) fn new(bytes: SharedBytes) -> Self {
        Self { bytes, at: 0 }
    }

    pub(super) fn left(&self) -> usize {
        self.bytes.len() - self.at
    }

    fn take(&mut self, into: &mut [u8]) {
        into.copy_from_slice(&self.bytes[self.at..self.at + into.len()]);
        self.at += into.len();
    }
}

/// Standard output and standard error, which share one limit.
#[derive(Debug)]
pub(super) struct Written {
    pub(super) stdout: Vec<u8>,
    pub(super) stderr: Vec<u8>,
    /// How many more bytes the task may write, including its files.
    pub(super) left: u64,
    tap: Option<Tap>,
}

impl Written {
    pub(super) fn new(limit: u64, tap: Option<Tap>) -> Self {
        Self {
            stdout: Vec::new(),
            stderr: Vec::new(),
            left: limit,
            tap,
        }
    }

    /// Appends as much as the limit allows. Ends the program if that is not everything.
    fn append(&mut self, stream: Stream, bytes: &[u8]) -> CallResult {
        let fits = usize::try_from(self.left)
            .unwrap_or(usize::MAX)
            .min(bytes.len());
        match (&self.tap, stream) {
            (Some(tap), Stream::Error) => tap.write_stderr(self.stderr.len(), &bytes[..fits]),
            (Some(tap), _) => tap.write(self.stdout.len(), &bytes[..fits]),
            (None, _) => {}
        }
        let written = if stream == Stream::Error {
            &mut self.stderr
        } else {
            &mut self.stdout
        };
        let len = written.len() + fits;
        if (LONG_BYTES..LEAP_BYTES).contains(&len) {
            let most = written.len() as u64 + self.left;
            written.reserve_exact(most.min(LEAP_BYTES as u64) as usize - written.len());
        }
        written.extend_from_slice(&bytes[..fits]);
        self.left -= fits as u64;
        if fits < bytes.len() {
            Err(CallError::Terminate(Termination::OutputLimit.into()))
        } else {
            Ok(())
        }
    }
}

impl Stream {
    pub(super) fn read(self, guest: &mut Guest<'_>, vectors: Vectors, moved: u32) -> CallResult {
        if self != Self::Input {
            return Err(Errno::Badf.into());
        }
        // The count that the program receives has 32 bits.
        let wanted = vectors.len().min(u64::from(u32::MAX)) as usize;
        let total = wanted.min(guest.host().stdin.left());
        guest.charge(total as u64 * BYTE_FUEL)?;
        let (memory, host) = guest.split()?;
        for range in vectors.parts(total) {
            host.stdin.take(&mut memory[range]);
        }
        guest.write_u32(moved, total as u32)
    }

    pub(super) fn write(self, guest: &mut Guest<'_>, vectors: Vectors, moved: u32) -> CallResult {
        if self == Self::Input {
            return Err(Errno::Badf.into());
        }
        let total = vectors.len_u32()?;
        guest.charge(u64::from(total) * BYTE_FUEL)?;
        let (memory, host) = guest.split()?;
        for range in vectors.parts(total as usize) {
            host.written.append(self, &memory[range])?;
        }
        guest.write_u32(moved, total)
    }
}
