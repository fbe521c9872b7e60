//! Storage: carries values between the protocol, which decides, and `pocketmesh-storage`, which
//! moves the bytes. specs/protocol/storage.md.

pub mod backups;
mod disk;
mod files;
mod grants;
mod handlers;
mod history;
mod host;
mod metrics;
mod retention;
mod roll_call;
pub mod s3;
mod safety;
mod snapshots;
mod sync;
mod transfers;
mod views;

use crate::{
    entries, reasons,
    settings::{self, Keep, Rent},
};
use backups::Backups;
use futures::{
    FutureExt,
    future::{self, BoxFuture},
};
use host::Host;
use pocketmesh_api::{Answer, Api};
use pocketmesh_home::{Config, services::ServiceData};
use pocketmesh_host::{
    Activity, Context, Declaration, Grants, Health, Offering, Rules, Service, StreamLimits,
    admission::Admitted,
};
use pocketmesh_protocol::{
    Peer,
    services::{
        Effect as ServiceEffect,
        storage::{Effect, Input, KeepTerms, RentTerms},
    },
};
use pocketmesh_storage::{Error, Result};
use pocketmesh_types::{PeerId, limits::SHARD_BYTES_MAX, rental::Candidate};
use std::{collections::BTreeSet, sync::Arc};
use tokio::task::JoinSet;
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// A peer may act for a few lockers, each with its own calls.
const STREAMS_PER_PEER_MAX: usize = 32;

/// This device as a keeper, and as the client of keepers.
pub struct Storage {
    host: Arc<Host>,
    backups: Arc<Backups>,
    /// What the protocol was told last.
    terms: Option<(KeepTerms, RentTerms)>,
    tasks: JoinSet<()>,
}

impl Storage {
    /// Begins to read the folder. Nothing else waits for that.
    pub fn new(context: Context) -> Self {
        let host = Host::new(context);
        // Before the daemon is ready, so that early clients wait in the queue of the port.
        let port = host.s3.bind_saved();
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&host).start(port));
        let backups = Backups::new(Arc::clone(&host));
        tasks.spawn(Arc::clone(&backups).supervise());
        Self {
            host,
            backups,
            terms: None,
            tasks,
        }
    }
}

impl Service for Storage {
    fn declaration() -> Declaration {
        Declaration {
            data: ServiceData {
                tables: settings::TABLES,
                manual: include_str!("settings.toml"),
                saved_words: |dir| Ok(pocketmesh_storage::saved_words(dir).ok()),
                ..ServiceData::new("storage", entries::ALL)
            },
            reasons: reasons::ALL,
            protocol: "storage/1",
            is_announced: true,
            heeds_denials: true,
            streams: StreamLimits::per_peer(STREAMS_PER_PEER_MAX),
            access: None,
            start: |context| Box::new(Self::new(context)),
        }
    }

    fn register(&self, api: &mut Api) {
        handlers::register(api, &self.host);
        files::register(api, &self.host);
        sync::register(api, &self.host);
        self.backups.register(api);
        retention::register(api, &self.host);
        disk::register(api, &self.host);
        api.add_gauges(|daemon| metrics::read(daemon).boxed());
    }

    fn enforce(&mut self, rules: Rules<'_>) -> Option<pocketmesh_protocol::Input> {
        let Rules {
            config,
            peer,
            is_paused,
            ..
        } = rules;
        self.host.set_disk_full(peer.capacity().is_disk_full());
        let keep = config.table::<Keep>().terms(
            config.provide.members,
            is_paused || disk::is_missing(&self.host),
        );
        let rent = config.table::<Rent>().terms();
        if self
            .host
            .set_room(has_room(peer, &keep) && !config.provide.private)
        {
            let host = Arc::clone(&self.host);
            self.tasks.spawn(async move { host.announce_room().await });
        }
        if self
            .terms
            .as_ref()
            .is_some_and(|old| old.0 == keep && old.1 == rent)
        {
            return None;
        }
        if keep.space > 0 {
            let host = Arc::clone(&self.host);
            self.tasks.spawn(async move { host.announce_self().await });
        }
        self.terms = Some((keep.clone(), rent));
        Some(pocketmesh_protocol::Input::Storage(Input::Terms(
            keep, rent,
        )))
    }

