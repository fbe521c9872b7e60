//! The exit: it checks a request, logs it, dials, and carries the bytes. specs/exit.md §2.

use crate::{
    Activity, Client, Destination, Host, Policy, Refusal, destination, hello, log, on_link,
    policy::Route,
    quota::{Permit, Quotas},
    request::{self, Request, STEP_TIMEOUT, Target},
    tunnel,
};
use futures::{StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use pocketmesh_io::BoxStream;
use pocketmesh_types::{PeerId, PerGib, rental::HOUR};
use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket},
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    io::AsyncWriteExt,
    net::TcpStream,
    sync::watch,
    time::{sleep, timeout},
};

/// Of the addresses of a name, this many are tried, each this long after the one before. RFC 8305.
const ATTEMPTS_MAX: usize = 6;
const NEXT_ATTEMPT: Duration = Duration::from_millis(250);
/// How soon a connection ends after its client has left the fleet, or is denied.
const REVIEW_EVERY: Duration = Duration::from_secs(5);
const STRANGER_IDLE_MAX: Duration = Duration::from_secs(300);
const KNOWN_IDLE_MAX: Duration = HOUR.saturating_mul(12);
const PAYMENT_POLL: Duration = Duration::from_millis(20);

/// This device as an exit. The daemon passes it each stream, and each change of the policy. Targets
/// go only to the exit's own log, which expires, and never to `tracing`.
pub struct Exit {
    host: Arc<dyn Host>,
    folder: PathBuf,
    policy: watch::Sender<Policy>,
    quotas: Arc<Mutex<Quotas>>,
}

/// One connection of a client.
struct Connection<'a> {
    exit: &'a Exit,
    client: Client,
    target: Target,
    price: PerGib,
    permit: Permit,
    last_active: Mutex<Instant>,
    /// The addresses of a target on the internet, once it is looked up.
    resolved: Mutex<Vec<IpAddr>>,
}

impl Exit {
    /// It refuses everybody until it gets a policy.
    pub fn new(host: Arc<dyn Host>, folder: PathBuf) -> Self {
        Self {
            host,
            folder,
            policy: watch::Sender::default(),
            quotas: Arc::default(),
        }
    }

    /// Sets the policy, and ends the connections that it forbids. Returns whether it has changed.
    pub fn enforce(&self, policy: Policy) -> bool {
        self.policy
            .send_if_modified(|old| std::mem::replace(old, policy) != *old)
    }

    pub fn policy(&self) -> Policy {
        self.policy.borrow().clone()
    }

    /// The clients that have connections now.
    pub fn active(&self) -> BTreeMap<PeerId, Activity> {
        self.quotas.lock().active.clone()
    }

    /// A client has paid for these bytes, so it may get more on credit.
    pub fn on_paid(&self, client: &Client, bytes: u64) {
        self.quotas.lock().on_paid(client, bytes);
    }

    /// Answers the one request of a stream.
    pub async fn serve(&self, from: PeerId, mut stream: BoxStream) -> io::Result<()> {
        let request = timeout(STEP_TIMEOUT, request::receive(&mut stream)).await??;
        let client = self
            .host
            .client(from)
            .await
            .ok_or(io::ErrorKind::Interrupted)?;
        let answer = match request {
            Request::Terms(exposed) => self.policy.borrow().terms(&client, exposed),
            Request::Connect { target, price_max } => match self.admit(client, target, price_max) {
                Ok((connection, route)) => return connection.run(route, stream).await,
                Err(refusal) => Err(refusal),
            },
        };
        if let Err(refusal) = &answer {
            tracing::debug!(client = %from.short(), %refusal, "refused a client of the exit");
        }
        conclude(stream, answer).await
    }

    fn admit(
        &self,
        client: Client,
        target: Target,
        price_max: PerGib,
    ) -> Result<(Connection<'_>, Route), Refusal> {
        let policy = self.policy.borrow();
        let route = policy.route(&client, &target);
        // A peer that may go nowhere gets no line in the log, and no memory.
        if let Err(refusal @ (Refusal::Off | Refusal::Paused | Refusal::NotExposed)) = route {
            return Err(refusal);
        }
        let price = Some(policy.price_for(&client))
            .filter(|price| price.0 <= price_max.0)
            .ok_or(Refusal::Price)?;
        let permit = Permit::take(&self.quotas, &client, policy.knows(&client), Instant::now())?;
        drop(policy);
        let connection = Connection {
            exit: self,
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
}

async fn conclude(mut stream: BoxStream, answer: Result<crate::Terms, Refusal>) -> io::Result<()> {
    timeout(STEP_TIMEOUT, request::send(&mut stream, &answer)).await??;
    timeout(STEP_TIMEOUT, stream.shutdown()).await?
}

/// The address from which this device would dial `ip`. Asking sends nothing.
fn source_for(ip: IpAddr) -> io::Result<IpAddr> {
    let any: IpAddr = if ip.is_ipv4() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        Ipv6Addr::UNSPECIFIED.into()
    };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect((ip, 9))?;
    Ok(socket.local_addr()?.ip())
}

impl Connection<'_> {
    async fn run(&self, route: Route, stream: BoxStream) -> io::Result<()> {
        tokio::select! {
            ended = self.connect(&route, stream) => ended,
            () = self.forbidden(&route) => Ok(()),
        }
    }

