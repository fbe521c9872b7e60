//! What holders and coordinators need of the daemon.

use crate::{
    control::ask, driver::Request, home::Home, local::PrivateSandbox,
    services::directory::Directory,
};
use parking_lot::Mutex;
use pocketmesh_network::Handle;
use pocketmesh_protocol::services::studies::{Delivery, Effect, Input, State};
use pocketmesh_study::{Invitation, Pipe, program::Sandbox};
use pocketmesh_types::{
    DataId, PeerId, Service, StudyId,
    study::{Denial, Spending},
};
use pocketmesh_wire::Key;
use std::{
    collections::BTreeMap,
    future::pending,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};
use tokio::sync::{OwnedMutexGuard, mpsc, oneshot};
use tokio_util::compat::FuturesAsyncReadCompatExt;

pub struct Host {
    pub network: Handle,
    pub directory: Directory,
    pub(super) is_paused: AtomicBool,
    key: Arc<Key>,
    home: Arc<Mutex<Home>>,
    requests: mpsc::Sender<Request>,
    tickets: AtomicU64,
    spending: Mutex<BTreeMap<u64, oneshot::Sender<Result<(), Denial>>>>,
    /// One round at a time: another's program could make this one's late.
    turn: Arc<tokio::sync::Mutex<()>>,
    seclusion: Arc<()>,
}

impl Host {
    pub fn new(
        home: Arc<Mutex<Home>>,
        network: Handle,
        key: Arc<Key>,
        requests: mpsc::Sender<Request>,
    ) -> Self {
        Self {
            directory: Directory::new(Service::Study, network.clone()),
            network,
            is_paused: true.into(),
            key,
            home,
            requests,
            tickets: 0.into(),
            spending: Mutex::default(),
            turn: Arc::default(),
            seclusion: Arc::default(),
        }
    }

    pub fn perform(&self, Effect { ticket, verdict }: Effect) {
        if let Some(waiting) = self.spending.lock().remove(&ticket) {
            // The owner may have left the study.
            let _ = waiting.send(verdict);
        }
    }

    pub fn is_secluded(&self) -> bool {
        Arc::strong_count(&self.seclusion) > 1
    }

    async fn send(&self, request: Request) {
        // This fails only while the daemon stops.
        let _ = self.requests.send(request).await;
    }

    async fn budgets<T: Send + 'static>(
        &self,
        read: impl FnOnce(&State) -> T + Send + 'static,
    ) -> T {
        or_never(
            ask(&self.requests, move |driver| {
                read(&driver.peer().services().studies)
            })
            .await,
        )
        .await
    }
}

/// A daemon that stops drops the caller.
async fn or_never<T>(answer: Option<T>) -> T {
    match answer {
        Some(answer) => answer,
        None => pending().await,
    }
}

#[async_trait::async_trait]
impl pocketmesh_study::Host for Host {
    fn key(&self) -> &Key {
        &self.key
    }

    async fn open(&self, invitation: &Invitation) -> io::Result<Box<dyn Pipe>> {
        let contacts = invitation.contacts.iter().map(|it| it.to_vec()).collect();
        self.network
            .reach(invitation.researcher, contacts)
            .await
            .map_err(io::Error::other)?;
        Ok(Box::new(
            self.directory.open(invitation.researcher).await?.compat(),
        ))
    }

    fn sandbox(&self) -> Arc<dyn Sandbox> {
        Arc::new(PrivateSandbox::of(&self.home.lock()))
    }

    fn is_paused(&self) -> bool {
        self.is_paused.load(Relaxed)
    }

    async fn take_turn(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.turn).lock_owned().await
    }

    async fn seclude(&self) -> Arc<()> {
        let seclusion = Arc::clone(&self.seclusion);
        // That request enforces the rules, and the question waits behind it.
        self.send(Request::GoOnline).await;
        self.budgets(|_| ()).await;
        seclusion
    }

    async fn last_round(&self, data: DataId, study: StudyId) -> u32 {
        self.budgets(move |it| it.last_round(data, study)).await
    }

    async fn may_spend(&self, spending: Spending) -> Result<(), Denial> {
        self.budgets(move |it| it.check(&spending)).await
    }

    async fn spend(&self, spending: Spending) -> Result<(), Denial> {
        let ticket = self.tickets.fetch_add(1, Relaxed);
        let (sender, verdict) = oneshot::channel();
        self.spending.lock().insert(ticket, sender);
        self.send(Request::Studies(Input::Spend { ticket, spending }))
            .await;
        or_never(verdict.await.ok()).await
    }

    async fn bill(&self, study: StudyId, peer: PeerId, price: u64) {
        self.send(Request::Studies(Input::Delivered(Delivery {
            study,
            peer,
            price,
        })))
        .await;
    }

    async fn pay(&self, study: StudyId, peer: PeerId, price: u64) {
        self.send(Request::Studies(Input::Received(Delivery {
            study,
            peer,
            price,
        })))
        .await;
    }
}
