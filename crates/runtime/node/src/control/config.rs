//! Requests that read and change the settings.

use super::ControlServer;
use pocketmesh_api::config::{CHANGE_SETTING, LIST_SETTINGS};
use pocketmesh_api::{Answer, Api, ChangeSetting, Code, Configuration, Failure};
use pocketmesh_home::EditError;
use std::sync::Arc;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(LIST_SETTINGS, server, config);
    api.on(CHANGE_SETTING, server, change_config);
}

async fn config(server: &ControlServer, (): ()) -> Answer<Configuration> {
    let rules = server.with_driver(|driver| driver.rules().report()).await?;
    Ok(Configuration {
        settings: server.home().settings().map_err(failure_of)?,
        needs_restart: rules.needs_restart,
    })
}

async fn change_config(server: &ControlServer, change: ChangeSetting) -> Answer<Configuration> {
    server
        .home()
        .change_setting(&change.key, change.value.as_deref())
        .map_err(failure_of)?;
    // Otherwise the event loop would notice the change only at its next check.
    server.check_rules(None).await?;
    config(server, ()).await
}

pub(super) fn failure_of(error: EditError) -> Failure {
    match error {
        EditError::Io(..) => Failure::internal(error),
        _ => Failure::new(Code::Invalid, error.to_string()),
    }
}
