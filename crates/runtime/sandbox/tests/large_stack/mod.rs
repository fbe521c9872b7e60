//! A test's own thread has less stack than a program may use.

use std::thread;

/// Calls `work` on a thread with the stack that `Engine::run` needs.
pub fn with_large_stack<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    thread::scope(|scope| {
        let builder = thread::Builder::new().stack_size(4 << 20);
        let thread = builder.spawn_scoped(scope, work).expect("a thread");
        thread.join().expect("the work does not panic")
    })
}
