//! `config.toml`: the owner's settings and their defaults. The commented file in a new data folder
//! is also the manual.

use crate::{
    NameError, Supported,
    address::{self, AddressError},
    device_name, services,
    settings::{PeerList, Settings, Table},
};
use pocketmesh_api::builtin::versions_of;
use pocketmesh_device::Rules;
use pocketmesh_ledger::priority::Unpaid;
use pocketmesh_network::check_network_name;
use pocketmesh_protocol::{
    Terms,
    admission::{Admission, List},
    grants::Kind,
};
use pocketmesh_text::{Limit, expand_home, lookalike};
use pocketmesh_types::{
    NativeNeeds, PeerId, PerGib, Price, limits,
    native::{InvalidNative, Resources, check_names},
    size::Size,
    span::Span,
    text::excerpt,
};
use serde::Deserialize;
use std::net::{IpAddr, Ipv4Addr};
use std::{
    any::Any,
    collections::BTreeSet,
    num::NonZeroUsize,
    path::PathBuf,
    sync::{Arc, LazyLock},
    thread,
    time::Duration,
};
use toml::de::{DeTable, Deserializer, ValueDeserializer};
use toml_edit::{DocumentMut, Item, Value};

/// The commented default configuration.
const TEMPLATE: &str = include_str!("config.toml");
/// How the template begins, and its last table.
const FIRST_WORDS: &str = "# The settings of this device.";
const LAST_TABLE: &str = "[sandbox]";
/// A full disk cuts a file at a multiple of this.
const SECTOR_BYTES: usize = 512;
/// The largest configuration that is read or written.
pub(super) const FILE: Limit = Limit {
    bytes: 1 << 20,
    of: "the settings",
    remedy: "remove comments, or shorten the lists",
};
/// The most addresses in one list. Each start dials all of them.
pub(super) const ADDRESSES_MAX: usize = 64;
/// The network that is used when none is named.
pub const DEFAULT_NETWORK: &str = "main";
/// Nano-credits per gigafuel. *Guess*: there is no market yet that would show a price.
const DEFAULT_PRICE: u64 = 100;
/// A rule holds for 30 s after its last bad reading, so this outlasts a cause of 90 s. *Guess*.
const DEFAULT_SHORT_PAUSE: Duration = Duration::from_secs(120);
/// Whoever only tries a few commands pays nothing for Python. *Guess*.
const DEFAULT_PREPARE_AFTER: Duration = Duration::from_secs(300);
const DEFAULT_QUOTA: Size = Size(10 << 30);
/// The uplink of a good home line. *Guess*.
const DEFAULT_STRANGERS: Size = Size(8 << 20);
/// Two of the largest blobs, because one stranger gets at most half of it. *Guess*.
const DEFAULT_STRANGERS_PER_DAY: Size = Size(2 << 30);
/// The keys of what a device asks, in the table `provide`.
const PRICES: &[&str] = &["price", "floor_per_gib", "relay_price"];
const DAY: Duration = Duration::from_secs(24 * 3600);
/// Assumed if the device does not tell how much memory it has.
const MEMORY_IF_UNKNOWN: u64 = 512 << 20;

