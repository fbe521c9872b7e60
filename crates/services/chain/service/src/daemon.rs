//! The chain as a service of the daemon, and the handlers of its requests.

#[cfg(feature = "evm")]
mod evm;
#[cfg(feature = "evm")]
mod host;
#[cfg(not(feature = "evm"))]
mod lacking;
mod messages;

use crate::{
    api::{ACT_ON_CHAIN, GET_CHAIN_VIEW, InStatus},
    entries, reasons,
};
#[cfg(feature = "evm")]
use evm::Settlement;
use futures::{
    AsyncReadExt, FutureExt,
    future::{self, BoxFuture},
};
#[cfg(not(feature = "evm"))]
use lacking::Settlement;
use messages::{MESSAGE_BYTES_MAX, MESSAGE_WITHIN, PROTOCOL, RECEIVING_MAX};
use pocketmesh_api::{Answer, Api, Failure, Grant};
use pocketmesh_home::{Config, services::ServiceData};
use pocketmesh_host::{
    Activity, Declaration, Grants, Health, Rules, Service, admission::Admitted, answers::on_disk,
};
use pocketmesh_io::spawn_blocking;
use pocketmesh_protocol::{Input, Peer};
use pocketmesh_types::PeerId;
use serde_json::Value;
use std::{collections::BTreeSet, sync::Arc};
use tokio::time::timeout;

#[derive(Clone)]
pub struct Chain(Arc<Settlement>);

impl Service for Chain {
    fn declaration() -> Declaration {
        Declaration {
            data: ServiceData::new("chain", entries::ALL),
            reasons: reasons::ALL,
            protocol: PROTOCOL,
            is_announced: cfg!(feature = "evm"),
            // Its streams carry vouchers, and a denial cancels no debt in either direction.
            heeds_denials: false,
            streams: RECEIVING_MAX,
            access: None,
            start: |context| Box::new(Self(Settlement::start(context))),
        }
    }

    fn register(&self, api: &mut Api) {
        let service = Arc::new(self.clone());
        api.declare_in_status::<InStatus>("why");
        api.on(GET_CHAIN_VIEW, &service, view);
        api.on(ACT_ON_CHAIN, &service, act);
    }

    fn enforce(&mut self, _: Rules<'_>) -> Option<Input> {
        // Debts are settled whatever the device gives.
        None
    }

    fn accept(&self, stream: Admitted) -> BoxFuture<'static, ()> {
        let settlement = Arc::clone(&self.0);
        let from = stream.peer();
        Box::pin(async move {
            let mut stream = stream.take(MESSAGE_BYTES_MAX);
            let mut bytes = Vec::new();
            if let Ok(Ok(_)) = timeout(MESSAGE_WITHIN, stream.read_to_end(&mut bytes)).await {
                settlement.on_message(from, bytes);
            }
        })
    }

    fn activity(&self) -> Activity {
        // The protocol knows the peers of this service.
        Activity::default()
    }

    fn health(&self) -> BoxFuture<'static, Answer<Health>> {
        let mut health = Health::default();
        if let Some(problem) = self.0.status().and_then(|status| status.problem) {
            let text = format!("settlement is held up: {problem}");
            health.warnings.push(reasons::SETTLEMENT_HELD.saying(text));
        }
        future::ok(health).boxed()
    }

    fn grants(&self, _: &Peer, _: &Config) -> Grants {
        let settlement = Arc::clone(&self.0);
        let read = move || {
            let peers = settlement.watched();
            let may = "have their vouchers cashed at your cost";
            Vec::from_iter(Grant::to_peers(&peers, may, "chain watch-for --none"))
        };
        on_disk(read).boxed()
    }

    fn on_removed(&mut self, _: &BTreeSet<PeerId>) {}

    fn status(&self) -> Option<Value> {
        serde_json::to_value(self.0.status()).ok()
    }
}

async fn view(service: &Chain, name: String) -> Answer<Option<Value>> {
    let settlement = Arc::clone(&service.0);
    let view = spawn_blocking(move || settlement.view(&name));
    view.await.map_err(Failure::internal)?
}

async fn act(service: &Chain, action: Value) -> Answer<Value> {
    let settlement = Arc::clone(&service.0);
    let done = spawn_blocking(move || settlement.act(action));
    done.await.map_err(Failure::internal)?
}
