//! Tells whether a folder is a peer's, is complete, and can be opened by this release.

use crate::{
    Config, ConfigError, KeyError, config, layout,
    services::{self, Missing},
};
use pocketmesh_text::Problem;
use pocketmesh_types::text::{excerpt, quoted};
use std::io;
use std::path::{Path, PathBuf};

pub(super) const KEY: &str = layout::KEY.name;
/// Signs the list of the fleet. Only the device that began the fleet has it.
pub(super) const FLEET_KEY: &str = layout::FLEET_KEY.name;
pub(super) const CONFIG: &str = layout::CONFIG.name;
/// Holds the name of the folder's network. Editing the configuration does not change it.
pub(super) const NETWORK: &str = layout::NETWORK.name;
/// Holds the name of the network in which the folder was created, once the owner has named the
/// default network, or has moved the folder.
pub(super) const FIRST_NETWORK: &str = layout::FIRST_NETWORK.name;
/// Holds the version of the folder's layout, on one line.
pub(super) const VERSION: &str = layout::VERSION.name;
/// The version that this release writes.
pub const LAYOUT: u32 = 12;
/// The oldest version that it opens. The daemon upgrades older folders.
pub const OLDEST_LAYOUT: u32 = 1;
/// What every data folder has.
const ESSENTIAL: [&str; 4] = [KEY, CONFIG, NETWORK, VERSION];
/// What a daemon makes in it.
const MADE_BY_DAEMON: [&str; 4] = [
    layout::JOURNAL.name,
    layout::INDEX.name,
    layout::BLOBS.name,
    FLEET_KEY,
];

/// Why a folder cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(
        "{dir} is not initialised: run `pocketmesh init --data-dir {word}` first",
        dir = .0.display(),
        word = word(.0)
    )]
    NotInitialised(PathBuf),
    /// Files are missing without which the folder cannot be used.
    #[error(
        "the data folder {dir} is damaged, because it lacks {missing}: restore that from a backup, \
         or choose another folder with --data-dir for a new peer",
        dir = .dir.display()
    )]
    Damaged {
        dir: PathBuf,
        /// The names of these files.
        missing: String,
    },
    #[error(
        "a restore of {dir} is unfinished: repeat `pocketmesh data-dir restore`, unless it is still running",
        dir = .0.display()
    )]
    Restoring(PathBuf),
    #[error(
        "{dir} has files of another build, and nothing in it was changed; {remedy}",
        dir = .0.display(),
        remedy = .1.remedy()
    )]
    MissingService(PathBuf, Missing),
    /// A file of one line has lost it.
    #[error(
        "{path} is damaged: restore it from a backup, or run `echo {line} > {word}` if {condition}",
        path = .path.display(),
        word = word(.path)
    )]
    Garbled {
        path: PathBuf,
        /// What it probably said, and when that is so.
        line: String,
        condition: &'static str,
    },
    #[error(
        "the data folder {dir} belongs to the network `{actual}`, not to `{wanted}`: choose one with \
         `pocketmesh init --data-dir {word} --network NAME`, while no daemon runs",
        dir = .dir.display(),
        word = word(.dir)
    )]
    OtherNetwork {
        dir: PathBuf,
        actual: String,
        /// The network that the command line or the configuration names.
        wanted: String,
    },
    #[error(
        "the data folder {dir} has version {version}, and this release opens {OLDEST_LAYOUT} to \
         {LAYOUT}: use the release that made it, or another --data-dir; nothing in it was changed",
        dir = .dir.display()
    )]
    OtherVersion {
        dir: PathBuf,
        /// The version in the folder's file.
        version: String,
    },
    #[error(
        "{path}: {error}; correct it with `pocketmesh config edit`",
        path = .0.display(),
        error = .1
    )]
    Config(PathBuf, #[source] ConfigError),
    /// A file is too large, or is no text.
    #[error(transparent)]
    Text(pocketmesh_text::Error),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error("failed to read {path}: {error}", path = .0.display(), error = .1)]
    Io(PathBuf, #[source] io::Error),
}

/// A folder that may be a peer's, or anybody's, or not there at all.
#[derive(Debug, Clone, Copy)]
pub(super) struct Folder<'a>(pub &'a Path);

