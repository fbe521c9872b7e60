//! The accept loop of every server: a bounded number of connections, each in a task of its own.

use futures::FutureExt;
use std::{io, net::SocketAddr, time::Duration};
use tokio::{
    net::{TcpListener, TcpStream},
    task::{AbortHandle, JoinSet},
};

/// The pause after a failed accept, which almost always means "too many open files".
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A listening socket.
pub trait Accept {
    /// A stream, and what is known about its other end.
    type Connection;

    /// Waits for the next connection. It must be safe to cancel.
    fn accept(&self) -> impl Future<Output = io::Result<Self::Connection>> + Send;
}

impl Accept for TcpListener {
    type Connection = (TcpStream, SocketAddr);

    async fn accept(&self) -> io::Result<Self::Connection> {
        let (stream, from) = TcpListener::accept(self).await?;
        // If this fails, small answers only leave a little later.
        let _ = stream.set_nodelay(true);
        Ok((stream, from))
    }
}

/// A listening socket, and the tasks that serve its connections. Dropping it closes them all.
///
/// Call [`accept`](Self::accept) in a loop, and [`spawn`](Self::spawn) a task for each connection
/// that you want to serve. At the bound, further connections wait in the kernel's queue.
pub struct Listener<A = TcpListener> {
    socket: A,
    tasks: JoinSet<()>,
    connections_max: usize,
}

impl<A: Accept> Listener<A> {
    /// Serves at most `connections_max` connections at once, which must be at least one.
    pub fn new(socket: A, connections_max: usize) -> Self {
        assert!(
            connections_max > 0,
            "a listener needs room for a connection"
        );
        Self {
            socket,
            tasks: JoinSet::new(),
            connections_max,
        }
    }

    /// Waits for room, and then for a connection. It retries after errors, and is safe to cancel.
    pub async fn accept(&mut self) -> A::Connection {
        loop {
            let has_room = self.tasks.len() < self.connections_max;
            let error = tokio::select! {
                // Ended tasks come first, so that `connections` does not count them.
                biased;
                Some(_) = self.tasks.join_next() => continue,
                accepted = self.socket.accept(), if has_room => match accepted {
                    Ok(connection) => return connection,
                    Err(error) => error,
                },
            };
            tracing::warn!(%error, "failed to accept a connection");
            tokio::time::sleep(ACCEPT_PAUSE).await;
        }
    }

    /// Serves a connection, which counts until `task` ends. The task's output is dropped.
    pub fn spawn(&mut self, task: impl Future + Send + 'static) -> AbortHandle {
        self.tasks.spawn(task.map(drop).boxed())
    }

    /// The number of connections that count against the bound.
    pub fn connections(&self) -> usize {
        self.tasks.len()
    }

    /// The socket, for example to bind it again.
    pub fn socket_mut(&mut self) -> &mut A {
        &mut self.socket
    }

    /// Closes the socket at once, and the connections that are still open after `grace`.
    pub async fn close(self, grace: Duration) {
        let Self {
            socket, mut tasks, ..
        } = self;
        drop(socket);
        let finished = async { while tasks.join_next().await.is_some() {} };
        if tokio::time::timeout(grace, finished).await.is_err() {
            tracing::debug!("stopped while connections were still open");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicBool, Ordering};
    use tokio::{
        sync::oneshot,
        time::{Instant, sleep},
    };

    const MINUTE: Duration = Duration::from_secs(60);

    /// Fails once, and then always has a connection.
    #[derive(Default)]
    struct Busy(AtomicBool);

    impl Accept for Busy {
        type Connection = ();

        async fn accept(&self) -> io::Result<()> {
            if self.0.swap(true, Ordering::Relaxed) {
                Ok(())
            } else {
                Err(io::ErrorKind::OutOfMemory.into())
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn it_pauses_after_an_error_and_waits_for_room_at_the_bound() {
        let start = Instant::now();
        let mut listener = Listener::new(Busy::default(), 2);
        for minutes in [1, 2] {
            listener.accept().await;
            assert!((ACCEPT_PAUSE..MINUTE).contains(&start.elapsed()));
            listener.spawn(sleep(minutes * MINUTE));
        }
        listener.accept().await;
        assert!(start.elapsed() >= MINUTE);
        assert_eq!(listener.connections(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn closing_lets_connections_finish_only_within_the_grace() {
        for (takes, finishes) in [(MINUTE / 2, true), (2 * MINUTE, false)] {
            let mut listener = Listener::new(Busy::default(), 1);
            let (done, finished) = oneshot::channel();
            listener.spawn(async move {
                sleep(takes).await;
                done.send(())
            });
            listener.close(MINUTE).await;
            assert_eq!(finished.await.is_ok(), finishes);
        }
    }
}
