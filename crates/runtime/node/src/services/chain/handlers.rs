//! Passes the requests about a chain on to its plugin.

use super::Chain;
use pocketmesh_api::chain::{ACT_ON_CHAIN, GET_CHAIN_VIEW};
use pocketmesh_api::{Answer, Api, Failure};
use pocketmesh_io::spawn_blocking;
use serde_json::Value;
use std::sync::Arc;

pub(super) fn register(api: &mut Api, service: &Arc<Chain>) {
    api.on(GET_CHAIN_VIEW, service, chain_view);
    api.on(ACT_ON_CHAIN, service, chain_action);
}

async fn chain_view(service: &Chain, name: String) -> Answer<Option<Value>> {
    let Some(chain) = service.plugin.clone() else {
        return Ok(None);
    };
    let view = spawn_blocking(move || chain.view(&name));
    view.await.map_err(Failure::internal)?
}

async fn chain_action(service: &Chain, action: Value) -> Answer<Value> {
    let chain = service.plugin.clone().ok_or_else(Failure::no_chain)?;
    let done = spawn_blocking(move || chain.act(action));
    done.await.map_err(Failure::internal)?
}
