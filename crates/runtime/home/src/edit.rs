//! Changes the configuration file of a data folder: settings, profiles, support and bootstrap peers.

mod error;

use crate::{
    Config, Home, OpenError, Profile, Support, Supported, address, config, manual, support,
};
pub use error::EditError;
use pocketmesh_api::Setting;
use pocketmesh_io::atomic_file;
use pocketmesh_protocol::support::WHOLE;
use pocketmesh_types::text::excerpt;
use toml_edit::Document;

impl Home {
    /// Reads all settings from the file.
    pub fn settings(&self) -> Result<Vec<Setting>, EditError> {
        Ok(manual::settings(&self.valid_config()?))
    }

    /// Changes one setting and saves the file. `value` is written as in a [`Setting`], and `None`
    /// restores the default.
    pub fn change_setting(&mut self, key: &str, value: Option<&str>) -> Result<(), EditError> {
        self.change_settings([(key.into(), value.map(String::from))])
    }

    /// Changes several settings, all or none.
    pub fn change_settings(
        &mut self,
        changes: impl IntoIterator<Item = (String, Option<String>)>,
    ) -> Result<(), EditError> {
        let mut file = self.valid_config()?;
        for (key, value) in changes {
            file = self.document(manual::changed(&file, &key, value.as_deref())?)?;
        }
        let text = file.raw().to_owned();
        let mut home = self.clone();
        home.load_config(&text)?;
        self.save_config(&text)?;
        *self = home;
        Ok(())
    }

    /// Writes the settings of a profile into the configuration.
    pub fn apply_profile(&mut self, profile: Profile) -> Result<(), EditError> {
        profile
            .settings()
            .iter()
            .try_for_each(|setting| self.change_setting(setting.key, Some(&setting.value)))
    }

    /// Replaces what a project gets, and saves the file. A share of 0 ends its support.
    pub fn set_support(&mut self, support: Support) -> Result<(), EditError> {
        let mut all = self.reread()?.support;
        all.projects.retain(|it| it.project != support.project);
        if support.share > 0 {
            let left = u32::from(WHOLE) - all.total();
            if self.has_joined_chain() {
                return Err(EditError::SupportOnChain);
            } else if Self::peer_in(self.dir()) == Some(support.project) {
                return Err(EditError::SupportOfSelf);
            } else if u32::from(support.share) > left {
                return Err(EditError::ShareTooLarge { left });
            }
            all.projects.push(support);
        }
        self.set_projects(&all)
    }

    pub fn set_projects(&mut self, all: &Supported) -> Result<(), EditError> {
        self.change_setting(support::KEY, all.value().as_deref())
    }

    /// Adds an address to the bootstrap list and saves the list. Returns whether the address was
    /// new.
    pub fn bootstrap_add(&mut self, address: &str) -> Result<bool, EditError> {
        address::check(address)?;
        let mut addresses = self.reread()?.bootstrap;
        let new = !addresses.iter().any(|known| known == address);
        if new {
            if addresses.len() >= config::ADDRESSES_MAX {
                return Err(EditError::ListFull);
            }
            addresses.push(address.into());
            self.save_bootstrap(&addresses)?;
        }
        Ok(new)
    }

    /// Removes an address from the bootstrap list and saves the list.
    pub fn bootstrap_rm(&mut self, address: &str) -> Result<(), EditError> {
        let mut addresses = self.reread()?.bootstrap;
        let before = addresses.len();
        addresses.retain(|known| known != address);
        if addresses.len() == before {
            return Err(EditError::NotThere(excerpt(address, 200)));
        }
        self.save_bootstrap(&addresses)
    }

    /// Reads the configuration again, because a person may have edited it meanwhile.
    pub fn reread(&self) -> Result<Config, OpenError> {
        self.folder().config()
    }

    fn save_bootstrap(&mut self, addresses: &[String]) -> Result<(), EditError> {
        let text = config::with_bootstrap(&self.config_text()?, addresses)
            .map_err(|error| OpenError::Config(self.config_path(), error))?;
        self.save_config(&text)?;
        self.config.bootstrap = addresses.to_vec();
        Ok(())
    }

    /// Never writes a file that would be refused at the next start.
    fn save_config(&self, text: &str) -> Result<(), EditError> {
        let path = self.config_path();
        if text.len() as u64 > config::FILE.bytes {
            return Err(EditError::TooLarge(path));
        }
        atomic_file::edit(&path, text.as_bytes()).map_err(|error| EditError::Io(path, error))
    }

    /// Reads the file. Checking it first keeps an older mistake from being blamed on a change.
    fn valid_config(&self) -> Result<Document<String>, OpenError> {
        let text = self.config_text()?;
        self.folder().parse(&text)?;
        self.document(text)
    }

    fn document(&self, text: String) -> Result<Document<String>, OpenError> {
        Document::parse(text).map_err(|error| OpenError::Config(self.config_path(), error.into()))
    }
}
