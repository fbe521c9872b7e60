//! Puts shared models under the owner's rules, and registers all requests. specs/protocol/sharing.md.

mod documents;
mod grants;
mod handlers;
mod host;
mod named;
mod named_handlers;
mod sides;

use crate::{entries, port, shares};
use futures::{FutureExt, future::BoxFuture};
use named::NamedModels;
use pocketmesh_api::{Answer, Api, Finding};
use pocketmesh_device::Reason;
use pocketmesh_home::Config;
use pocketmesh_home::services::{Documents, ServiceData};
use pocketmesh_host::{
    Activity, Context, Declaration, Grants, Health, Rules, Service, StreamLimits,
    admission::Admitted, answers::on_disk,
};
use pocketmesh_models_api::reasons;
use pocketmesh_protocol::{Input, Peer};
use pocketmesh_sharing::{Permission, Policy, Shares};
use pocketmesh_types::{PeerId, Service as Metered};
use sides::Sides;
use std::{collections::BTreeSet, sync::Arc};
use tokio::task::JoinSet;
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// An asker's questions, and the streams on which it compares holders. Each may hold 1 MiB.
const STREAMS: StreamLimits = StreamLimits {
    per_peer: 48,
    total: 256,
};

/// This device as a holder of models, and as an asker.
pub struct Models {
    named: Arc<NamedModels>,
    sides: Arc<Sides>,
    shares: Shares,
    tasks: JoinSet<()>,
}

impl Models {
    fn new(context: Context) -> Self {
        let store = context.runner().store().clone();
        Self {
            named: Arc::new(NamedModels::open(context.path(entries::NAMES), store)),
            shares: Shares::new(&context.path(entries::SHARING)),
            sides: Arc::new(Sides::new(context)),
            tasks: JoinSet::new(),
        }
    }
}

impl Service for Models {
    fn declaration() -> Declaration {
        Declaration {
            data: ServiceData {
                documents: Some(Documents {
                    folder: entries::BATCHES,
                    is_own: documents::is_document,
                }),
                named_blobs: named::blobs,
                on_change: shares::upgrade,
                ..ServiceData::new("models", entries::ALL)
            },
            reasons: reasons::ALL,
            protocol: Metered::Model.name(),
            is_announced: true,
            heeds_denials: true,
            streams: STREAMS,
            access: Some(port::ACCESS),
            start: |context| Box::new(Self::new(context)),
        }
    }

    fn register(&self, api: &mut Api) {
        let runner = Arc::clone(&self.sides.host.runner);
        named_handlers::register(api, Arc::clone(&self.named), runner);
        self.sides.host.lend(api.local());
        handlers::register(api, &self.sides);
        let documents = documents::Folder(self.sides.host.context.clone());
        // Last, because its handlers call those above.
        pocketmesh_openai::register(api, Arc::new(documents));
    }

    fn enforce(&mut self, rules: Rules<'_>) -> Option<Input> {
        let slots = rules.peer.capacity().slots();
        let (_, running) = rules.peer.load();
        let permission = match rules.pause {
            // A server is one of the other programs whose load these two rules measure.
            None | Some(Reason::CpuBusy | Reason::MemoryPressure) => Permission::Open,
            Some(Reason::Finish) => Permission::Finishing,
            Some(_) => Permission::Paused,
        };
        let policy = Policy {
            shares: shares::with_devices(&self.shares, rules.grants),
            sandbox: if slots > 0 {
                permission
            } else {
                Permission::Paused
            },
            servers: permission,
            memory: rules.config.provide.memory(),
            are_cores_taken: running >= slots.into(),
        };
        let is_sought = !policy.shares.is_empty();
        if self.sides.holder.enforce(policy) {
            while self.tasks.try_join_next().is_some() {}
            let host = Arc::clone(&self.sides.host);
            self.tasks.spawn(host.announce(is_sought));
        }
        None
    }

    fn accept(&self, stream: Admitted) -> BoxFuture<'static, ()> {
        let sides = Arc::clone(&self.sides);
        Box::pin(async move {
            let asker = stream.peer();
            if let Err(error) = sides.holder.serve(asker, Box::new(stream.compat())).await {
                tracing::trace!(asker = %asker.short(), %error, "an asker has left");
            }
        })
    }

    fn activity(&self) -> Activity {
        let engagements = self.sides.holder.engagements();
        let mut partners = self.sides.asker.partners();
        let needs_network = !partners.is_empty() || self.sides.asker.is_searching();
        partners.extend(engagements.iter().map(|it| it.client));
        Activity {
            partners,
            engagements,
            needs_network,
            needs_seclusion: false,
        }
    }

    fn health(&self) -> BoxFuture<'static, Answer<Health>> {
        let sides = Arc::clone(&self.sides);
        let shares = self.shares.clone();
        let check = async move {
            let mut health = Health::default();
            if on_disk(move || shares.read().len() < shares.names().len()).await? {
                health.warnings.push(reasons::CONSENT_VOID.finding());
            }
            health.warnings.extend(sides.holder.problems().await);
            health.warnings.extend(sides.asker.problems().await);
            Ok(health)
        };
        check.boxed()
    }

    fn damage(&self) -> BoxFuture<'static, Answer<Vec<Finding>>> {
        let named = Arc::clone(&self.named);
        on_disk(move || named.damage()).boxed()
    }

    fn grants(&self, _: &Peer, _: &Config) -> Grants {
        grants::all(Arc::clone(&self.sides)).boxed()
    }

    fn on_removed(&mut self, devices: &BTreeSet<PeerId>) {
        let (asker, devices) = (Arc::clone(&self.sides.asker), devices.clone());
        while self.tasks.try_join_next().is_some() {}
        self.tasks
            .spawn(async move { asker.forget_holders(devices).await });
    }
}