impl Folder<'_> {
    pub(super) fn has(self, name: &str) -> bool {
        self.0.join(name).exists()
    }

    /// Fails unless this is a peer's folder that this release opens. Returns its layout.
    pub(super) fn check(self) -> Result<u32, OpenError> {
        // The layout comes first, because a later release may also write its configuration
        // differently, or have none.
        let layout = (self.has(KEY) && self.has(VERSION)).then(|| self.layout());
        let layout = layout.transpose()?;
        self.require_undamaged()?;
        if let Some(service) = services::missing_in(self.0).filter(|_| layout.is_some()) {
            return Err(OpenError::MissingService(self.0.into(), service));
        }
        layout.ok_or_else(|| OpenError::NotInitialised(self.0.into()))
    }

    /// Fails if this is a peer's folder that has lost essential files.
    pub(super) fn require_undamaged(self) -> Result<(), OpenError> {
        if self.has(layout::RESTORING.name) {
            return Err(OpenError::Restoring(self.0.into()));
        }
        // A single name could belong to anybody's folder.
        let is_used = MADE_BY_DAEMON.iter().any(|name| self.has(name));
        let parts = MADE_BY_DAEMON.iter().chain(&ESSENTIAL);
        let is_peer = self.has(KEY) || is_used && parts.filter(|name| self.has(name)).count() > 1;
        let missing = Vec::from_iter(ESSENTIAL.into_iter().filter(|name| !self.has(name)));
        if !is_peer || missing.is_empty() {
            return Ok(());
        }
        Err(OpenError::Damaged {
            dir: self.0.into(),
            missing: missing.join(", "),
        })
    }

    /// Fails unless the folder belongs to the network `wanted`.
    pub(super) fn require_network(self, wanted: &str) -> Result<(), OpenError> {
        let actual = self.network(NETWORK, wanted)?;
        if actual == wanted {
            return Ok(());
        }
        Err(OpenError::OtherNetwork {
            dir: self.0.into(),
            actual,
            wanted: wanted.into(),
        })
    }

    /// The network in which the folder was created.
    pub(super) fn first_network(self, configured: &str) -> Result<String, OpenError> {
        if self.has(FIRST_NETWORK) {
            self.network(FIRST_NETWORK, config::DEFAULT_NETWORK)
        } else {
            self.network(NETWORK, configured)
        }
    }

    /// Reads a file that names a network. If it is damaged, the error suggests the `likely` name.
    pub(super) fn network(self, file: &str, likely: &str) -> Result<String, OpenError> {
        let name = self.read(file)?.trim_end().to_owned();
        config::check_network(&name).map_err(|_| OpenError::Garbled {
            path: self.0.join(file),
            line: likely.into(),
            condition: match file {
                FIRST_NETWORK => "this peer was created in that network",
                _ => "this peer belongs to that network",
            },
        })?;
        Ok(name)
    }

    fn layout(self) -> Result<u32, OpenError> {
        let text = self.read(VERSION)?;
        match text.trim_end().parse() {
            Ok(layout @ OLDEST_LAYOUT..=LAYOUT) => Ok(layout),
            Err(_) => Err(OpenError::Garbled {
                path: self.0.join(VERSION),
                line: LAYOUT.to_string(),
                condition: "a daemon of this release was the last to use the folder",
            }),
            Ok(_) => Err(OpenError::OtherVersion {
                dir: self.0.into(),
                version: excerpt(text.trim_end(), 20),
            }),
        }
    }

    pub(super) fn config(self) -> Result<Config, OpenError> {
        self.parse(&self.read(CONFIG)?)
    }

    /// Parses a text as this folder's configuration, so that an error names its file.
    pub(super) fn parse(self, text: &str) -> Result<Config, OpenError> {
        Config::parse(text).map_err(|error| OpenError::Config(self.0.join(CONFIG), error))
    }

    pub(super) fn read(self, name: &str) -> Result<String, OpenError> {
        let path = self.0.join(name);
        pocketmesh_text::read_file(&path, config::FILE).map_err(|error| match error.problem {
            Problem::Io(error) => OpenError::Io(path, error),
            _ => OpenError::Text(error),
        })
    }
}

/// A path as a word of a command that people can copy.
fn word(path: &Path) -> String {
    quoted(&path.to_string_lossy())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Home, InitError, InitOptions, tests::fresh};
    use std::fs;

    #[test]
    fn editing_the_configuration_does_not_change_the_network() {
        let (_root, home) = fresh();
        home.require_network("main").expect("its own");
        let error = home
            .require_network("lab")
            .expect_err("another")
            .to_string();
        assert!(
            error.contains("belongs to the network `main`, not to `lab`"),
            "{error}"
        );
        let edited = fs::read_to_string(home.config_path())
            .expect("read")
            .replace("\"main\"", "\"lab\"");
        fs::write(home.config_path(), edited).expect("written");
        assert!(matches!(
            Home::open(home.dir()),
            Err(OpenError::OtherNetwork { .. })
        ));
    }

    #[test]
    fn a_folder_of_another_version_is_refused() {
        let (_root, home) = fresh();
        let version = home.dir().join(VERSION);
        fs::write(&version, "13\n").expect("written");
        fs::write(home.config_path(), "[what a later release may write]").expect("written");
        let error = Home::open(home.dir()).expect_err("later").to_string();
        assert!(
            error.contains(
                "has version 13, and this release opens 1 to 12: use the release that made it"
            ),
            "{error}"
        );
    }

    #[test]
    fn a_damaged_folder_names_what_it_lacks() {
        for lost in ESSENTIAL {
            let (_root, home) = fresh();
            fs::write(home.journal(), "").expect("written");
            fs::remove_file(home.dir().join(lost)).expect("removed");
            let error = Home::open(home.dir()).expect_err(lost).to_string();
            assert!(error.contains(&format!("lacks {lost}: ")), "{error}");
            let again = Home::init(home.dir(), InitOptions::default());
            assert!(again.is_err(), "{lost} is not replaced");
        }
        let (_root, home) = fresh();
        fs::create_dir(home.blobs()).expect("made");
        for lost in [KEY, CONFIG] {
            fs::remove_file(home.dir().join(lost)).expect("removed");
        }
        let error = Home::init(home.dir(), InitOptions::default()).expect_err("damaged");
        assert!(
            error
                .to_string()
                .contains("lacks identity.key, config.toml"),
            "{error}"
        );
    }

    #[test]
    fn a_folder_with_a_name_like_ours_is_not_taken_for_a_peer() {
        let root = tempfile::tempdir().expect("a folder");
        fs::create_dir(root.path().join("index")).expect("made");
        assert!(matches!(
            Home::init(root.path(), InitOptions::default()),
            Err(InitError::NotEmpty(_))
        ));
        assert!(matches!(
            Home::open(root.path()),
            Err(OpenError::NotInitialised(_))
        ));
    }
}
