//! The exit: it checks a request, logs it, dials, and carries the bytes. specs/protocol/exit.md §2.

mod connection;
mod resolver;
mod serve;
mod sessions;

use crate::{Activity, Client, Host, Policy, quota::Quotas, tunnel::Memory};
use parking_lot::Mutex;
use pocketmesh_types::PeerId;
use resolver::Resolver;
use sessions::Sessions;
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};
use tokio::sync::{Notify, watch};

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
}
