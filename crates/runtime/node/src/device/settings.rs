//! Follows the changes to `config.toml` while the daemon runs. specs/protocol/device.md §6.

use parking_lot::Mutex;
use pocketmesh_home::{Config, Home};
use std::{path::PathBuf, sync::Arc};

/// Notices changes to the configuration, and knows which of them are not in force.
pub struct Settings {
    /// Shared with the control server.
    home: Arc<Mutex<Home>>,
    at_start: Config,
    /// The file at the last look. Its time would not show two changes in quick succession.
    text: Option<String>,
    error: Option<String>,
    slots: u16,
}

impl Settings {
    /// Follows the configuration with which a daemon has started.
    pub fn new(home: Arc<Mutex<Home>>) -> Self {
        let at_start = home.lock().config().clone();
        Self {
            home,
            slots: at_start.provide.slots(),
            at_start,
            text: None,
            error: None,
        }
    }

    /// Returns the folder with its new configuration, if the file has changed and is valid.
    pub fn reload(&mut self) -> Option<Home> {
        let mut home = self.home.lock();
        let text = home.config_text();
        if text.as_ref().ok() == self.text.as_ref() {
            return None;
        }
        self.text = text.as_ref().ok().cloned();
        let loaded = text.and_then(|text| home.load_config(&text));
        self.error = loaded.err().map(|error| error.to_string());
        if let Some(error) = &self.error {
            tracing::warn!("the old settings stay in force: {error}");
            return None;
        }
        self.slots = home.config().provide.slots().min(self.at_start.executors());
        Some(home.clone())
    }

    /// The data folder.
    pub fn dir(&self) -> PathBuf {
        self.home.lock().dir().into()
    }

    /// The number of tasks to run for others while the rules allow it.
    pub fn slots(&self) -> u16 {
        self.slots
    }

    /// Why the current file is ignored, if it is.
    pub fn error(&self) -> Option<String> {
        self.error.clone()
    }

    /// The settings that have changed, but take effect only at the next start.
    pub fn needing_restart(&self) -> Vec<String> {
        self.home.lock().config().needing_restart(&self.at_start)
    }
}
