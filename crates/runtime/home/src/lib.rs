//! The data folder of one peer: its identity, its configuration, and the paths of everything else.
//!
//! Only its owner can open the folder (0700). This crate knows the folder's layout, the identity,
//! the configuration and the grants. The journal, the index and the blobs belong to the crates that
//! write them.

pub mod address;
mod binding;
mod blob_reader;
mod config;
mod create;
mod device_name;
mod edit;
mod export;
mod folder;
pub mod grants;
mod invitation;
mod key;
pub mod layout;
mod leave;
mod manual;
pub mod mesh;
mod network;
mod profile;
pub mod services;
pub mod settings;
mod socket;
pub mod space;
mod support;

pub use binding::{is_foreign_journal, journal_context};
pub use blob_reader::BlobReader;
pub use config::{
    CARDS, Config, ConfigError, DEFAULT_NETWORK, MEMORY, Provide, Sandbox, SandboxBackend,
    SandboxExecutor, Storage,
};
pub use create::{InitError, InitOptions};
pub use device_name::{NameError, device_name, in_ascii, owner_name};
pub use edit::EditError;
pub use folder::{LAYOUT, OLDEST_LAYOUT, OpenError};
pub use invitation::{Invitation, InvitationError};
pub use key::{KeyError, Seed};
pub use leave::{LeaveError, leave, place_after_leaving};
pub use network::{change_network, confirm_network};
pub use pocketmesh_protocol::{admission::List, support::Support};
pub use pocketmesh_types::size::{ParseError as SizeError, Size};
pub use pocketmesh_types::span::{ParseError as SpanError, Span};
pub use pocketmesh_wire::membership::name_of_owner;
pub use profile::{Profile, Setting};
pub use socket::PlaceError;
pub use support::Supported;

use folder::{CONFIG, FIRST_NETWORK, FLEET_KEY, Folder, KEY, NETWORK, VERSION};
use pocketmesh_blobs::store::Inspection;
use pocketmesh_io::atomic_file;
use pocketmesh_protocol::admission::Admission;
use pocketmesh_store::FolderLock;
use pocketmesh_types::PeerId;
use std::io;
use std::path::{Path, PathBuf};

/// An initialised data folder.
#[derive(Debug, Clone)]
pub struct Home {
    dir: PathBuf,
    config: Config,
    /// Compiled programs.
    cache: PathBuf,
    layout: u32,
    first_network: String,
    /// Whether the daemon was given a bootstrap address that the configuration lacks.
    has_unsaved_bootstrap: bool,
}

impl Home {
    /// The default folder: `$XDG_DATA_HOME/pocketmesh` or `~/.local/share/pocketmesh`.
    pub fn default_dir() -> Option<PathBuf> {
        base_folder("XDG_DATA_HOME", ".local/share").map(|base| base.join("pocketmesh"))
    }

    /// The folder for compiled programs that all commands and daemons of this user share:
    /// `$XDG_CACHE_HOME/pocketmesh/compiled` or `~/.cache/pocketmesh/compiled`.
    pub fn shared_cache() -> Option<PathBuf> {
        base_folder("XDG_CACHE_HOME", ".cache").map(|base| base.join("pocketmesh/compiled"))
    }

    /// Keeps compiled programs in the [shared](Self::shared_cache) folder, if there is one, instead
    /// of in the data folder. So this device compiles each program once.
    pub fn with_shared_cache(self) -> Self {
        let cache = Self::shared_cache().unwrap_or(self.cache);
        Self { cache, ..self }
    }

    /// Whether `dir` is a peer's data folder.
    pub fn is_initialised(dir: &Path) -> bool {
        Folder(dir).has(KEY)
    }

    /// The same for an arbitrary folder, where another program's key may have the name of ours.
    pub fn is_data_folder(dir: &Path) -> bool {
        Self::is_initialised(dir) && Folder(dir).has(NETWORK)
    }

    /// Whether a process uses the data folder `dir`, such as a daemon that has not stopped yet.
    pub fn is_in_use(dir: &Path) -> bool {
        FolderLock::is_held(dir)
    }

