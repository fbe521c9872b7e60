//! Requests that read and change the settings.

use super::ControlServer;
use crate::home::EditError;
use pocketmesh_api::{Answer, ChangeSetting, Code, ConfigControl, Configuration, Failure};

impl ConfigControl for ControlServer {
    async fn config(&self) -> Answer<Configuration> {
        let rules = self.with_driver(|driver| driver.rules()).await?;
        Ok(Configuration {
            settings: self.home().settings().map_err(failure_of)?,
            needs_restart: rules.needs_restart,
        })
    }

    async fn change_config(&self, change: ChangeSetting) -> Answer<Configuration> {
        self.home()
            .change_setting(&change.key, change.value.as_deref())
            .map_err(failure_of)?;
        // Otherwise the event loop would notice the change only at its next check.
        self.check_rules(None).await?;
        self.config().await
    }
}

fn failure_of(error: EditError) -> Failure {
    match error {
        EditError::Io(..) => Failure::internal(error),
        _ => Failure::new(Code::Invalid, error.to_string()),
    }
}
