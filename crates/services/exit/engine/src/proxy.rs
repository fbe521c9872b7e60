//! The client: a port on loopback whose connections all go to one exit. specs/protocol/exit.md §4.

mod dialer;
mod handshake;
mod plain_http;
mod serve;

pub use dialer::ask_terms;

use crate::{
    Host, Refusal,
    request::{Target, TunnelId},
    tunnel::{Event, Tunnel},
};
use dialer::{Answer, Dialer, Opened};
use futures::future::OptionFuture;
use parking_lot::Mutex;
use pocketmesh_io::{Activity, Stream};
use pocketmesh_types::{PeerId, PerGib};
use std::{
    io,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncReadExt, BufReader},
    net::{TcpListener, TcpSocket, TcpStream},
    sync::broadcast,
    time::timeout,
};

const REFUSALS_MAX: usize = 64;
/// A refused upload is discarded until it pauses for the first span, or lasts the second.
const LINGER_QUIET: Duration = Duration::from_secs(1);
const LINGER_MAX: Duration = Duration::from_secs(10);
/// The system doubles it. It would otherwise take megabytes that no program reads.
const SEND_BUFFER_BYTES: u32 = 192 << 10;
/// More than the buffers between us and a program that reads nothing.
const UNREAD_BYTES_MAX: u64 = 1 << 20;

type Socket = BufReader<TcpStream>;

/// How a proxy learns the target of each connection.
pub enum Mode {
    /// SOCKS5 and HTTP.
    Internet { password: Option<String> },
    /// Each connection goes to the port that the exit has exposed under this name.
    Forward(String),
}

/// Carries the connections of local programs to one exit. Without that exit, they fail.
pub struct Proxy {
    host: Arc<dyn Host>,
    exit: PeerId,
    price: PerGib,
    mode: Mode,
    dialer: Dialer,
    activity: Activity,
    connections: Gauge,
    interrupted: Gauge,
    refusals: broadcast::Sender<(String, Refusal)>,
    last_refusal: Mutex<Option<(String, Refusal)>>,
}

/// What a proxy is doing.
pub struct Usage {
    /// Counts the bytes of both directions.
    pub activity: Activity,
    pub connections: usize,
    /// The connections that wait for the exit to come back.
    pub interrupted: usize,
    /// The last target that was not reached, or whose connection was lost.
    pub last_refusal: Option<(String, Refusal)>,
}

/// Counts the guards that are alive.
#[derive(Default)]
struct Gauge(Arc<()>);

impl Gauge {
    fn guard(&self) -> Arc<()> {
        Arc::clone(&self.0)
    }

    fn count(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}

/// How a tunnel has ended for its program.
struct Ending {
    /// The program has all that the server has sent, up to an orderly end.
    is_complete: bool,
    has_answer: bool,
}

impl Proxy {
    /// It never pays more than `price`.
    pub fn new(host: Arc<dyn Host>, exit: PeerId, price: PerGib, mode: Mode) -> Self {
        Self {
            dialer: Dialer::new(Arc::clone(&host), exit),
            host,
            exit,
            price,
            mode,
            activity: Activity::default(),
            connections: Gauge::default(),
            interrupted: Gauge::default(),
            refusals: broadcast::Sender::new(REFUSALS_MAX),
            last_refusal: Mutex::default(),
        }
    }

    /// Listens on loopback. With port 0, the system chooses one.
    pub fn bind(port: u16) -> io::Result<TcpListener> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.set_send_buffer_size(SEND_BUFFER_BYTES)?;
        socket.bind(([127, 0, 0, 1], port).into())?;
        socket.listen(1024)
    }

    /// Each target that is not reached from now on, or whose connection is lost.
    pub fn refusals(&self) -> broadcast::Receiver<(String, Refusal)> {
        self.refusals.subscribe()
    }

    pub fn usage(&self) -> Usage {
        Usage {
            activity: self.activity.clone(),
            connections: self.connections.count(),
            interrupted: self.interrupted.count(),
            last_refusal: self.last_refusal.lock().clone(),
        }
    }

    fn report(&self, target: &Target, refusal: Refusal) {
        *self.last_refusal.lock() = Some((target.to_string(), refusal));
        // Nobody listens to a proxy that the daemon keeps.
        let _ = self.refusals.send((target.to_string(), refusal));
    }

    async fn connect(&self, target: Target) -> Result<Opened, Refusal> {
        let opened = self.dialer.open(&target, self.price).await;
        opened.inspect_err(|&refusal| self.report(&target, refusal))
    }

    /// Drives a tunnel to its end, and resumes it whenever its stream is lost.
    ///
    /// The last bytes that a socket has taken may lie unread in its buffers. They count once their
    /// program sends again, or closes: with unread bytes, that would be a reset.
    async fn carry(&self, socket: &mut impl Stream, opened: Opened) -> Ending {
        let Opened {
            mut tunnel,
            id,
            target,
        } = opened;
        let began = Instant::now();
        let mut delivered = 0;
        let mut unconfirmed: u64 = 0;
        let mut resuming = None;
        loop {
            tokio::select! {
                event = tunnel.next(socket) => match event {
                    Event::Progress { read, written } => {
                        let in_buffers = if read.is_some() { written } else { UNREAD_BYTES_MAX };
                        delivered += written;
                        unconfirmed += written;
                        if let confirmed @ 1.. = unconfirmed.saturating_sub(in_buffers) {
                            unconfirmed -= confirmed;
                            self.host.on_read(self.exit, confirmed, self.price);
                        }
                        self.activity.note(read.unwrap_or(0) + written);
                    }
                    Event::Interrupted => {
                        resuming = Some(Box::pin(self.resume(id, tunnel.received())));
                    }
                    Event::Ended => break,
                },
                Some(answer) = OptionFuture::from(resuming.as_mut()) => {
                    resuming = None;
                    if let Err(refusal) = attach(&mut tunnel, answer) {
                        self.report(&target, refusal);
                        tunnel.abandon();
                    }
                }
            }
        }
        let ending = Ending {
            is_complete: tunnel.is_complete(),
            has_answer: delivered > 0,
        };
        self.host
            .on_transfer(self.exit, delivered, began.elapsed())
            .await;
        tunnel.close().await;
        ending
    }

    async fn resume(&self, id: TunnelId, received: u64) -> Answer<u64> {
        let _counted = self.interrupted.guard();
        self.dialer.resume(id, received).await
    }
}

fn attach(tunnel: &mut Tunnel, answer: Answer<u64>) -> Result<(), Refusal> {
    let (received, stream) = answer?;
    tunnel.resume(stream, received).map_err(|_| Refusal::Gone)
}

/// Lets a program finish an upload that was answered early. Many read only after they have sent
/// all, and a reset would make them miss the answer.
async fn linger(socket: &mut Socket) {
    let mut discarded = vec![0; 16 << 10];
    let drain = async {
        while let Ok(Ok(1..)) = timeout(LINGER_QUIET, socket.read(&mut discarded)).await {}
    };
    let _ = timeout(LINGER_MAX, drain).await;
}
