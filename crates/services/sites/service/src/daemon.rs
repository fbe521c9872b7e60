//! Sites: carries values between the protocol, which decides, and `pocketmesh-sites`, which moves
//! the bytes. specs/protocol/sites.md.

mod certificates;
mod grants;
mod handlers;
mod host;
mod links;
mod views;

use crate::{
    entries, reasons,
    settings::{self, Edge, Site},
};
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
use pocketmesh_io::now;
use pocketmesh_protocol::{
    Peer,
    services::{
        Effect as ServiceEffect,
        sites::{Effect, Input, Terms},
    },
};
use pocketmesh_types::{PeerId, Service as Metered, site::Verdict};
use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering::Relaxed},
};
use tokio::task::JoinSet;
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// For each site, a fetch takes up to 16, and a challenge or a reader up to 8.
const STREAMS_PER_PEER_MAX: usize = 48;

/// This device as a publisher, as an edge and as a reader.
pub struct Sites {
    host: Arc<Host>,
    /// What the protocol was told last.
    terms: Option<Terms>,
    tasks: JoinSet<()>,
}

impl Sites {
    pub fn new(context: Context) -> Self {
        Self {
            host: Host::new(context),
            terms: None,
            tasks: JoinSet::new(),
        }
    }
}

impl Service for Sites {
    fn declaration() -> Declaration {
        Declaration {
            data: ServiceData {
                tables: settings::TABLES,
                manual: include_str!("settings.toml"),
                saved_words: pocketmesh_sites::saved_words,
                ..ServiceData::new("sites", entries::ALL)
            },
            reasons: reasons::ALL,
            protocol: Metered::Edge.name(),
            is_announced: true,
            heeds_denials: true,
            streams: StreamLimits::per_peer(STREAMS_PER_PEER_MAX),
            access: None,
            start: |context| Box::new(Self::new(context)),
        }
    }

    fn register(&self, api: &mut Api) {
        handlers::register(api, &self.host);
    }

    fn enforce(&mut self, rules: Rules<'_>) -> Option<pocketmesh_protocol::Input> {
        let Rules {
            config,
            peer,
            is_paused,
            ..
        } = rules;
        self.host.enforce(
            config.table::<Edge>().settings(is_paused, peer, now()),
            peer.capacity().is_disk_full(),
        );
        let terms = config.table::<Site>().terms(config.table::<Edge>());
        let old = self.terms.replace(terms);
        // Without the settings, it would take the edge's files for garbage.
        if old.is_none() {
            self.tasks.spawn(Arc::clone(&self.host).run());
        }
        (old != Some(terms)).then_some(pocketmesh_protocol::Input::Sites(Input::Terms(terms)))
    }

    fn accept(&self, stream: Admitted) -> BoxFuture<'static, ()> {
        let host = Arc::clone(&self.host);
        Box::pin(async move {
            if host.is_used()
                && let Ok(sites) = host.sites().await
            {
                // The other side learns of a failure when the stream ends.
                let _ = sites.serve(stream.peer(), Box::new(stream.compat())).await;
            }
        })
    }

    fn activity(&self) -> Activity {
        // The protocol knows the peers of this service.
        Activity::default()
    }

    fn health(&self) -> BoxFuture<'static, Answer<Health>> {
        views::health(Arc::clone(&self.host)).boxed()
    }

    fn grants(&self, _: &Peer, config: &Config) -> Grants {
        future::ok(grants::all(config.table::<Edge>())).boxed()
    }

    fn on_removed(&mut self, _: &BTreeSet<PeerId>) {}

    fn perform(&mut self, effect: &ServiceEffect, _: &Peer) {
        let ServiceEffect::Sites(effect) = effect else {
            return;
        };
        let effect = effect.clone();
        while self.tasks.try_join_next().is_some() {}
        if matches!(effect, Effect::Enrol(..)) {
            self.host.enrolments.fetch_add(1, Relaxed);
        }
        self.tasks.spawn(perform(Arc::clone(&self.host), effect));
    }

    fn offering(&self, config: &Config) -> Option<Offering> {
        Some(Offering {
            service: Metered::Edge,
            is_open: config.table::<Edge>().listen.is_some(),
            price: None,
        })
    }
}

impl Drop for Sites {
    fn drop(&mut self) {
        self.host.stop();
    }
}

async fn perform(host: Arc<Host>, effect: Effect) {
    let Ok(sites) = host.sites().await else {
        return;
    };
    match effect {
        Effect::RequestQuotes(name) => {
            host.tell(Input::Quotes(
                name,
                sites.publisher.request_quotes(name, None).await,
            ))
            .await
        }
        Effect::Enrol(name, before, roster) => {
            if let Err(error) = sites.publisher.enrol(name, before, roster).await {
                tracing::warn!(site = %name, %error, "failed to change the edges of a site");
            }
            host.enrolments.fetch_sub(1, Relaxed);
        }
        Effect::Visit(name, edge, seed) => {
            let verdict = sites.visit(name, edge, seed).await;
            if matches!(verdict, Verdict::Altered | Verdict::Lost) {
                tracing::warn!(site = %name, %edge, ?verdict,
                    "an edge has failed its challenge, and is not paid");
            }
            host.tell(Input::Visited(name, edge, verdict)).await;
        }
    }
}
