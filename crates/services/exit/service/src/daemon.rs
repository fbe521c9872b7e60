//! Exits: carries counts between `pocketmesh-exit`, which moves the bytes, and the protocol, which
//! bills and pays them. specs/protocol/exit.md.

mod grants;
mod handlers;
mod host;
mod proxies;

use crate::{
    api::{ExitStatus, InStatus},
    consent, entries, reasons, settings,
};
use futures::{
    FutureExt,
    future::{self, BoxFuture},
};
use host::Host;
use pocketmesh_api::{Answer, Api, earnings::Engagement};
use pocketmesh_exit::{Consent, Exit, Policy, log};
use pocketmesh_home::Config;
use pocketmesh_home::services::ServiceData;
use pocketmesh_host::Offering;
use pocketmesh_host::{
    Activity, Context, Declaration, Grants, Health, Rules, Service, StreamLimits,
    admission::Admitted, answers::on_disk,
};
use pocketmesh_io::{day_of, now};
use pocketmesh_protocol::services::Effect as ServiceEffect;
use pocketmesh_protocol::{Peer, services::exit::Effect};
use pocketmesh_types::PeerId;
use pocketmesh_types::{Service as Metered, text::count};
use proxies::Proxies;
use std::collections::BTreeSet;
use std::{path::PathBuf, sync::Arc};
use tokio::task::JoinSet;
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// The connections of a client, a stream that resumes each, and a few more to be refused.
const STREAMS_PER_PEER_MAX: usize = 448;

/// This device as an exit, and as the client of exits.
pub struct Exits {
    host: Arc<Host>,
    exit: Arc<Exit>,
    proxies: Arc<Proxies>,
    folder: PathBuf,
    /// The day on which the log was last pruned.
    pruned: u64,
    tasks: JoinSet<()>,
}

impl Exits {
    pub fn new(context: Context) -> Self {
        let folder = context.path(entries::FOLDER);
        let host = Arc::new(Host::new(context));
        Self {
            exit: Arc::new(Exit::new(host.clone(), folder.clone())),
            proxies: Arc::new(Proxies::new(Arc::clone(&host), folder.clone())),
            tasks: JoinSet::from_iter([Arc::clone(&host).report()]),
            host,
            folder,
            pruned: 0,
        }
    }

    /// The consent that is in force.
    fn consent(&self) -> ExitStatus {
        let consent = self.exit.policy().consent;
        ExitStatus {
            is_on: consent.is_on,
            friends: Vec::from_iter(consent.friends),
            domains: Vec::from_iter(consent.domains),
            exposed: consent.exposed,
        }
    }
}

impl Service for Exits {
    fn declaration() -> Declaration {
        Declaration {
            data: ServiceData {
                tables: settings::TABLES,
                manual: include_str!("settings.toml"),
                on_change: consent::upgrade,
                ..ServiceData::new("exit", entries::ALL)
            },
            reasons: reasons::ALL,
            protocol: Metered::Exit.name(),
            is_announced: true,
            heeds_denials: true,
            streams: StreamLimits::per_peer(STREAMS_PER_PEER_MAX),
            access: None,
            start: |context| Box::new(Self::new(context)),
        }
    }

    fn register(&self, api: &mut Api) {
        api.declare_in_status::<InStatus>("trust");
        handlers::register(api, &self.proxies);
    }

    fn enforce(&mut self, rules: Rules<'_>) -> Option<pocketmesh_protocol::Input> {
        let today = day_of(now());
        if std::mem::replace(&mut self.pruned, today) != today
            && let Err(error) = log::prune(&self.folder, today)
        {
            tracing::warn!(%error, "failed to delete an old log of the exit");
        }
        let consent = consent::with_friends(&self.folder, rules.grants);
        let is_sought = consent.is_on || !consent.exposed.is_empty();
        let is_public = consent.is_on && !consent.domains.is_empty();
        let settings = rules.config.table::<settings::Exit>();
        let policy = Policy {
            consent,
            price: settings.price,
            per_friend: settings.per_friend.0,
            per_stranger: settings.per_stranger.0,
            refuse: settings.refuse.clone(),
            is_paused: rules.is_paused,
        };
        if self.exit.enforce(policy) {
            while self.tasks.try_join_next().is_some() {}
            self.tasks
                .spawn(Arc::clone(&self.host).announce(is_sought, is_public));
        }
        None
    }

    fn accept(&self, stream: Admitted) -> BoxFuture<'static, ()> {
        let exit = Arc::clone(&self.exit);
        Box::pin(async move {
            let client = stream.peer();
            if let Err(error) = exit.serve(client, Box::new(stream.compat())).await {
                tracing::debug!(client = %client.short(), %error, "a request to the exit failed");
            }
        })
    }

    fn activity(&self) -> Activity {
        let clients = self.exit.active();
        let exits = self.proxies.exits();
        let engagements = clients.iter().map(|(&client, active)| Engagement {
            client,
            what: format!(
                "{} through this device",
                count(active.connections as u64, "connection")
            ),
            since: active.since,
        });
        Activity {
            engagements: engagements.collect(),
            needs_network: self.proxies.is_in_use(),
            partners: clients.into_keys().chain(exits).collect(),
            needs_seclusion: false,
        }
    }

    fn health(&self) -> BoxFuture<'static, Answer<Health>> {
        let folder = self.folder.clone();
        let proxies = Arc::clone(&self.proxies);
        let check = move || {
            let mut health = proxies.health();
            if Consent::check(&folder).is_err() {
                health.warnings.push(reasons::CONSENT_VOID.finding());
            }
            health
        };
        on_disk(check).boxed()
    }

    fn grants(&self, _: &Peer, _: &Config) -> Grants {
        future::ok(grants::all(&self.consent(), &self.proxies.list())).boxed()
    }

    fn on_removed(&mut self, _: &BTreeSet<PeerId>) {}

    fn perform(&mut self, effect: &ServiceEffect, peer: &Peer) {
        if let ServiceEffect::Exit(Effect::Paid { client, bytes }) = *effect {
            self.exit.on_paid(&host::client(peer, client), bytes);
        }
    }

    fn offering(&self, config: &Config) -> Option<Offering> {
        Some(Offering {
            service: Metered::Exit,
            is_open: self.exit.policy().consent.is_on,
            price: Some(config.table::<settings::Exit>().price.into()),
        })
    }

    fn status(&self) -> Option<serde_json::Value> {
        serde_json::to_value(self.consent()).ok()
    }
}