    fn new(dir: PathBuf, config: Config) -> Self {
        let cache = layout::CACHE.path(&dir);
        Self {
            first_network: config.network.clone(),
            dir,
            config,
            cache,
            layout: LAYOUT,
            has_unsaved_bootstrap: false,
        }
    }

    /// Opens the data folder `dir`.
    pub fn open(dir: impl Into<PathBuf>) -> Result<Self, OpenError> {
        let home = Self::read(dir.into())?;
        home.require_network(&home.config.network)?;
        Ok(home)
    }

    /// The same, even if the configuration names another network than the folder's.
    fn read(dir: PathBuf) -> Result<Self, OpenError> {
        let layout = Folder(&dir).check()?;
        let config = Folder(&dir).config()?;
        Ok(Self {
            layout,
            first_network: Folder(&dir).first_network(&config.network)?,
            ..Self::new(dir, config)
        })
    }

    /// The network in which the folder was created. The hashes of its journal depend on it.
    pub fn first_network(&self) -> &str {
        &self.first_network
    }

    /// Whether the owner has chosen no mesh. specs/protocol/admission.md §6.
    ///
    /// Every new device is in the default network, so its neighbours there are whoever is nearby.
    pub fn lacks_mesh(&self) -> bool {
        let folder = self.folder();
        let is_named = self.config.network != DEFAULT_NETWORK || folder.has(FIRST_NETWORK);
        let has_bootstrap = !self.config.bootstrap.is_empty() || self.has_unsaved_bootstrap;
        !(is_named || has_bootstrap || folder.has(layout::MESH_PASS.name))
    }

    /// Notes the bootstrap addresses that a daemon has for one run alone. They choose a mesh too.
    pub fn with_unsaved_bootstrap(self, addresses: &[String]) -> Self {
        Self {
            has_unsaved_bootstrap: !addresses.is_empty(),
            ..self
        }
    }

    /// Fails unless the folder belongs to the network `wanted`.
    fn require_network(&self, wanted: &str) -> Result<(), OpenError> {
        self.folder().require_network(wanted)
    }

    fn folder(&self) -> Folder<'_> {
        Folder(&self.dir)
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The version of the folder's layout.
    pub fn layout(&self) -> u32 {
        self.layout
    }

    /// Notes on disk that the folder has the next version now.
    pub fn raise_layout(&mut self) -> io::Result<()> {
        self.layout += 1;
        atomic_file::edit(
            &self.dir.join(VERSION),
            format!("{}\n", self.layout).as_bytes(),
        )
    }

    /// The configuration as it was when the folder was opened, or last edited through this value.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The lists that are in force for the peer `me`. A chain would cash what a project promises,
    /// so a device that has joined one gives nothing away.
    pub fn admission(&self, me: PeerId) -> Admission {
        let mut admission = self.config.admission(me);
        admission.lacks_mesh = self.lacks_mesh();
        if self.has_joined_chain() {
            admission.support.clear();
            admission.has_no_price = false;
        }
        admission
    }

    /// Whether `chain join` was run in this folder, even if this build cannot settle there.
    pub fn has_joined_chain(&self) -> bool {
        self.dir().join(layout::CHAIN_SETTINGS).exists()
    }

    /// The path of the configuration.
    pub fn config_path(&self) -> PathBuf {
        Self::config_of(&self.dir)
    }

    /// The same for the data folder `dir`, even if it cannot be opened.
    pub fn config_of(dir: &Path) -> PathBuf {
        dir.join(CONFIG)
    }

    /// The peer whose key is in the folder `dir`, even if that cannot be opened.
    pub fn peer_in(dir: &Path) -> Option<PeerId> {
        Some(Seed::read(&dir.join(KEY)).ok()?.peer())
    }

    /// The same for the settings.
    pub fn config_in(dir: &Path) -> Result<Config, OpenError> {
        Folder(dir).config()
    }

    /// The keys of the settings that have another value in the folder `dir`, if it has valid ones.
    pub fn settings_that_differ_in(&self, dir: &Path) -> Vec<String> {
        let other = Self::new(dir.into(), self.config.clone());
        let [ours, theirs] = [self, &other].map(|home| home.settings().unwrap_or_default());
        let pairs = ours.into_iter().zip(theirs);
        pairs
            .filter(|(ours, theirs)| ours.value != theirs.value)
            .map(|(ours, _)| ours.key)
            .collect()
    }

