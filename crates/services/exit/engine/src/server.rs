//! The exit: it checks a request, logs it, dials, and carries the bytes. specs/protocol/exit.md §2.

mod connection;
mod resolver;
mod sessions;

use crate::{
    Activity, Client, Host, Policy, Refusal, Terms,
    quota::Quotas,
    request::{self, FRAMING, Request, Target},
    tunnel::Memory,
};
use connection::Connection;
use parking_lot::Mutex;
use pocketmesh_io::{BoxStream, Framed, STALL_TIMEOUT};
use pocketmesh_types::{PeerId, PerGib};
use resolver::Resolver;
use sessions::{Command, Session, Sessions};
use std::{collections::BTreeMap, io, path::PathBuf, sync::Arc};
use tokio::{
    sync::{Notify, watch},
    time::timeout,
};

/// This device as an exit. The daemon passes it each stream, and each change of the policy. Targets
/// go only to the exit's own log, which expires, and never to `tracing`.
pub struct Exit {
    host: Arc<dyn Host>,
    folder: PathBuf,
    policy: watch::Sender<Policy>,
    quotas: Arc<Mutex<Quotas>>,
    payments: Notify,
    resolver: Resolver,
    sessions: Sessions,
    memory: Memory,
}

impl Exit {
    /// It refuses everybody until it gets a policy.
    pub fn new(host: Arc<dyn Host>, folder: PathBuf) -> Self {
        Self {
            resolver: Resolver::new(Arc::clone(&host)),
            host,
            folder,
            policy: watch::Sender::default(),
            quotas: Arc::default(),
            payments: Notify::new(),
            sessions: Sessions::default(),
            memory: Memory::default(),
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
        self.payments.notify_waiters();
    }

    /// Answers the one request of a stream.
    pub async fn serve(&self, from: PeerId, mut stream: BoxStream) -> io::Result<()> {
        let request = timeout(STALL_TIMEOUT, request::receive(&mut stream)).await??;
        let client = self
            .host
            .client(from)
            .await
            .ok_or(io::ErrorKind::Interrupted)?;
        match request {
            Request::Terms(exposed) => {
                let answer = self.policy.borrow().terms(&client, exposed);
                conclude(stream, answer).await
            }
            Request::Open {
                id,
                target,
                price_max,
            } => {
                let opened = self.sessions.open(from, id);
                let mut session = opened.ok_or(io::ErrorKind::AlreadyExists)?;
                self.connect(client, target, price_max, stream, &mut session)
                    .await
            }
            Request::Resume { id, received } => match self.sessions.reach(from, id).await {
                Some(tunnel) => {
                    tunnel.send(Command::Resume { stream, received });
                    Ok(())
                }
                None => Err(refuse(stream, Refusal::Gone).await),
            },
        }
    }

    async fn connect(
        &self,
        client: Client,
        target: Target,
        price_max: PerGib,
        stream: BoxStream,
        session: &mut Session<'_>,
    ) -> io::Result<()> {
        let mut admitted = Connection::admit(self, client, target.clone(), price_max);
        // A client that was killed never resumes its tunnels. They must not lock it out.
        if matches!(admitted, Err(Refusal::Connections)) && self.sessions.evict(client.peer).await {
            admitted = Connection::admit(self, client, target, price_max);
        }
        match admitted {
            Ok((connection, route)) => connection.run(route, stream, session).await,
            Err(refusal) => Err(refuse(stream, refusal).await),
        }
    }
}

async fn conclude(stream: BoxStream, answer: Result<Terms, Refusal>) -> io::Result<()> {
    let mut stream = Framed::new(stream, FRAMING);
    stream.send(&answer).await?;
    stream.close().await
}

/// Tells the client, and returns the refusal as an error.
async fn refuse(stream: BoxStream, refusal: Refusal) -> io::Error {
    // The client may be gone.
    let _ = conclude(stream, Err(refusal)).await;
    io::Error::other(refusal)
}