    fn accept(&self, stream: Admitted) -> BoxFuture<'static, ()> {
        let host = Arc::clone(&self.host);
        Box::pin(async move {
            if let Ok(storage) = host.storage().await {
                // Every stream ends with an error: that of the request which does not come.
                let _ = storage
                    .serve(stream.peer(), Box::new(stream.compat()))
                    .await;
            }
        })
    }

    fn activity(&self) -> Activity {
        // The protocol knows the peers of this service.
        Activity::default()
    }

    fn health(&self) -> BoxFuture<'static, Answer<Health>> {
        Arc::clone(&self.backups).health().boxed()
    }

    fn grants(&self, peer: &Peer, config: &Config) -> Grants {
        future::ok(grants::all(&self.host, peer, config)).boxed()
    }

    /// A custodian counts only while it is in the fleet.
    fn on_removed(&mut self, _: &BTreeSet<PeerId>) {}

    fn perform(&mut self, effect: &ServiceEffect, _: &Peer) {
        let ServiceEffect::Storage(effect) = effect else {
            return;
        };
        let effect = effect.clone();
        while self.tasks.try_join_next().is_some() {}
        let host = Arc::clone(&self.host);
        self.tasks.spawn(async move {
            if let Err(error) = perform(&host, effect).await {
                tracing::warn!("storage: {error}");
            }
        });
    }

    fn offering(&self, config: &Config) -> Option<Offering> {
        let keep = config.table::<Keep>();
        Some(Offering {
            service: pocketmesh_types::Service::Storage,
            is_open: keep.space.is_some() && !keep.leaving,
            price: Some(pocketmesh_types::PerGib(keep.price).into()),
        })
    }
}

impl Drop for Storage {
    fn drop(&mut self) {
        self.host.stop();
    }
}

fn has_room(peer: &Peer, terms: &KeepTerms) -> bool {
    let rentals = peer.services().storage.keeper().rentals().values();
    let used: u64 = rentals.map(|rental| rental.used).sum();
    // Clients choose no keeper with room for fewer than two shards.
    terms.space.saturating_sub(used) >= 2 * SHARD_BYTES_MAX
        && !terms.is_leaving
        && !peer.capacity().is_disk_full()
}

async fn perform(host: &Host, effect: Effect) -> Result<()> {
    let storage = host.storage().await?;
    let tenancy = |locker| storage.tenancy(locker).ok_or(Error::NoLocker);
    match effect {
        Effect::Drop(locker) => {
            tracing::warn!(%locker, "deleting a kept locker: its rental has ended");
            storage.keeper().drop_locker(locker).await?;
        }
        Effect::Sweep { age } => storage.keeper().sweep(age).await,
        Effect::RequestQuotes(locker) => {
            let quotes = tenancy(locker)?.request_quotes().await;
            let relayed = host.relayed_peers().await;
            let candidate = |(peer, quote)| Candidate {
                peer,
                quote,
                is_relayed: relayed.contains(&peer),
            };
            host.tell(Input::Quotes(
                locker,
                quotes.into_iter().map(candidate).collect(),
            ))
            .await;
        }
        Effect::Enrol(locker, before, sets) => tenancy(locker)?.enrol(before, sets).await?,
        Effect::Visit(locker, visit) => {
            let visited = tenancy(locker)?.visit(visit).await;
            if visited
                .as_ref()
                .is_ok_and(|report| report.has_passed == Some(false) || report.lost > 0)
            {
                tracing::warn!(keeper = %visit.keeper, "a keeper has lost data, and is not paid for it");
                host.note_loss(visit.keeper);
            }
            host.tell(Input::Visited(locker, visit, visited)).await;
        }
        Effect::Safe(id, head) => {
            if let Some(locker) = storage
                .locker()
                .ok()
                .filter(|locker| locker.tenancy().id() == id)
            {
                locker.on_safe(head);
            }
        }
    }
    Ok(())
}
