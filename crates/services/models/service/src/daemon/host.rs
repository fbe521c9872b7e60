//! What holders and askers need of the daemon.

use pocketmesh_api::submit::{CHECK_PROGRAMS, COMPILE_PROGRAMS};
use pocketmesh_api::{Answer, JobPrograms, Local};
use pocketmesh_host::{
    Context, View,
    answers::stopping,
    runner::{self, Runner},
};
use pocketmesh_io::BoxStream;
use pocketmesh_ledger::priority::Unpaid;
use pocketmesh_models_api::{LIST_MODELS, Model};
use pocketmesh_protocol::services::deliveries::{Input, Lot};
use pocketmesh_protocol::settlement::Agreement;
use pocketmesh_sharing::{Delivery, Ran, Standing, Task};
use pocketmesh_types::{AgreementId, Hash, PeerId, Service};
use std::{
    collections::BTreeSet,
    io,
    sync::{Arc, OnceLock},
};
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// All holders announce themselves under one key, which says nothing about their models.
const HOLDERS: &[u8; 32] = b"pocketmesh holders of a model  1";

pub struct Host {
    pub context: Context,
    pub runner: Arc<dyn Runner>,
    /// The control API is made after the services.
    daemon: OnceLock<Local>,
}

impl Host {
    pub fn new(context: Context) -> Self {
        Self {
            runner: context.runner(),
            context,
            daemon: OnceLock::new(),
        }
    }

    /// Lets it use the handlers for models and programs.
    pub fn lend(&self, daemon: Local) {
        self.daemon.get_or_init(|| daemon);
    }

    pub async fn announce(self: Arc<Self>, is_sought: bool) {
        if is_sought {
            self.context.directory.announce(HOLDERS).await;
        } else {
            self.context.directory.withdraw(HOLDERS).await;
        }
    }

    fn daemon(&self) -> Answer<&Local> {
        self.daemon.get().ok_or_else(stopping)
    }
}

#[async_trait::async_trait]
impl pocketmesh_sharing::Host for Host {
    async fn open(&self, peer: PeerId) -> io::Result<BoxStream> {
        let directory = &self.context.directory;
        if !directory.is_connected(peer) {
            let online = self.context.event_loop.go_online().await;
            online.map_err(io::Error::other)?;
        }
        Ok(Box::new(directory.open(peer).await?.compat()))
    }

    async fn search(&self) -> BTreeSet<PeerId> {
        let event_loop = &self.context.event_loop;
        // A device that is alone must list its own models at once.
        let is_alone = |view: View<'_>| !view.is_offline && view.peer.peers().next().is_none();
        if event_loop.ask(is_alone).await != Ok(false) || event_loop.go_online().await.is_err() {
            return BTreeSet::new();
        }
        let found = self.context.directory.search(HOLDERS).await.into_iter();
        found.filter(|&peer| peer != self.context.me()).collect()
    }

    async fn standing(&self, peer: PeerId) -> Standing {
        let standing = self.context.event_loop.ask(move |it| standing(it, peer));
        standing.await.unwrap_or_default()
    }

    async fn models(&self) -> Answer<Vec<Model>> {
        self.daemon()?.call(LIST_MODELS, ()).await
    }

    async fn run(&self, task: Task) -> Answer<Ran> {
        let programs = JobPrograms {
            program: task.job.program,
            reduce: None,
            check: None,
            limits: task.job.limits,
        };
        let daemon = self.daemon()?;
        if !daemon.call(CHECK_PROGRAMS, programs).await?.compiled {
            daemon.call(COMPILE_PROGRAMS, programs).await?;
        }
        let task = runner::Task {
            job: task.job,
            input: task.input,
            is_for_fleet: task.is_for_fleet,
            on_output: task.on_output,
        };
        let ran = self.runner.run(task).await?;
        Ok(Ran {
            execution: ran.execution,
            stdout: ran.stdout,
            stderr: ran.stderr,
        })
    }

    async fn on_served(&self, delivery: Delivery) {
        let input = Input::Delivered(lot(delivery));
        self.context.event_loop.tell(input.into()).await;
    }

    async fn on_received(&self, delivery: Delivery) {
        let input = Input::Received(lot(delivery));
        self.context.event_loop.tell(input.into()).await;
    }
}

fn standing(view: View<'_>, peer: PeerId) -> Standing {
    let ours = view.peer;
    let member = ours.membership().and_then(|it| it.members().get(&peer));
    let is_in_fleet = ours.is_member(&peer);
    Standing {
        name: member.map_or_else(|| peer.short(), |it| it.name.clone()),
        owner: ours.prefix_of(&peer),
        is_in_fleet,
        is_member: member.is_some(),
        is_trusted: is_in_fleet || ours.consent().trusts(&peer),
        is_admitted: ours.admits_client(&peer),
        has_credit: view.config.provide.unpaid == Unpaid::Idle
            || ours.settlement().cover(&peer).0 > 0,
    }
}

/// An agreement is one model at one price.
fn lot(delivery: Delivery) -> Lot {
    let terms: [&[u8]; 2] = [&delivery.model.0, &delivery.price.to_le_bytes()];
    Lot {
        agreement: Agreement {
            peer: delivery.peer,
            service: Service::Model,
            id: AgreementId(Hash::of_parts("pocketmesh model agreement 1", &terms)),
        },
        units: delivery.tokens,
        price: delivery.price,
    }
}
