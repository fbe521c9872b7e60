//! What holders and coordinators need of the daemon.

use crate::sandbox::PrivateSandbox;
use parking_lot::Mutex;
use pocketmesh_host::Context;
use pocketmesh_io::BoxStream;
use pocketmesh_protocol::services::studies::{Delivery, Effect, Input, State};
use pocketmesh_study::{Invitation, program::Sandbox};
use pocketmesh_types::{
    DataId, PeerId, StudyId,
    study::{Denial, Rho, Spending},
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
use tokio::sync::{OwnedMutexGuard, oneshot};
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// Shared by the participants and the coordinators of all studies.
pub struct Host {
    pub context: Context,
    pub(super) is_paused: AtomicBool,
    tickets: AtomicU64,
    spending: Mutex<BTreeMap<u64, oneshot::Sender<Result<(), Denial>>>>,
    /// One round at a time: another's program could make this one's late.
    turn: Arc<tokio::sync::Mutex<()>>,
    seclusion: Arc<()>,
}

impl Host {
    pub fn new(context: Context) -> Self {
        Self {
            is_paused: true.into(),
            context,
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

    async fn tell(&self, input: Input) {
        self.context.event_loop.tell(input.into()).await;
    }

    async fn budgets<T: Send + 'static>(
        &self,
        read: impl FnOnce(&State) -> T + Send + 'static,
    ) -> T {
        let answer = self
            .context
            .event_loop
            .ask(move |view| read(&view.peer.services().studies));
        or_never(answer.await.ok()).await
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
        &self.context.key
    }

    async fn open(&self, invitation: &Invitation) -> io::Result<BoxStream> {
        let contacts = invitation
            .contacts
            .iter()
            .map(|contact| contact.to_vec())
            .collect();
        let stream = self
            .context
            .directory
            .open_at(invitation.researcher, contacts)
            .await?;
        Ok(Box::new(stream.compat()))
    }

    fn is_connected(&self, peer: PeerId) -> bool {
        self.context.directory.is_connected(peer)
    }

    fn is_denied(&self, peer: PeerId) -> bool {
        self.context.directory.is_denied(peer)
    }

    fn sandbox(&self) -> Arc<dyn Sandbox> {
        Arc::new(PrivateSandbox::in_daemon(&self.context))
    }

    fn is_paused(&self) -> bool {
        self.is_paused.load(Relaxed)
    }

    async fn take_turn(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.turn).lock_owned().await
    }

    async fn seclude(&self) -> Arc<()> {
        let seclusion = Arc::clone(&self.seclusion);
        // The loop stops all tasks when it sees the seclusion.
        or_never(self.context.event_loop.wake().await.ok()).await;
        seclusion
    }

    async fn last_round(&self, data: DataId, study: StudyId) -> u32 {
        self.budgets(move |budgets| budgets.last_round(data, study))
            .await
    }

    async fn spent(&self, data: DataId) -> Rho {
        self.budgets(move |budgets| budgets.spent(data)).await
    }

    async fn may_spend(&self, spending: Spending) -> Result<(), Denial> {
        self.budgets(move |budgets| budgets.check(&spending)).await
    }

    async fn spend(&self, spending: Spending) -> Result<(), Denial> {
        let ticket = self.tickets.fetch_add(1, Relaxed);
        let (sender, verdict) = oneshot::channel();
        self.spending.lock().insert(ticket, sender);
        self.tell(Input::Spend { ticket, spending }).await;
        or_never(verdict.await.ok()).await
    }

    async fn bill(&self, study: StudyId, peer: PeerId, price: u64) {
        self.tell(Input::Delivered(Delivery { study, peer, price }))
            .await;
    }

    async fn pay(&self, study: StudyId, peer: PeerId, price: u64) {
        self.tell(Input::Received(Delivery { study, peer, price }))
            .await;
    }
}