/// The configuration of a data folder.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    pub network: String,
    /// What the members of a closed mesh call this device, if not as when it joined.
    pub name: Option<String>,
    /// Multiaddrs to listen on.
    pub listen: Vec<String>,
    /// Multiaddrs that the owner knows to be public.
    #[serde(default)]
    pub announce: Vec<String>,
    /// Whether to ask the router to forward the ports.
    #[serde(default = "yes")]
    pub port_mapping: bool,
    /// Multiaddrs of peers through which this one joins the mesh.
    #[serde(default)]
    pub bootstrap: Vec<String>,
    /// Whether to look for peers by multicast.
    #[serde(default = "yes")]
    pub mdns: bool,
    /// Whether to dial the private addresses that peers in other subnets name.
    #[serde(default)]
    pub dial_private: bool,
    /// Whether a member of a closed mesh uses BitTorrent's hash table.
    #[serde(default)]
    pub lookup: bool,
    /// The nodes of that table which are asked first.
    #[serde(default = "lookup_nodes")]
    pub lookup_nodes: Vec<String>,
    /// Whether to save power and data with few connections and slow timers.
    #[serde(default)]
    pub frugal: bool,
    #[serde(default)]
    pub jobs: OwnJobs,
    #[serde(default)]
    pub provide: Provide,
    #[serde(default)]
    pub rules: Rules,
    #[serde(default)]
    pub allow: List,
    #[serde(default)]
    pub deny: List,
    #[serde(default)]
    pub support: Supported,
    #[serde(default)]
    pub storage: Storage,
    #[serde(default)]
    pub measure: Measure,
    #[serde(default)]
    pub sandbox: Sandbox,
    #[serde(default)]
    pub api: Api,
    /// The tables of the services.
    #[serde(skip)]
    pub(crate) tables: Vec<Arc<dyn Settings>>,
    /// Whether the file sets any price, even to its default.
    #[serde(skip)]
    pub has_price: bool,
}

/// The files from which the places of peers are read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Measure {
    pub address_files: Vec<PathBuf>,
}

/// The control API over HTTP, with the dashboard and the metrics.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Api {
    /// Whether the daemon listens on 127.0.0.1.
    pub http: bool,
    /// 0 is any free port.
    pub port: u16,
    pub models_port: u16,
    pub models_address: IpAddr,
    pub models_origins: Vec<String>,
}

impl Default for Api {
    fn default() -> Self {
        // Pages of this machine, and the desktop programs that are made of a page.
        let origins = [
            "http://localhost:*",
            "http://127.0.0.1:*",
            "app://*",
            "tauri://*",
            "vscode-webview://*",
        ];
        Self {
            http: true,
            port: 0,
            models_port: 0,
            models_address: Ipv4Addr::LOCALHOST.into(),
            models_origins: origins.map(String::from).into(),
        }
    }
}

/// How the device runs the jobs of its owner.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OwnJobs {
    /// The number of their tasks to run at once, if set. 0 leaves all of them to other peers.
    pub cores: Option<u16>,
    /// Clients ask before they submit a job that may cost more than this, in nano-credits.
    pub ask_above: Option<u64>,
    /// Whether a job stays in the fleet unless its request says otherwise.
    pub fleet_only: bool,
}

/// The cores that this process may use. Asking the system takes some twenty system calls.
static CORES: LazyLock<u16> = LazyLock::new(|| {
    let cores = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    u16::try_from(cores).unwrap_or(u16::MAX)
});

impl OwnJobs {
    /// The number of their tasks to run at once: as set, or the number of cores.
    pub fn cores(&self) -> u16 {
        self.cores.unwrap_or_else(|| *CORES)
    }
}

/// The resources that the device offers to others.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Provide {
    /// Whether it runs tasks of other peers.
    pub enabled: bool,
    /// Whether it serves only its owner's fleet, in every service.
    pub private: bool,
    /// Whether the members of its closed mesh get more than strangers do.
    pub members: bool,
    /// The number of tasks to run at once, if set.
    pub cores: Option<u32>,
    /// The memory for all tasks together, if set.
    pub memory: Option<Size>,
    /// For the native tasks of the owner and the fleet.
    pub labels: BTreeSet<String>,
    /// The price to ask, in nano-credits per gigafuel.
    pub price: Price,
    /// The least to accept for each GiB that a task moves, in nano-credits.
    pub floor_per_gib: PerGib,
    /// The treatment of peers without credit.
    pub unpaid: Unpaid,
    /// The longest time limit of a task that is accepted from a stranger.
    pub max_task_time: Span,
    /// How long begun tasks wait for the end of a pause.
    pub short_pause: Span,
    /// After how long without work it prepares the Python runtimes.
    pub prepare_after: Span,
    /// Whether it carries the traffic of peers that cannot reach each other.
    pub relay: bool,
    /// What it asks of each end for that, in nano-credits.
    pub relay_price: PerGib,
    /// The most that it carries in a day for one peer.
    pub relay_per_peer: Size,
    /// The same for all peers together.
    pub relay_per_day: Size,
}

