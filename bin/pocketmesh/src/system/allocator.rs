//! Keeps the allocator of glibc from holding far more memory than the daemon uses.

#![expect(unsafe_code, reason = "the standard library has no calls for it")]

use std::time::Duration;

/// How often free memory goes back to the system. *Guess*.
const TRIM_EVERY: Duration = Duration::from_secs(60);

/// By default glibc has up to eight arenas for each core. Every thread that reads or writes a blob
/// would leave its freed buffers in another one. Call this before any thread starts.
pub fn limit_arenas(cores: usize) {
    let arenas = (cores + 2).try_into().unwrap_or(libc::c_int::MAX);
    // SAFETY: this only tunes the allocator, and no other thread runs yet.
    unsafe { libc::mallopt(libc::M_ARENA_MAX, arenas) };
}

/// By itself glibc returns only the end of an arena, so the buffers of the index and of checkpoints
/// leave holes. *Measured* (`just long soak 30`): half of a daemon's memory, and still growing.
pub async fn return_free_memory() {
    loop {
        tokio::time::sleep(TRIM_EVERY).await;
        // SAFETY: it locks each arena, and touches only memory that is free.
        tokio::task::spawn_blocking(|| unsafe { libc::malloc_trim(0) });
    }
}
