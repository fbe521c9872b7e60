//! The requests for the settings, and a fake daemon that answers them.

use crate::fake::{Fake, Running};
use pocketmesh_api::*;

impl ConfigControl for Fake {
    async fn config(&self) -> Answer<Configuration> {
        Ok(Configuration {
            settings: Vec::new(),
            needs_restart: Vec::new(),
        })
    }

    async fn change_config(&self, change: ChangeSetting) -> Answer<Configuration> {
        Ok(Configuration {
            settings: Vec::new(),
            needs_restart: vec![change.key],
        })
    }
}

#[tokio::test]
async fn a_change_of_a_setting_arrives() {
    let Running { client, .. } = &Running::start();
    let change = ChangeSetting {
        key: "mdns".into(),
        value: None,
    };
    let changed = client.change_config(&change).await.expect("changed");
    assert_eq!(changed.needs_restart, ["mdns"]);
    assert_ne!(client.config().await.expect("settings"), changed);
}
