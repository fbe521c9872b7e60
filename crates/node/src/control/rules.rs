//! Requests that concern the owner's rules. specs/device.md.

use super::{ControlServer, server::stopping};
use crate::{device::LINGER, driver::Request};
use pocketmesh_api::rules::{CHECK_RULES, SET_MODE};
use pocketmesh_api::{Answer, Api, Rules, SetMode};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};

/// How often a request that waits for the first peer looks for it.
const PEER_POLL: Duration = Duration::from_millis(100);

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

    /// The owner needs other peers. If the rules keep this device offline, connects it for a while.
    pub(super) async fn go_online(&self) -> Answer<()> {
        if !self
            .with_driver(|driver| driver.rules().device().verdict().is_offline)
            .await?
        {
            return Ok(());
        }
        self.requests
            .send(Request::GoOnline)
            .await
            .map_err(|_| stopping())?;
        let connected = async {
            while self
                .network
                .peers()
                .await
                .is_ok_and(|peers| peers.is_empty())
            {
                sleep(PEER_POLL).await;
            }
        };
        // If no peer connects, the request itself fails and says why.
        let _ = timeout(LINGER / 2, connected).await;
        Ok(())
    }
}
