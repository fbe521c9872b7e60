//! One connection at the exit, from its admission to its last byte.

#[cfg(test)]
mod tests;

use super::{
    Exit,
    sessions::{Command, Session},
};
use crate::{
    Client, Destination, Policy, Refusal, Socket, Terms, hello, log,
    policy::Route,
    quota::Permit,
    request::{self, FRAMING, Target},
    tunnel::{Event, RESUME_WITHIN, Tunnel},
};
use futures::{StreamExt, future::OptionFuture, stream::FuturesUnordered};
use parking_lot::Mutex;
use pocketmesh_io::{BoxStream, Framed, STALL_TIMEOUT};
use pocketmesh_types::{PerGib, rental::HOUR};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    time::{Duration, Instant},
};
use tokio::{
    io::AsyncWriteExt,
    net::TcpStream,
    time::{self, sleep_until, timeout},
};

/// Of the addresses of a name, this many are tried, each this long after the one before. RFC 8305.
const ATTEMPTS_MAX: usize = 6;
const NEXT_ATTEMPT: Duration = Duration::from_millis(250);
/// TCP sends its first packet at least five times in this span.
const DIAL_TIMEOUT: Duration = Duration::from_secs(20);
/// How soon a connection ends after its client has left the fleet, or is denied.
const REVIEW_EVERY: Duration = Duration::from_secs(5);
/// It also ends the wait for a payment, which an outage may hold up.
const STRANGER_IDLE_MAX: Duration = Duration::from_secs(300);
const KNOWN_IDLE_MAX: Duration = HOUR.saturating_mul(12);

/// One connection of a client.
pub struct Connection<'a> {
    exit: &'a Exit,
    client: Client,
    target: Target,
    price: PerGib,
    permit: Permit,
    last_active: Mutex<Instant>,
    /// The addresses of a target on the internet, once it is looked up.
    resolved: Mutex<Vec<IpAddr>>,
}

/// A socket that is reset when it is dropped early, so that a cut upload does not look whole.
struct Server {
    socket: Box<dyn Socket>,
    is_complete: bool,
}

impl Drop for Server {
    fn drop(&mut self) {
        if !self.is_complete {
            // The connection may be gone.
            let _ = (*self.socket).as_ref().set_zero_linger();
        }
    }
}

impl<'a> Connection<'a> {
    /// Applies the policy and the quotas.
    pub fn admit(
        exit: &'a Exit,
        client: Client,
        target: Target,
        price_max: PerGib,
    ) -> Result<(Self, Route), Refusal> {
        let policy = exit.policy.borrow();
        let route = policy.route(&client, &target);
        // A peer that may go nowhere gets no line in the log, and no memory.
        if let Err(refusal @ (Refusal::Off | Refusal::Paused | Refusal::NotExposed)) = route {
            return Err(refusal);
        }
        let price = Some(policy.price_for(&client))
            .filter(|price| price.0 <= price_max.0)
            .ok_or(Refusal::Price)?;
        let permit = Permit::take(&exit.quotas, &client, policy.knows(&client), Instant::now())?;
        drop(policy);
        let connection = Self {
            exit,
            client,
            target,
            price,
            permit,
            last_active: Instant::now().into(),
            resolved: Mutex::default(),
        };
        let route = route.and_then(|route| {
            connection
                .permit
                .go_to(&connection.target.to_string(), Instant::now())?;
            connection.charge(0, false).map(|()| route)
        });
        route
            .inspect_err(|&refusal| connection.log_refusal(refusal))
            .map(|route| (connection, route))
    }

    /// Carries the connection until it ends, or the policy forbids it.
    pub async fn run(
        self,
        route: Route,
        stream: BoxStream,
        session: &mut Session<'_>,
    ) -> io::Result<()> {
        let serve = async {
            let (tunnel, socket) = self.connect(&route, stream).await?;
            self.carry(tunnel, socket, session).await
        };
        tokio::select! {
            ended = serve => ended,
            () = self.forbidden(&route) => Ok(()),
        }
    }

