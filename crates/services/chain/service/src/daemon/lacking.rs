//! Settlement in a build without the feature `evm`: the peer has joined no chain.

use crate::api::ChainStatus;
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_host::Context;
use pocketmesh_types::PeerId;
use serde_json::Value;
use std::sync::Arc;

pub struct Settlement;

impl Settlement {
    pub fn start(_: Context) -> Arc<Self> {
        Arc::new(Self)
    }

    pub fn on_message(&self, _: PeerId, _: Vec<u8>) {}

    pub fn status(&self) -> Option<ChainStatus> {
        None
    }

    pub fn watched(&self) -> Vec<PeerId> {
        Vec::new()
    }

    pub fn view(&self, _: &str) -> Answer<Option<Value>> {
        Ok(None)
    }

    pub fn act(&self, _: Value) -> Answer<Value> {
        let message = "this daemon knows no chain: build it with `--features chain`";
        Err(Failure::new(Code::NotFound, message))
    }
}
