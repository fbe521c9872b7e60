//! Answers on their way to the parent: many small ones leave in one write, and none waits long.
//!
//! The parent kills a task that runs past its limit, and assumes that the first unanswered task is
//! the one running. So answers must leave within a millisecond, even while the next task computes.
//! A separate thread ensures that.

use super::super::frame::Outgoing;
use std::io;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long an answer may wait for more.
const WAIT_MAX: Duration = Duration::from_millis(1);
/// How many bytes may wait: the capacity of a pipe.
const BYTES_MAX: usize = 64 << 10;
/// How much of the buffer is kept after a large answer.
const KEPT_BYTES: usize = 1 << 20;

/// The answers that have not been written yet.
#[derive(Default)]
pub(super) struct Outbox {
    state: Mutex<State>,
    filled: Condvar,
}

#[derive(Default)]
struct State {
    outgoing: Outgoing,
    /// When the oldest waiting answer was added.
    since: Option<Instant>,
    closed: bool,
    broken: bool,
}

impl Outbox {
    /// Adds an answer. With `now`, it is written before this returns.
    /// `push` returns the rest of the answer, if that is too large to copy.
    pub(super) fn send<'a>(
        &self,
        push: impl FnOnce(&mut Outgoing) -> Vec<&'a [u8]>,
        now: bool,
    ) -> io::Result<()> {
        let mut state = self.lock();
        let rest = push(&mut state.outgoing);
        if now || !rest.is_empty() || state.outgoing.0.len() >= BYTES_MAX {
            state.write()?;
            return rest.into_iter().try_for_each(write_all);
        }
        if state.since.is_none() {
            state.since = Some(Instant::now());
            self.filled.notify_one();
        }
        if state.broken { Err(broken()) } else { Ok(()) }
    }

    /// Ends the thread that flushes.
    pub(super) fn close(&self) {
        self.lock().closed = true;
        self.filled.notify_one();
    }

    /// The main loop of that thread.
    pub(super) fn flush_in_time(&self) {
        let mut state = self.lock();
        while !state.closed {
            let Some(since) = state.since else {
                state = self
                    .filled
                    .wait(state)
                    .unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            let left = WAIT_MAX.saturating_sub(since.elapsed());
            if left.is_zero() {
                // The error is ignored here. The worker gets it when it sends its next answer.
                let _ = state.write();
            } else {
                state = self
                    .filled
                    .wait_timeout(state, left)
                    .unwrap_or_else(PoisonError::into_inner)
                    .0;
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn write(&mut self) -> io::Result<()> {
        self.since = None;
        let written = write_all(&self.outgoing.0);
        self.broken |= written.is_err();
        self.outgoing.0.clear();
        self.outgoing.0.shrink_to(KEPT_BYTES);
        if self.broken { Err(broken()) } else { Ok(()) }
    }
}

/// Bypasses the line buffer of the standard library, which would split answers at every byte that
/// looks like a line feed.
fn write_all(mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match rustix::io::write(io::stdout(), bytes) {
            Ok(0) => return Err(broken()),
            Ok(written) => bytes = &bytes[written..],
            Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn broken() -> io::Error {
    io::ErrorKind::BrokenPipe.into()
}
