//! Keeps the end of a task's standard error, in case the task gets no outcome.
//! specs/protocol/jobs.md §1.

use parking_lot::Mutex;
use pocketmesh_sandbox::Tap;
use pocketmesh_types::{Bytes, limits};
use std::{collections::VecDeque, sync::Arc};

/// The last bytes that a running task has written to standard error.
#[derive(Debug, Default)]
pub struct LastWords(Arc<Mutex<VecDeque<u8>>>);

impl LastWords {
    /// The task's tap, which now also writes here.
    pub fn listen(&self, tap: Option<Tap>) -> Tap {
        let kept = Arc::clone(&self.0);
        tap.unwrap_or_default().with_stderr(move |offset, bytes| {
            let mut kept = kept.lock();
            if offset == 0 {
                kept.clear();
            }
            kept.extend(&bytes[bytes.len().saturating_sub(limits::INLINE_BYTES_MAX)..]);
            let excess = kept.len().saturating_sub(limits::INLINE_BYTES_MAX);
            kept.drain(..excess);
        })
    }

    /// What the task has written so far.
    pub fn into_bytes(self) -> Vec<u8> {
        std::mem::take(&mut *self.0.lock()).into()
    }

    /// The same, and a last line with the reason, as a trap would have added one.
    pub fn explained(self, why: &str) -> Bytes {
        let mut stderr = self.into_bytes();
        if stderr.last().is_some_and(|&last| last != b'\n') {
            stderr.push(b'\n');
        }
        stderr.extend(why.replace('\n', " ").bytes().chain(*b"\n"));
        Bytes(stderr)
    }
}

/// Takes the reason off the end of what [`LastWords::explained`] has made.
pub fn take_reason(stderr: &mut String) -> Option<String> {
    stderr.pop()?;
    let start = stderr.rfind('\n').map_or(0, |newline| newline + 1);
    Some(stderr.split_off(start))
}