/// The space and the uplink for blobs.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Storage {
    /// The most space that blobs may take.
    pub quota: Size,
    /// The space on the disk that must stay free, if set.
    pub keep_free: Option<Size>,
    /// How long the results of a job are kept after its end.
    pub keep_results: Span,
    /// How long they are kept after the owner has fetched them. They go earlier if their space is
    /// needed.
    pub keep_fetched: Span,
    /// The most bytes sent to all peers in a second. Unlimited if not set.
    pub uplink: Option<Size>,
    /// The most bytes sent to one peer in a second. Unlimited if not set.
    pub uplink_per_peer: Option<Size>,
    /// The most bytes sent to strangers in a second. A stranger is a peer that neither works for
    /// this one nor lets this one work for it.
    pub strangers: Size,
    /// The most bytes sent to strangers in a day.
    pub strangers_per_day: Size,
}

/// How programs run, both those of others and the owner's own.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Sandbox {
    pub executor: SandboxExecutor,
    pub backend: SandboxBackend,
}

/// Where programs run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SandboxExecutor {
    /// In child processes that have no keys, no files and no network.
    #[default]
    Sealed,
    /// In threads of this process. A flaw in the engine would expose the whole daemon.
    InProcess,
}

/// How programs are executed. The outcomes are the same.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SandboxBackend {
    /// As machine code, which is compiled once for each program.
    #[default]
    Compiled,
    /// By an interpreter. It is slower by an order of magnitude, and produces no machine code.
    Interpreted,
}

