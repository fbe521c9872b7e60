//! The client: a port on loopback whose connections all go to one exit. specs/exit.md §4.

use crate::{
    Host, Refusal, Terms, handshake,
    request::{self, Request, STEP_TIMEOUT, Target},
    tunnel,
};
use futures::future::ready;
use pocketmesh_io::{BoxStream, Listener};
use pocketmesh_types::{PeerId, PerGib};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use tokio::{
    io::BufReader,
    net::{TcpListener, TcpSocket, TcpStream},
    sync::mpsc,
    time::timeout,
};

/// Further ones wait. QUIC has 256 streams, and the mesh needs some.
const CONNECTIONS_MAX: usize = 200;
/// The system doubles it. It would otherwise take megabytes that no program reads.
const SEND_BUFFER_BYTES: u32 = 192 << 10;
/// More than the buffers between us and a program that reads nothing.
const UNREAD_BYTES_MAX: u64 = 1 << 20;

/// How a proxy learns the target of each connection.
pub enum Mode {
    /// SOCKS5 and HTTP CONNECT.
    Internet { password: Option<String> },
    /// Each connection goes to the port that the exit has exposed under this name.
    Forward(String),
}

/// Carries the connections of local programs to one exit. Without that exit, they fail.
pub struct Proxy {
    pub host: Arc<dyn Host>,
    pub exit: PeerId,
    /// The price in the exit's terms when the proxy began. It never pays more.
    pub price: PerGib,
    pub mode: Mode,
    /// Takes each target that was not reached. When it is full, they are not reported.
    pub refusals: mpsc::Sender<(String, Refusal)>,
}

/// A connection that is reset when it is dropped before its end, so that its program sees an error.
struct Local {
    socket: BufReader<TcpStream>,
    is_complete: bool,
}

impl Drop for Local {
    fn drop(&mut self) {
        if !self.is_complete {
            // The connection may be gone.
            let _ = self.socket.get_ref().set_zero_linger();
        }
    }
}

async fn call<T: Serialize + DeserializeOwned>(
    host: &dyn Host,
    exit: PeerId,
    request: Request,
    within: Duration,
) -> Result<(T, BoxStream), Refusal> {
    let call = async {
        let mut stream = host.open(exit).await?;
        request::send(&mut stream, &request).await?;
        let answer: Result<T, Refusal> = request::receive(&mut stream).await?;
        io::Result::Ok(answer.map(|answer| (answer, stream)))
    };
    match timeout(within, call).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(error)) if error.kind() == io::ErrorKind::PermissionDenied => Err(Refusal::Denied),
        Ok(Err(error)) => {
            tracing::debug!(exit = %exit.short(), %error, "failed to reach an exit");
            Err(Refusal::Lost)
        }
        Err(_) => Err(Refusal::Lost),
    }
}

/// What a peer offers this one: for an exposed port, or else for the internet.
pub async fn ask_terms(
    host: &dyn Host,
    exit: PeerId,
    exposed: Option<String>,
) -> Result<Terms, Refusal> {
    Ok(call(host, exit, Request::Terms(exposed), STEP_TIMEOUT)
        .await?
        .0)
}

impl Proxy {
    /// Listens on loopback. With port 0, the system chooses one.
    pub fn bind(port: u16) -> io::Result<TcpListener> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.set_send_buffer_size(SEND_BUFFER_BYTES)?;
        socket.bind(([127, 0, 0, 1], port).into())?;
        socket.listen(1024)
    }

    /// Serves until it is dropped.
    pub async fn run(self, listener: TcpListener) {
        let this = Arc::new(self);
        let mut listener = Listener::new(listener, CONNECTIONS_MAX);
        loop {
            let (socket, _) = listener.accept().await;
            listener.spawn(Arc::clone(&this).serve(socket));
        }
    }

    pub(crate) async fn connect(&self, target: Target) -> Result<BoxStream, Refusal> {
        let name = target.to_string();
        let called = call(
            &*self.host,
            self.exit,
            Request::Connect {
                target,
                price_max: self.price,
            },
            3 * STEP_TIMEOUT,
        )
        .await;
        called
            .map(|((), stream)| stream)
            .inspect_err(|&refusal| drop(self.refusals.try_send((name, refusal))))
    }

    async fn serve(self: Arc<Self>, socket: TcpStream) -> Option<()> {
        let mut socket = BufReader::with_capacity(1024, socket);
        let stream = match &self.mode {
            Mode::Internet { password } => {
                Some(handshake::greet(&self, &mut socket, password.as_deref()).await?)
            }
            Mode::Forward(name) => self.connect(Target::Exposed(name.clone())).await.ok(),
        };
        let mut local = Local {
            socket,
            is_complete: false,
        };
        local.is_complete = self.carry(&mut local.socket, stream?).await;
        Some(())
    }

    /// Returns whether both directions have ended in order.
    ///
    /// The last bytes that a socket has taken may lie unread in its buffers. They count once their
    /// program sends again, or closes: with unread bytes, that would be a reset.
    async fn carry(&self, socket: &mut BufReader<TcpStream>, stream: BoxStream) -> bool {
        let began = Instant::now();
        let written = AtomicU64::new(0);
        let confirmed = AtomicU64::new(0);
        let confirm = |held_back| {
            let read = written.load(Relaxed).saturating_sub(held_back);
            if let more @ 1.. = read.saturating_sub(confirmed.fetch_max(read, Relaxed)) {
                self.host.on_read(self.exit, more, self.price);
            }
        };
        let (from_exit, to_exit) = tokio::io::split(stream);
        let (from_program, to_program) = tokio::io::split(socket);
        let up = tunnel::pack(from_program, to_exit, |_| {
            confirm(0);
            ready(Ok(()))
        });
        let down = tunnel::unpack(from_exit, to_program, |bytes| {
            written.fetch_add(bytes, Relaxed);
            confirm(UNREAD_BYTES_MAX);
            ready(Ok(()))
        });
        let is_complete = tokio::try_join!(up, down).is_ok();
        self.host
            .on_transfer(self.exit, written.into_inner(), began.elapsed())
            .await;
        is_complete
    }
}
