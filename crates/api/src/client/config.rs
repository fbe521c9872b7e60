//! The client's requests for the settings.

use super::{Client, QUICK, Reply};
use crate::{ChangeSetting, Configuration};

impl Client {
    /// Returns all settings.
    pub async fn config(&self) -> Reply<Configuration> {
        self.get("/v1/config").await
    }

    /// Changes one setting, and returns all of them.
    pub async fn change_config(&self, change: &ChangeSetting) -> Reply<Configuration> {
        self.post_json("/v1/config", change, QUICK).await
    }
}