/// Why a configuration is invalid. The message has one line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The file is not TOML, or has an unknown key or a wrong type.
    #[error("line {line}: {message}")]
    Syntax {
        /// Counted from 1.
        line: usize,
        message: String,
    },
    /// The network's name cannot be part of a protocol's name.
    #[error("network: `{0}` is not a network's name: use 1 to 32 of a-z, 0-9 and -")]
    Network(String),
    #[error("name: {0}")]
    Name(#[from] NameError),
    #[error("provide.labels: {0}")]
    Labels(InvalidNative),
    /// An entry of a list is not an address.
    #[error("{0}: {1}")]
    Address(&'static str, #[source] AddressError),
    #[error("{0}: there are more than {ADDRESSES_MAX} addresses")]
    TooMany(&'static str),
    #[error("[{0}] is set, but {1}")]
    MissingService(&'static str, String),
    #[error("{0}")]
    Range(&'static str),
    #[error(
        "its end is cut off, perhaps with rules and denials: restore it, or add the line \
         `{LAST_TABLE}` to accept the defaults for all that is missing"
    )]
    CutOff,
}

impl From<toml_edit::TomlError> for ConfigError {
    fn from(error: toml_edit::TomlError) -> Self {
        Self::Syntax {
            line: 1,
            message: error.message().to_owned(),
        }
    }
}

fn yes() -> bool {
    true
}

impl Default for Provide {
    fn default() -> Self {
        Self {
            enabled: true,
            private: false,
            members: false,
            cores: None,
            memory: None,
            labels: BTreeSet::new(),
            price: Price(DEFAULT_PRICE),
            floor_per_gib: PerGib(0),
            unpaid: Unpaid::Idle,
            max_task_time: Span(Duration::from_millis(limits::DEFAULT_TASK_WALL_MS)),
            short_pause: Span(DEFAULT_SHORT_PAUSE),
            prepare_after: Span(DEFAULT_PREPARE_AFTER),
            relay: true,
            relay_price: PerGib(5_000),
            relay_per_peer: Size(1 << 30),
            relay_per_day: Size(4 << 30),
        }
    }
}

impl Storage {
    /// The quota, if the owner has changed it. The default one gives way to the disk of a loan.
    pub fn chosen_quota(&self) -> Option<u64> {
        (self.quota != DEFAULT_QUOTA).then_some(self.quota.0)
    }
}

impl Default for Storage {
    fn default() -> Self {
        Self {
            quota: DEFAULT_QUOTA,
            keep_free: None,
            keep_results: Span(30 * DAY),
            keep_fetched: Span(DAY),
            uplink: None,
            uplink_per_peer: None,
            strangers: DEFAULT_STRANGERS,
            strangers_per_day: DEFAULT_STRANGERS_PER_DAY,
        }
    }
}

impl Provide {
    /// The number of tasks of others to run at once. Zero unless `enabled` is set.
    pub fn slots(&self) -> u16 {
        if self.enabled {
            u16::try_from(self.cores()).unwrap_or(u16::MAX)
        } else {
            0
        }
    }

    /// The terms on which the protocol works for others.
    pub fn terms(&self) -> Terms {
        Terms {
            ask: self.price,
            floor_per_gib: self.floor_per_gib,
            memory_max: self.memory(),
            task_time_max: self.max_task_time.0,
            unpaid: self.unpaid,
        }
    }

    /// The number of tasks to run at once: as set, or half the number of cores.
    pub fn cores(&self) -> u32 {
        let half = || u32::from(*CORES / 2).max(1);
        self.cores.unwrap_or_else(half)
    }

    /// The memory for all tasks together, in bytes: as set, or a quarter of the device's memory.
    pub fn memory(&self) -> u64 {
        self.memory.map_or_else(
            || MEMORY.map_or(MEMORY_IF_UNKNOWN, |bytes| bytes / 4),
            |size| size.0,
        )
    }
}

/// The memory that this process and its children may use, in bytes.
pub static MEMORY: LazyLock<Option<u64>> =
    LazyLock::new(|| pocketmesh_device::total_memory("/".as_ref()));
/// The names of this device's cards when the daemon started.
pub static CARDS: LazyLock<Vec<String>> = LazyLock::new(pocketmesh_native::cards);

/// An upgrade neither lets a denied runtime in nor shuts an allowed one out.
fn with_all_versions(list: &List) -> List {
    let programs = list.programs.iter().copied();
    List {
        requesters: list.requesters.clone(),
        programs: programs.flat_map(versions_of).collect(),
    }
}

impl Config {
    /// The requesters and programs that the device works for.
    pub(super) fn admission(&self, me: PeerId) -> Admission {
        let mut allow = with_all_versions(&self.allow);
        let mut support = self.support.projects.clone();
        if self.provide.private {
            // An empty list would admit everybody. The fleet needs no entry.
            allow.requesters = [me].into();
            support.clear();
        }
        Admission {
            allow,
            deny: with_all_versions(&self.deny),
            support,
            welcomes_members: self.provide.members,
            has_no_price: !self.has_price,
            ..Admission::default()
        }
    }

    /// The table of a service.
    ///
    /// # Panics
    /// If no registered service has declared it.
    pub fn table<T: Settings>(&self) -> &T {
        let mut tables = self.tables.iter();
        let found = tables.find_map(|table| (&**table as &dyn Any).downcast_ref());
        found.expect("a service declares its tables")
    }

    /// All settings that are plain lists of grants.
    pub fn peer_lists(&self) -> impl Iterator<Item = PeerList<'_>> {
        let own = [
            (Kind::Deny, "deny.requesters", &self.deny.requesters),
            (Kind::Allow, "allow.requesters", &self.allow.requesters),
        ];
        let own = own.map(|(kind, key, peers)| PeerList { kind, key, peers });
        let of_services = self.tables.iter().flat_map(|table| table.peer_lists());
        own.into_iter().chain(of_services)
    }

    /// How many of the owner's native tasks with these needs fit into this device.
    pub fn own_slots_for(&self, needs: &NativeNeeds) -> u16 {
        needs.slots_in(self.own_resources(), &self.provide.labels)
    }

    /// What they may take together.
    pub fn own_resources(&self) -> Resources {
        Resources {
            cores: self.jobs.cores(),
            memory: MEMORY.unwrap_or(u64::MAX),
            gpus: u16::try_from(CARDS.len()).unwrap_or(u16::MAX),
        }
    }

    /// The number of tasks that the sandbox must be able to run at once.
    pub fn executors(&self) -> u16 {
        let for_others = u16::try_from(self.provide.cores()).unwrap_or(u16::MAX);
        for_others.max(self.jobs.cores())
    }

    /// The settings that differ from `old`, and take effect only at the next start.
    pub fn needing_restart(&self, old: &Self) -> Vec<String> {
        let mut names = Vec::new();
        macro_rules! compare {
            ($($($field:ident).+),+) => {$(
                if self.$($field).+ != old.$($field).+ {
                    names.push([$(stringify!($field)),+].join("."));
                }
            )+};
        }
        compare!(listen, announce, port_mapping, mdns, dial_private, frugal);
        compare!(api.http, api.port);
        compare!(api.models_port, api.models_address, api.models_origins);
        compare!(sandbox.executor, sandbox.backend);
        compare!(storage.uplink, storage.uplink_per_peer);
        compare!(storage.strangers, storage.strangers_per_day);
        if self.executors() > old.executors() {
            compare!(provide.cores, jobs.cores);
        }
        names
    }

    /// What a new folder has, but for its network and its port.
    pub fn initial() -> Self {
        Self::parse(&Self::template(DEFAULT_NETWORK, 0)).expect("the template is valid")
    }

    /// The text of a new folder's configuration.
    pub(super) fn template(network: &str, port: u16) -> String {
        let manuals = services::all().iter().map(|service| service.manual);
        let manuals = manuals.filter(|manual| !manual.is_empty());
        let tables = String::from_iter(manuals.flat_map(|manual| [manual, "\n"]));
        TEMPLATE
            .replace("{services}\n", &tables)
            .replace("{network}", network)
            .replace("{port}", &port.to_string())
    }

    /// Reads and checks a configuration.
    pub(super) fn parse(text: &str) -> Result<Self, ConfigError> {
        if is_cut_off(text) {
            return Err(ConfigError::CutOff);
        }
        let mut config = Self::read(text)?;
        config.rules.sysroot = expand_home(&config.rules.sysroot);
        config.announce = config
            .announce
            .iter()
            .flat_map(|it| address::expand(it))
            .collect();
        config.name = config.name.map(|it| device_name(Some(it))).transpose()?;
        config.check()?;
        Ok(config)
    }

    /// Hands each service its tables, and reads the rest.
    fn read(text: &str) -> Result<Self, ConfigError> {
        let syntax = |error: toml::de::Error| {
            let line = error.span().map_or(1, |span| {
                text[..span.start.min(text.len())].matches('\n').count() + 1
            });
            let cause = error.span().and_then(|at| lookalike(text, at.start));
            ConfigError::Syntax {
                line,
                message: Vec::from_iter(error.message().lines().chain(cause)).join("; "),
            }
        };
        let mut file = DeTable::parse(text).map_err(syntax)?;
        let declared = || services::all().iter().flat_map(|service| service.tables);
        let has_price = |(name, keys): (&str, &[&str])| {
            let table = file.get_ref().get(name);
            table.is_some_and(|table| keys.iter().any(|&key| table.get_ref().get(key).is_some()))
        };
        let prices = declared().map(|table| (table.name, table.prices));
        let has_price = prices.chain([("provide", PRICES)]).any(has_price);
        let mut take = |name: &str| file.get_mut().remove(name);
        let read = |table: &Table| (table.read)(take(table.name).map(ValueDeserializer::from));
        let tables = declared()
            .map(read)
            .collect::<Result<_, _>>()
            .map_err(syntax)?;
        for service in services::missing() {
            for name in service.tables {
                // The owner relies on what they have set, and this build could not even check it.
                let is_set = take(name).is_some_and(|table| {
                    !table.get_ref().as_table().is_some_and(DeTable::is_empty)
                });
                if is_set {
                    return Err(ConfigError::MissingService(name, service.remedy()));
                }
            }
        }
        let keys = Vec::from_iter(file.get_ref().keys().map(|key| Some(key.span())));
        let core = Self::deserialize(Deserializer::from(file)).map_err(|error| {
            let is_unknown_key =
                keys.contains(&error.span()) && error.message().starts_with("unknown");
            let mut error = syntax(error);
            // The message lists the valid keys, but only those of the core.
            if is_unknown_key && let ConfigError::Syntax { message, .. } = &mut error {
                message.extend(declared().map(|table| format!(", `{}`", table.name)));
            }
            error
        })?;
        Ok(Self {
            tables,
            has_price,
            ..core
        })
    }

    fn check(&self) -> Result<(), ConfigError> {
        check_network(&self.network)?;
        check_names(&self.provide.labels).map_err(ConfigError::Labels)?;
        self.rules.check().map_err(ConfigError::Range)?;
        if self.announce.iter().any(|it| !it.starts_with('/')) {
            return Err(ConfigError::Range(
                "announce: write HOST:PORT, as in 203.0.113.7:24001",
            ));
        }
        let is_node = |text: &String| {
            let addresses = address::expand(text);
            addresses.len() > 1
                && address::check(&addresses[0]).is_ok()
                && address::port(&addresses[0]) != Some(0)
        };
        let nodes = &self.lookup_nodes;
        if !(1..=ADDRESSES_MAX).contains(&nodes.len()) || !nodes.iter().all(is_node) {
            return Err(ConfigError::Range(
                "lookup_nodes: write each as HOST:PORT, with a port from 1 to 65535, as in dht.example.org:6881",
            ));
        }
        for (name, list) in [
            ("listen", &self.listen),
            ("announce", &self.announce),
            ("bootstrap", &self.bootstrap),
        ] {
            if list.len() > ADDRESSES_MAX {
                return Err(ConfigError::TooMany(name));
            }
            list.iter()
                .try_for_each(|text| address::check(text))
                .map_err(|error| ConfigError::Address(name, error))?;
        }
        if self
            .provide
            .cores
            .is_some_and(|cores| !(1..=1024).contains(&cores))
        {
            return Err(ConfigError::Range(
                "provide.cores: use 1 to 1024, or `enabled = false` to offer nothing",
            ));
        }
        if self.provide.memory.is_some_and(|memory| memory.0 < 1 << 20) {
            return Err(ConfigError::Range(
                "provide.memory: use at least 1 MiB, or `enabled = false` to offer nothing",
            ));
        }
        if !limits::RELAY_PRICES.contains(&self.provide.relay_price.0) {
            return Err(ConfigError::Range("provide.relay_price: use 1 to 12500"));
        }
        self.support.check().map_err(ConfigError::Range)?;
        for table in &self.tables {
            table.check().map_err(ConfigError::Range)?;
        }
        if self.storage.quota.0 < 1 << 20 {
            return Err(ConfigError::Range("storage.quota: use at least 1 MiB"));
        }
        Ok(())
    }
}

/// Whether a file from the template has lost its end by accident. Such a file still parses, and the
/// defaults would give more than its owner allows. An owner who deletes tables leaves whole lines.
fn is_cut_off(text: &str) -> bool {
    let last_line = text.rsplit('\n').next().unwrap_or_default();
    text.starts_with(FIRST_WORDS)
        && !text.contains(LAST_TABLE)
        && (text.len().is_multiple_of(SECTOR_BYTES) || last_line.starts_with('#'))
}

/// Those of Transmission, libtorrent and Pkarr. Source: the defaults of `n0-mainline`.
fn lookup_nodes() -> Vec<String> {
    let nodes = [
        "dht.transmissionbt.com:6881",
        "dht.libtorrent.org:25401",
        "relay.pkarr.org:6881",
    ];
    nodes.map(String::from).into()
}

/// Checks a network's name.
pub(super) fn check_network(name: &str) -> Result<(), ConfigError> {
    check_network_name(name).map_err(|_| ConfigError::Network(excerpt(name, 64)))
}

/// Replaces the bootstrap list in `text`. Everything else stays as it was, including comments.
pub(super) fn with_bootstrap(text: &str, addresses: &[String]) -> Result<String, ConfigError> {
    let mut document: DocumentMut = text.parse()?;
    let list = document
        .entry("bootstrap")
        .or_insert_with(|| Item::Value(Value::Array(toml_edit::Array::new())));
    let list = list
        .as_array_mut()
        .ok_or(ConfigError::Range("bootstrap: this is not a list"))?;
    list.retain(|known| {
        known
            .as_str()
            .is_some_and(|known| addresses.iter().any(|address| address == known))
    });
    for address in addresses {
        if !list.iter().any(|known| known.as_str() == Some(address)) {
            list.push(address.as_str());
        }
    }
    let text = document.to_string();
    Config::parse(&text)?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_template_is_a_valid_configuration_with_the_defaults() {
        let config = Config::parse(&Config::template("lab-2", 24_001)).expect("valid");
        assert_eq!((config.network.as_str(), config.mdns), ("lab-2", true));
        assert_eq!(config.listen[0], "/ip4/0.0.0.0/tcp/24001");
        assert_eq!(
            (config.provide, config.storage),
            (Provide::default(), Storage::default())
        );
        assert_eq!(config.sandbox, Sandbox::default());
    }

    #[test]
    fn every_default_shown_in_the_template_may_be_uncommented() {
        let setting =
            |line: &'static str| line.strip_prefix("# ").filter(|rest| rest.contains(" = "));
        let uncommented: Vec<_> = TEMPLATE
            .lines()
            .map(|line| setting(line).unwrap_or(line))
            .collect();
        let text = uncommented
            .join(
                "
",
            )
            .replace("{services}", "")
            .replace("{network}", "main")
            .replace("{port}", "1");
        let config = Config::parse(&text).expect("valid");
        assert!(config.mdns && config.provide.enabled);
        assert_eq!(config.provide.cores, Some(2));
        assert_eq!(config.provide.price, Price(DEFAULT_PRICE));
        assert_eq!(config.provide.floor_per_gib, PerGib(0));
        assert_eq!(config.storage.quota, DEFAULT_QUOTA);
        let kept = (config.storage.keep_results, config.storage.keep_fetched);
        assert_eq!(kept, (Span(30 * DAY), Span(DAY)));
        let strangers = (config.storage.strangers, config.storage.strangers_per_day);
        assert_eq!(strangers, (DEFAULT_STRANGERS, DEFAULT_STRANGERS_PER_DAY));
        assert_eq!(config.sandbox, Sandbox::default());
    }

    #[test]
    fn a_weaker_sandbox_has_to_be_configured_explicitly() {
        let text = Config::template("main", 1)
            .replace("# executor = \"sealed\"", "executor = \"in-process\"")
            .replace("# backend = \"compiled\"", "backend = \"interpreted\"");
        let sandbox = Config::parse(&text).expect("valid").sandbox;
        let asked = Sandbox {
            executor: SandboxExecutor::InProcess,
            backend: SandboxBackend::Interpreted,
        };
        assert_eq!(sandbox, asked);
    }

    #[test]
    fn mistakes_are_reported_with_their_line() {
        let base = Config::template("main", 1);
        let cases = [
            (base.replace("[storage]", "[store]"), "unknown field"),
            (base.replace("bootstrap = []", "bootstrap = ["), "line "),
            (
                "network = 'main'\n\nbootstrap = [7]".into(),
                "line 3: invalid type",
            ),
            (
                base.replace("bootstrap = []", "bootstrap = [\"example.org\"]"),
                "bootstrap: `example.org` is not",
            ),
            (
                base.replace("\"main\"", "\"Main/Net\""),
                "not a network's name",
            ),
            (base.replace("# cores = 2", "cores = 0"), "provide.cores"),
            (
                base.replace("# memory = \"2 GiB\"", "memory = \"lots\""),
                "not a size",
            ),
            (
                base.replace("# quota = \"10 GiB\"", "quota = 5"),
                "storage.quota",
            ),
            (
                base.replace("# executor = \"sealed\"", "executor = \"none\""),
                "unknown variant `none`",
            ),
            (
                base.replace("# unpaid = \"idle\"", "unpaid = \"always\""),
                "unknown variant `always`",
            ),
            (
                base.replace("# max_task_time = \"10m\"", "max_task_time = \"10\""),
                "a whole number with its unit",
            ),
            ("\u{0}".into(), "line 1"),
        ];
        for (text, expected) in cases {
            let error = Config::parse(&text).expect_err(expected).to_string();
            assert!(error.contains(expected), "{expected}: {error}");
            assert!(!error.contains('\n'), "{expected}: {error}");
        }
    }

    #[test]
    fn a_file_whose_end_is_cut_off_does_not_fall_back_on_the_defaults() {
        let whole = Config::template("main", 1);
        let end = whole.find(LAST_TABLE).expect("the last table");
        assert!(!whole[end..].contains("\n["));
        let in_a_comment = whole[..end].rfind("\n#").expect("a comment") + 2;
        for len in (0..end).step_by(SECTOR_BYTES).chain([in_a_comment]) {
            let cut = String::from_utf8_lossy(&whole.as_bytes()[..len]);
            assert!(Config::parse(&cut).is_err(), "{len}");
        }
        let shortened = &whole[..whole.find("\n[deny]").expect("a table")];
        assert!(Config::parse(shortened).is_ok());
    }

    #[test]
    fn a_listed_runtime_stands_for_its_versions_in_all_releases() {
        let runtime = &pocketmesh_api::builtin::Runtime::all()[1];
        let present = pocketmesh_api::Builtin::Python(runtime).id();
        let me = PeerId([1; 32]);
        let mut config = Config::parse(&Config::template("main", 1)).expect("valid");
        config.allow.programs = [versions_of(present)[0]].into();
        assert!(config.admission(me).admits(&me, &present));
        config.deny = std::mem::take(&mut config.allow);
        assert!(!config.admission(me).admits(&me, &present));
    }

    #[test]
    fn editing_the_bootstrap_list_keeps_comments() {
        let text = Config::template("main", 1);
        let two = [
            "/ip4/10.0.0.1/tcp/1".to_owned(),
            "/ip4/10.0.0.2/tcp/1".to_owned(),
        ];
        let edited = with_bootstrap(&text, &two).expect("edited");
        assert_eq!(Config::parse(&edited).expect("valid").bootstrap, two);
        assert_eq!(with_bootstrap(&edited, &[]).expect("edited"), text);
    }

    #[test]
    fn an_edited_list_keeps_the_comments_inside_it() {
        let list = "[\n  # the office\n  \"/ip4/10.0.0.1/tcp/1\",\n  \"/ip4/10.0.0.2/tcp/1\",\n]";
        let text =
            Config::template("main", 1).replace("bootstrap = []", &format!("bootstrap = {list}"));
        let edited = with_bootstrap(&text, &["/ip4/10.0.0.1/tcp/1".to_owned()]).expect("edited");
        assert!(edited.contains("# the office"), "{edited}");
    }
}