    /// Dials the target, and answers the client.
    async fn connect(
        &self,
        route: &Route,
        mut stream: BoxStream,
    ) -> io::Result<(Tunnel, Box<dyn Socket>)> {
        const GO: Result<(), Refusal> = Ok(());
        let log = |refusal: &Refusal| self.log_refusal(*refusal);
        let (addresses, port) = match self.addresses(route).await.inspect_err(log) {
            Ok(found) => found,
            Err(refusal) => return Err(refuse(stream, refusal).await),
        };
        let Route::Listed(name, _) = route else {
            let socket = match self.open_socket(route, addresses, port).await {
                Ok(socket) => socket,
                Err(refusal) => return Err(refuse(stream, refusal).await),
            };
            request::send(&mut stream, &GO).await?;
            return Ok((Tunnel::new(stream, &self.exit.memory), socket));
        };

        // A client begins TLS only once it takes the connection for made.
        request::send(&mut stream, &GO).await?;
        let mut tunnel = Tunnel::new(stream, &self.exit.memory);
        let hello = timeout(STALL_TIMEOUT, hello::read(&mut tunnel, name))
            .await
            .unwrap_or_default()
            .ok_or(Refusal::OtherName)
            .inspect_err(log)
            .map_err(io::Error::other)?;
        let opened = self.open_socket(route, addresses, port).await;
        let mut socket = opened.map_err(io::Error::other)?;
        socket.write_all(&hello).await?;
        self.count(hello.len() as u64, false)?;
        Ok((tunnel, socket))
    }

    async fn carry(
        &self,
        mut tunnel: Tunnel,
        socket: Box<dyn Socket>,
        session: &mut Session<'_>,
    ) -> io::Result<()> {
        // `None` once the client is given up.
        let mut session = Some(session);
        let mut server = Server {
            socket,
            is_complete: false,
        };
        let mut interrupted: Option<time::Instant> = None;
        let mut has_credit = true;
        loop {
            tunnel.set_paused(!has_credit);
            let command = async { session.as_mut()?.command().await };
            let expiry = interrupted.map(|since| sleep_until(since + RESUME_WITHIN));
            tokio::select! {
                event = tunnel.next(&mut server.socket) => match event {
                    Event::Progress { read, written } => {
                        server.is_complete = tunnel.is_complete();
                        if written > 0 {
                            has_credit = self.count(written, false)?;
                        }
                        if let Some(read) = read {
                            has_credit = self.count(read, self.price.0 > 0)?;
                        }
                        continue;
                    }
                    Event::Interrupted => interrupted = Some(time::Instant::now()),
                    Event::Ended => break,
                },
                () = self.paid(), if !has_credit => has_credit = true,
                // The client may notice the loss of a stream before we do.
                Some(command) = command => match command {
                    Command::Resume { stream, received } => {
                        match resume(&mut tunnel, stream, received).await {
                            Ok(()) => interrupted = None,
                            Err(error) => tracing::debug!(%error, "failed to resume a tunnel"),
                        }
                    }
                    Command::Evict => return Err(io::ErrorKind::ConnectionAborted.into()),
                },
                Some(()) = OptionFuture::from(expiry) => {
                    tunnel.abandon();
                    interrupted = None;
                    session = None;
                }
            }
            if let Some(session) = &session {
                session.set_interrupted(interrupted);
            }
        }
        drop(server);
        tunnel.close().await;
        Ok(())
    }

    async fn addresses(&self, route: &Route) -> Result<(Vec<IpAddr>, u16), Refusal> {
        let (destination, port) = match route.clone() {
            Route::Exposed(port) => {
                let loopback = vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
                return Ok((loopback, port));
            }
            Route::Anywhere(destination, port) => (destination, port),
            Route::Listed(name, port) => (Destination::Name(name), port),
        };
        let addresses = self.exit.resolver.resolve(&destination).await?;
        if self.exit.policy.borrow().refuses_any(&addresses.all) {
            return Err(Refusal::Forbidden);
        }
        *self.resolved.lock() = addresses.all;
        Ok((addresses.to_dial, port))
    }

    async fn open_socket(
        &self,
        route: &Route,
        addresses: Vec<IpAddr>,
        port: u16,
    ) -> Result<Box<dyn Socket>, Refusal> {
        let dialled = timeout(DIAL_TIMEOUT, self.dial(addresses, port)).await;
        let socket = dialled.unwrap_or(Err(Refusal::NoAnswer))?;
        // If this fails, small requests only leave a little later.
        let _ = socket.set_nodelay(true);
        match route {
            Route::Exposed(_) => Ok(Box::new(socket)),
            _ => Ok(self.exit.host.pace(socket)),
        }
    }

