//! Awaits work that blocks, as if it were a plain call.

use crate::{spawn, spawn_blocking};
use std::cell::Cell;

thread_local! {
    static BLOCKS_IN_TASKS: Cell<bool> = const { Cell::new(false) };
}

/// Makes [`blocking`] use this thread's runtime instead of the thread pool. A simulation needs that
/// to repeat, because the system's scheduler would decide the order of its events.
pub fn simulate_on_this_thread() {
    BLOCKS_IN_TASKS.set(true);
}

/// Runs `work` on the blocking thread pool. The work continues if the caller is dropped.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let task = if BLOCKS_IN_TASKS.get() {
        spawn(async { work() })
    } else {
        spawn_blocking(work)
    };
    match task.await {
        Ok(done) => done,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The daemon is stopping.
        Err(_) => std::future::pending().await,
    }
}
