//! The list of all requests, and those among them that concern the whole daemon.

use super::{api::Api, input::Json};
use crate::{Connect, Control};

/// Declares all requests of `specs/api.md`.
pub(super) fn all<C: Control>() -> Api<C> {
    let mut api = Api::new();
    declare_daemon(&mut api);
    declare_peers(&mut api);
    super::chain::declare(&mut api);
    super::config::declare(&mut api);
    super::fleet::declare(&mut api);
    super::records::declare(&mut api);
    super::held::declare(&mut api);
    super::jobs::declare(&mut api);
    super::login::declare(&mut api);
    super::metrics::declare(&mut api);
    super::models::declare(&mut api);
    super::openai::declare(&mut api);
    super::run::declare(&mut api);
    super::tasks::declare(&mut api);
    super::why::declare(&mut api);
    api.get("/v1/openapi.json", "Get this document", async |_, ()| {
        Ok(all::<C>().document())
    });
    api
}

fn declare_daemon<C: Control>(api: &mut Api<C>) {
    api.get(
        "/v1/status",
        "Get the daemon's state",
        async |daemon, ()| daemon.status().await,
    );
    api.post("/v1/stop", "Stop the daemon", async |daemon, ()| {
        daemon.stop().await
    });
    api.post(
        "/v1/rules/check",
        "Read the configuration and the sensors again",
        async |daemon, ()| daemon.rules().await,
    );
    api.post(
        "/v1/rules/mode",
        "Set when the device works for others",
        async |daemon, Json(change)| daemon.set_mode(change).await,
    );
}

fn declare_peers<C: Control>(api: &mut Api<C>) {
    api.get(
        "/v1/peers",
        "List the connected peers",
        async |daemon, ()| daemon.peers().await,
    );
    api.post(
        "/v1/peers/connect",
        "Dial an address",
        async |daemon, Json(Connect { address })| daemon.connect(address).await,
    );
    api.get(
        "/v1/bootstrap",
        "List the bootstrap addresses",
        async |daemon, ()| daemon.bootstrap_list().await,
    );
    api.post(
        "/v1/bootstrap/add",
        "Save a bootstrap address, and dial it",
        async |daemon, Json(Connect { address })| daemon.bootstrap_add(address).await,
    );
    api.post(
        "/v1/bootstrap/rm",
        "Remove a bootstrap address",
        async |daemon, Json(Connect { address })| daemon.bootstrap_rm(address).await,
    );
    api.get(
        "/v1/wallet",
        "Get the balances with all peers",
        async |daemon, ()| daemon.wallet().await,
    );
    api.get(
        "/v1/reputation",
        "List how other peers have behaved",
        async |daemon, ()| daemon.reputation().await,
    );
}