    /// Logs each address before it tries it, and returns the first connection.
    async fn dial(&self, addresses: Vec<IpAddr>, port: u16) -> Result<TcpStream, Refusal> {
        let mut waiting = addresses.into_iter().take(ATTEMPTS_MAX);
        let mut attempts = FuturesUnordered::new();
        loop {
            if let Some(ip) = waiting.next() {
                self.log(Some(ip), None).map_err(|error| {
                    tracing::debug!(%error, "failed to write the log of the exit");
                    Refusal::Log
                })?;
                attempts.push(TcpStream::connect((ip, port)));
            }
            if let Ok(ended) = timeout(NEXT_ATTEMPT, attempts.next()).await
                && let Ok(socket) = ended.ok_or(Refusal::NoAnswer)?
            {
                return Ok(socket);
            }
        }
    }

    fn log(&self, address: Option<IpAddr>, refused: Option<Refusal>) -> io::Result<()> {
        let entry = log::Entry {
            at: pocketmesh_io::now(),
            client: self.client.peer,
            to: self.target.to_string(),
            address,
            refused,
        };
        log::add(&self.exit.folder, &entry, self.permit.is_known())
    }

    fn log_refusal(&self, refusal: Refusal) {
        // Nothing is dialled either way.
        let _ = self.log(None, Some(refusal));
    }

    fn charge(&self, bytes: u64, is_billed: bool) -> Result<(), Refusal> {
        let Policy {
            per_friend,
            per_stranger,
            ..
        } = *self.exit.policy.borrow();
        self.permit.count(
            bytes,
            is_billed,
            if self.permit.is_known() {
                per_friend
            } else {
                per_stranger
            },
            Instant::now(),
        )
    }

    /// Returns whether the client has credit for further bytes.
    fn count(&self, bytes: u64, is_billed: bool) -> io::Result<bool> {
        *self.last_active.lock() = Instant::now();
        if is_billed && bytes > 0 {
            self.exit.host.on_sent(self.client.peer, bytes, self.price);
        }
        match self.charge(bytes, is_billed) {
            Ok(()) => Ok(true),
            Err(Refusal::Unpaid) => Ok(false),
            Err(refusal) => Err(io::Error::other(refusal)),
        }
    }

    /// Completes when the client has credit again.
    async fn paid(&self) {
        loop {
            let payment = self.exit.payments.notified();
            if self.charge(0, false) != Err(Refusal::Unpaid) {
                return;
            }
            payment.await;
        }
    }

    /// Completes when the connection is idle, or no longer allowed as it is.
    async fn forbidden(&self, route: &Route) {
        let idle_max = if self.permit.is_known() {
            KNOWN_IDLE_MAX
        } else {
            STRANGER_IDLE_MAX
        };
        let mut policy = self.exit.policy.subscribe();
        let mut client = Some(self.client);
        while self.last_active.lock().elapsed() < idle_max
            && client.is_some_and(|client| {
                let policy = policy.borrow_and_update();
                policy.route(&client, &self.target).as_ref() == Ok(route)
                    && !policy.refuses_any(&self.resolved.lock())
            })
        {
            let _ = timeout(REVIEW_EVERY, policy.changed()).await;
            client = self.exit.host.client(self.client.peer).await;
        }
    }
}

async fn resume(tunnel: &mut Tunnel, mut stream: BoxStream, received: u64) -> io::Result<()> {
    let answer = Ok::<_, Refusal>(tunnel.received());
    request::send(&mut stream, &answer).await?;
    tunnel.resume(stream, received).map_err(io::Error::other)
}

pub async fn conclude(stream: BoxStream, answer: Result<Terms, Refusal>) -> io::Result<()> {
    let mut stream = Framed::new(stream, FRAMING);
    stream.send(&answer).await?;
    stream.close().await
}

/// Tells the client, and returns the refusal as an error.
pub async fn refuse(stream: BoxStream, refusal: Refusal) -> io::Error {
    // The client may be gone.
    let _ = conclude(stream, Err(refusal)).await;
    io::Error::other(refusal)
}