    /// Reads the text of the configuration.
    pub fn config_text(&self) -> Result<String, OpenError> {
        self.folder().read(CONFIG)
    }

    /// Takes `text` as the configuration. If it is invalid, the old one stays.
    pub fn load_config(&mut self, text: &str) -> Result<(), OpenError> {
        let config = self.folder().parse(text)?;
        self.require_network(&config.network)?;
        self.config = config;
        Ok(())
    }

    /// The file with the mode of `pocketmesh provide`, and today's traffic.
    pub fn device_state(&self) -> PathBuf {
        layout::DEVICE.path(&self.dir)
    }

    /// Reads the identity. Any 32 bytes are a key, so only the journal shows that one has changed.
    pub fn seed(&self) -> Result<Seed, KeyError> {
        let path = self.dir.join(KEY);
        let seed = Seed::read(&path)?;
        if is_foreign_journal(&self.dir, &self.first_network, &seed.peer()) {
            return Err(KeyError::Unmatched(path));
        }
        Ok(seed)
    }

    /// Writes the identity to a new file that only its owner can read.
    pub fn export_key(&self, path: &Path) -> Result<(), KeyError> {
        export::write(path, &self.config.network, &self.seed()?)
    }

    /// Reads the key of the fleet that this device owns. `None` if it has never begun one.
    pub fn fleet_key(&self) -> Result<Option<Seed>, KeyError> {
        let path = self.dir.join(FLEET_KEY);
        path.exists().then(|| Seed::read(&path)).transpose()
    }

    /// Creates the key of a new fleet.
    pub fn create_fleet_key(&self) -> Result<Seed, KeyError> {
        Seed::create(&self.dir.join(FLEET_KEY))
    }

    /// The folder with the fraud proofs of the data folder `dir`.
    pub fn proofs_of(dir: &Path) -> PathBuf {
        layout::PROOFS.path(dir)
    }

    /// The journal, which holds everything that must not be lost.
    pub fn journal(&self) -> PathBuf {
        layout::JOURNAL.path(&self.dir)
    }

    /// The index, which can be rebuilt.
    pub fn index(&self) -> PathBuf {
        layout::INDEX.path(&self.dir)
    }

    /// The results of jobs.
    pub fn results(&self) -> PathBuf {
        layout::RESULTS.path(&self.dir)
    }

    /// What the daemon has logged lately.
    pub fn log(&self) -> PathBuf {
        layout::LOG.path(&self.dir)
    }

    /// The folder with long claims that may still be refuted. Short ones are in the index.
    pub fn claims(&self) -> PathBuf {
        layout::CLAIMS.path(&self.dir)
    }

    /// Programs, inputs and outputs.
    pub fn blobs(&self) -> PathBuf {
        layout::BLOBS.path(&self.dir)
    }

    /// The same, only for reading.
    pub fn blob_reader(&self) -> BlobReader {
        BlobReader(Inspection::of(&self.blobs()))
    }

    /// Compiled programs.
    pub fn cache(&self) -> &Path {
        &self.cache
    }

    /// The path at which the daemon of the folder `dir` listens. The folder need not exist.
    pub fn socket_of(dir: &Path) -> PathBuf {
        socket::find(dir)
    }

    /// Chooses the path of the control socket, and records it for clients. Call it while holding
    /// the folder's lock, just before listening.
    pub fn place_socket(&self) -> Result<PathBuf, PlaceError> {
        socket::place(&self.dir, &socket::runtime_folder())
    }
}

