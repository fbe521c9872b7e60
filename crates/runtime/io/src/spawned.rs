//! Starts tasks as tokio does, but all with one type, and in the span of their caller.
//!
//! For each type of future or closure, tokio's machinery of tasks is compiled up to four times.
//! Two allocations for each task save the compiler some ten thousand functions in the daemon.

use futures::{FutureExt, future::BoxFuture};
use std::{
    any::Any,
    marker::PhantomData,
    pin::Pin,
    task::{Context, Poll},
};
use tokio::task::{AbortHandle, JoinError, JoinHandle};
use tracing::{Instrument, Span};

type AnyOutput = Box<dyn Any + Send>;

/// Gives the output of a task when it is awaited. If it is dropped, the task continues.
#[derive(Debug)]
pub struct Spawned<T> {
    handle: JoinHandle<AnyOutput>,
    output: PhantomData<fn() -> T>,
}

/// Like [`tokio::spawn`].
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> Spawned<T> {
    Spawned::of(spawn_any(future.map(erase).boxed()))
}

/// Like [`tokio::task::spawn_blocking`].
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Spawned<T> {
    Spawned::of(spawn_blocking_any(Box::new(|| erase(work()))))
}

fn erase<T: Send + 'static>(output: T) -> AnyOutput {
    Box::new(output)
}

fn spawn_any(future: BoxFuture<'static, AnyOutput>) -> JoinHandle<AnyOutput> {
    tokio::spawn(future.in_current_span())
}

fn spawn_blocking_any(work: Box<dyn FnOnce() -> AnyOutput + Send>) -> JoinHandle<AnyOutput> {
    let span = Span::current();
    tokio::task::spawn_blocking(move || span.in_scope(work))
}

impl<T> Spawned<T> {
    fn of(handle: JoinHandle<AnyOutput>) -> Self {
        let output = PhantomData;
        Self { handle, output }
    }

    /// Ends the task at its next `.await`. Blocking work that has begun runs to its end.
    pub fn abort(&self) {
        self.handle.abort();
    }

    /// Lets another owner abort the task.
    pub fn abort_handle(&self) -> AbortHandle {
        self.handle.abort_handle()
    }
}

impl<T: 'static> Future for Spawned<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let restore = |output: AnyOutput| *output.downcast().expect("the task was started for a T");
        self.handle.poll_unpin(context).map_ok(restore)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn a_task_gives_its_output_or_says_why_it_has_none() {
        assert_eq!(spawn(async { "text" }).await.unwrap(), "text");
        assert_eq!(spawn_blocking(|| vec![7]).await.unwrap(), [7]);

        let panicked = spawn_blocking(|| Vec::<u8>::new().remove(0));
        assert!(panicked.await.unwrap_err().is_panic());

        let endless = spawn(std::future::pending::<()>());
        endless.abort();
        assert!(endless.await.unwrap_err().is_cancelled());
    }

    #[tokio::test]
    async fn a_dropped_task_continues() {
        let (sender, receiver) = oneshot::channel();
        drop(spawn(async { sender.send(7) }));
        assert_eq!(receiver.await, Ok(7));
    }
}