    async fn connect(&self, route: &Route, mut stream: BoxStream) -> io::Result<()> {
        const GO: Result<(), Refusal> = Ok(());
        let log = |refusal: &Refusal| self.log_refusal(*refusal);
        let (addresses, port) = match self.addresses(route).await.inspect_err(log) {
            Ok(found) => found,
            Err(refusal) => return conclude(stream, Err(refusal)).await,
        };
        let mut first = Vec::new();
        // A client begins TLS only once it takes the connection for made.
        if let Route::Listed(name, _) = route {
            request::send(&mut stream, &GO).await?;
            let hello = timeout(STEP_TIMEOUT, hello::read(&mut stream, name))
                .await
                .ok()
                .flatten();
            first = hello
                .ok_or(Refusal::OtherName)
                .inspect_err(log)
                .map_err(io::Error::other)?;
        }
        let socket = match timeout(STEP_TIMEOUT, self.dial(addresses, port))
            .await
            .unwrap_or(Err(Refusal::NoAnswer))
        {
            Err(refusal) if first.is_empty() => return conclude(stream, Err(refusal)).await,
            dialled => dialled.map_err(io::Error::other)?,
        };
        if first.is_empty() {
            request::send(&mut stream, &GO).await?;
        }
        socket.set_nodelay(true)?;
        let mut socket = if let Route::Exposed(_) = route {
            Box::new(socket)
        } else {
            self.exit.host.pace(socket)
        };
        socket.write_all(&first).await?;
        self.count(first.len() as u64, false).await?;
        let (from_client, to_client) = tokio::io::split(stream);
        let (from_server, to_server) = tokio::io::split(socket);
        let up = tunnel::unpack(from_client, to_server, |bytes| self.count(bytes, false));
        let down = tunnel::pack(from_server, to_client, |bytes| {
            self.count(bytes, self.price.0 > 0)
        });
        tokio::try_join!(up, down).map(drop)
    }

    /// A name is looked up once, and refused if any of its addresses is.
    async fn addresses(&self, route: &Route) -> Result<(Vec<IpAddr>, u16), Refusal> {
        let host = &self.exit.host;
        let (found, port) = match *route {
            Route::Exposed(port) => {
                return Ok((
                    vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
                    port,
                ));
            }
            Route::Anywhere(Destination::Address(ip), port) => (vec![ip], port),
            // With the dot, the resolver does not try the home's own domain.
            Route::Anywhere(Destination::Name(ref name), port) | Route::Listed(ref name, port) => {
                let found = timeout(STEP_TIMEOUT, host.resolve(&format!("{name}."))).await;
                (
                    found.ok().and_then(Result::ok).ok_or(Refusal::NoName)?,
                    port,
                )
            }
        };
        Ok((self.check(found).await?, port))
    }

    /// Fails if any address is forbidden. Returns those to which this device has a route.
    async fn check(&self, found: Vec<IpAddr>) -> Result<Vec<IpAddr>, Refusal> {
        let on_link = timeout(STEP_TIMEOUT, on_link::networks())
            .await
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|error| {
                tracing::warn!(%error, "the exit cannot read the routes, so it goes nowhere");
                Refusal::Forbidden
            })?;
        if self.exit.policy.borrow().refuses_any(&found) {
            return Err(Refusal::Forbidden);
        }
        let own = self.exit.host.own_ips();
        let mut checked = Vec::new();
        for &ip in &found {
            destination::check(ip, &own)?;
            if on_link.iter().any(|network| network.contains(&ip)) {
                return Err(Refusal::Forbidden);
            }
            // The mesh may listen on only some of this device's addresses.
            if let Ok(source) = source_for(ip) {
                destination::check(ip, &[source])?;
                checked.push(ip);
            }
        }
        *self.resolved.lock() = found;
        Ok(checked)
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
            at: log::now(),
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

    /// Returns when more bytes may follow.
    async fn count(&self, bytes: u64, is_billed: bool) -> io::Result<()> {
        let began = Instant::now();
        *self.last_active.lock() = began;
        if is_billed {
            self.exit.host.on_sent(self.client.peer, bytes, self.price);
        }
        let mut charged = self.charge(bytes, is_billed);
        while charged == Err(Refusal::Unpaid) && began.elapsed() < STEP_TIMEOUT {
            sleep(PAYMENT_POLL).await;
            charged = self.charge(0, false);
        }
        charged.map_err(io::Error::other)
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
