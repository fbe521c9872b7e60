//! Requests that concern the owner's rules. specs/protocol/device.md.

use super::ControlServer;
use crate::driver::Request;
use pocketmesh_api::rules::{CHECK_RULES, SET_MODE};
use pocketmesh_api::{Answer, Api, Rules, SetMode};
use pocketmesh_host::answers::stopping;
use std::sync::Arc;
use tokio::sync::oneshot;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(CHECK_RULES, server, rules);
    api.on(SET_MODE, server, set_mode);
}

async fn rules(server: &ControlServer, (): ()) -> Answer<Rules> {
    server.check_rules(None).await
}

async fn set_mode(server: &ControlServer, change: SetMode) -> Answer<Rules> {
    server.check_rules(Some(change)).await
}

impl ControlServer {
    /// Changes the mode if asked to, and returns what the rules allow by fresh readings.
    pub(super) async fn check_rules(&self, change: Option<SetMode>) -> Answer<Rules> {
        let (reply, replied) = oneshot::channel();
        let request = Request::Rules { change, reply };
        self.requests.send(request).await.map_err(|_| stopping())?;
        replied.await.map_err(|_| stopping())?
    }

    /// See [`EventLoop::go_online`](pocketmesh_host::EventLoop::go_online).
    pub(super) async fn go_online(&self) -> Answer<()> {
        self.event_loop.go_online().await
    }
}