/// The folder that an environment variable names, or the one at `default` in the user's own.
pub fn base_folder(variable: &str, default: &str) -> Option<PathBuf> {
    let absolute = |name| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    absolute(variable).or_else(|| Some(absolute("HOME")?.join(default)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    pub(super) fn fresh() -> (tempfile::TempDir, Home) {
        let root = tempfile::tempdir().expect("a folder");
        let home = Home::init(root.path().join("a/peer"), InitOptions::default()).expect("made");
        (root, home)
    }

    #[test]
    fn a_new_folder_is_its_owners_alone_and_opens_again() {
        let (_root, home) = fresh();
        let mode = |path: &Path| fs::metadata(path).expect("there").permissions().mode() & 0o777;
        assert_eq!(mode(home.dir()), 0o700);
        assert_eq!(mode(&home.config_path()), 0o600);
        let again = Home::open(home.dir()).expect("opened");
        assert_eq!(again.config(), home.config());
        assert_eq!(
            again.seed().expect("read").peer(),
            home.seed().expect("read").peer()
        );
    }

    #[test]
    fn a_second_init_changes_nothing() {
        let (_root, home) = fresh();
        let peer = home.seed().expect("read").peer();
        let again = Home::init(
            home.dir(),
            InitOptions {
                network: Some("other".into()),
                ..InitOptions::default()
            },
        );
        assert!(matches!(again, Err(InitError::Already(_))));
        assert_eq!(
            Home::open(home.dir())
                .expect("opened")
                .seed()
                .expect("read")
                .peer(),
            peer
        );
    }

    #[test]
    fn an_interrupted_init_can_be_repeated() {
        let root = tempfile::tempdir().expect("a folder");
        fs::write(root.path().join(NETWORK), "half of a na").expect("written");
        assert!(matches!(
            Home::open(root.path()),
            Err(OpenError::NotInitialised(_))
        ));
        Home::init(root.path(), InitOptions::default()).expect("made");
        Home::open(root.path()).expect("opened");
    }

    /// Simulates an `init` that was killed at any moment: the files before one are complete, and
    /// that one is half written under a temporary name. `pocketmesh-store` tests which temporary
    /// names exist at each step.
    #[test]
    fn an_init_that_was_killed_at_any_moment_can_be_repeated() {
        let (_root, whole) = fresh();
        let files = [CONFIG, NETWORK, VERSION, KEY];
        for (number, file) in files.iter().enumerate() {
            let bytes = fs::read(whole.dir().join(file)).expect("written by a whole init");
            for len in [0, 1, bytes.len() / 2, bytes.len()] {
                let root = tempfile::tempdir().expect("a folder");
                for before in &files[..number] {
                    fs::copy(whole.dir().join(before), root.path().join(before)).expect("copied");
                }
                let half = format!(".{file}.0123456789abcdef-{number}");
                fs::write(root.path().join(half), &bytes[..len]).expect("written");
                Home::init(root.path(), InitOptions::default()).expect("made");
                Home::open(root.path()).expect("opened");
                let mut names: Vec<_> = fs::read_dir(root.path())
                    .expect("listed")
                    .map(|entry| entry.expect("an entry").file_name())
                    .collect();
                names.sort();
                assert_eq!(
                    names,
                    [CONFIG, KEY, "lock", NETWORK, VERSION],
                    "{file}, {len} bytes"
                );
            }
        }
    }

    #[test]
    fn a_folder_of_something_else_is_left_alone() {
        let root = tempfile::tempdir().expect("a folder");
        fs::write(root.path().join("thesis.tex"), "x").expect("written");
        fs::write(root.path().join(".config.toml.0123456789abcdef-0"), "x").expect("written");
        assert!(matches!(
            Home::init(root.path(), InitOptions::default()),
            Err(InitError::NotEmpty(_))
        ));
        assert_eq!(fs::read_dir(root.path()).expect("listed").count(), 2);
    }

    #[test]
    fn a_bad_network_leaves_no_folder() {
        let root = tempfile::tempdir().expect("a folder");
        let dir = root.path().join("peer");
        let bad = Home::init(
            &dir,
            InitOptions {
                network: Some("../x".into()),
                ..InitOptions::default()
            },
        );
        assert!(matches!(bad, Err(InitError::Config(_))));
        assert!(!dir.exists());
    }

    #[test]
    fn a_configuration_that_the_owner_prepared_is_used_as_it_is() {
        let root = tempfile::tempdir().expect("a folder");
        let text = Config::template("lab", 4001);
        fs::write(root.path().join("mine.toml"), &text).expect("written");
        let dir = root.path().join("peer");
        fs::create_dir(&dir).expect("made");
        symlink("../mine.toml", dir.join(CONFIG)).expect("linked");
        let home = Home::init(&dir, InitOptions::default()).expect("made");
        assert_eq!(home.config().network, "lab");
        assert_eq!(fs::read_to_string(home.config_path()).expect("read"), text);
        Home::open(&dir).expect("opened");
    }

    #[test]
    fn a_prepared_configuration_that_cannot_be_used_is_not_replaced() {
        let other_network = Config::template("lab", 4001);
        for text in ["port = 4001\n", &other_network] {
            let root = tempfile::tempdir().expect("a folder");
            fs::write(root.path().join(CONFIG), text).expect("written");
            let options = InitOptions {
                network: Some("main".into()),
                ..InitOptions::default()
            };
            let refused = Home::init(root.path(), options);
            assert!(matches!(refused, Err(InitError::Unusable(_))), "{text}");
            let left = fs::read_to_string(root.path().join(CONFIG)).expect("read");
            assert_eq!(left, text);
        }
    }

    #[test]
    fn only_one_of_several_processes_creates_a_peer() {
        let root = tempfile::tempdir().expect("a folder");
        let dir = root.path().join("peer");
        let lock = FolderLock::acquire(&dir).expect("a lock");
        assert!(Home::is_in_use(&dir));
        assert!(matches!(
            Home::init(&dir, InitOptions::default()),
            Err(InitError::Lock(_))
        ));
        let home = Home::init_locked(&lock, InitOptions::default()).expect("made");
        assert_eq!(home.dir(), dir);
        assert!(matches!(
            Home::init_locked(&lock, InitOptions::default()),
            Err(InitError::Already(_))
        ));
    }

    #[test]
    fn a_linked_configuration_is_edited_where_it_is() {
        let (root, mut home) = fresh();
        let mine = root.path().join("mine.toml");
        fs::rename(home.config_path(), &mine).expect("moved");
        symlink(&mine, home.config_path()).expect("linked");
        home.bootstrap_add("/ip4/10.0.0.1/tcp/1").expect("added");
        let metadata = fs::symlink_metadata(home.config_path()).expect("there");
        assert!(metadata.is_symlink());
        let text = fs::read_to_string(mine).expect("read");
        assert!(text.contains("10.0.0.1"), "{text}");
    }

    #[test]
    fn the_bootstrap_list_is_edited_on_disk() {
        let (_root, mut home) = fresh();
        assert!(home.bootstrap_add("/ip4/10.0.0.1/tcp/1").expect("added"));
        assert!(
            !home
                .bootstrap_add("/ip4/10.0.0.1/tcp/1")
                .expect("there already")
        );
        assert!(matches!(
            home.bootstrap_add("10.0.0.1:1"),
            Err(EditError::Address(_))
        ));
        assert_eq!(
            Home::open(home.dir()).expect("opened").config().bootstrap,
            ["/ip4/10.0.0.1/tcp/1"]
        );
        assert!(matches!(
            home.bootstrap_rm("/ip4/10.0.0.9/tcp/1"),
            Err(EditError::NotThere(_))
        ));
        home.bootstrap_rm("/ip4/10.0.0.1/tcp/1").expect("removed");
        assert!(
            Home::open(home.dir())
                .expect("opened")
                .config()
                .bootstrap
                .is_empty()
        );
    }

    #[test]
    fn a_full_bootstrap_list_takes_no_further_address() {
        let (_root, mut home) = fresh();
        let address = |port| format!("/ip4/10.0.0.1/tcp/{port}");
        let added = (1..100).take_while(|&port| home.bootstrap_add(&address(port)).is_ok());
        assert_eq!(added.count(), config::ADDRESSES_MAX);
        Home::open(home.dir()).expect("opened");
    }

    #[test]
    fn an_error_in_the_configuration_names_the_file_and_the_line() {
        let (_root, home) = fresh();
        fs::write(home.config_path(), "network = \"main\"\nlisten = 5\n").expect("written");
        let error = Home::open(home.dir()).expect_err("bad").to_string();
        assert!(error.contains("config.toml: line 2: "), "{error}");
        fs::write(home.config_path(), b"\n# caf\xe9\n").expect("written");
        let error = Home::open(home.dir()).expect_err("bad").to_string();
        assert!(error.contains("config.toml: line 2 is not"), "{error}");
    }
}
