//! The format of scenario files: who takes part, what they do, what goes wrong, and what must hold.
//!
//! A run depends on nothing but its scenario and its seed.

mod behaviour;
mod phase;

pub use behaviour::Behaviour;
pub use phase::{Faults, Phase};

use crate::{
    closed::Closed, relays::Relaying, sealing, services::Demand, support::Supporting,
    uplinks::Uplink,
};
use pocketmesh_ledger::{
    driver::Embedded,
    priority::{Rates, Unpaid},
};
use pocketmesh_protocol::settlement::SettlementConfig;
use pocketmesh_types::{Auditors, Credits, Policy, Target, limits};
use serde::Deserialize;
use std::num::NonZeroU64;

/// A scenario file.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// What the scenario shows, in one sentence.
    pub about: String,
    pub peers: Vec<PeerGroup>,
    /// The jobs that are submitted.
    #[serde(default)]
    pub jobs: Vec<JobGroup>,
    /// Who relays for whom.
    #[serde(default)]
    pub relaying: Vec<Relaying>,
    /// Who has a locker, a site or a study.
    #[serde(default)]
    pub services: Vec<Demand>,
    /// The latency of direct messages.
    #[serde(default)]
    pub links: Links,
    /// The connection graph.
    #[serde(default)]
    pub overlay: Mesh,
    /// What peers do for strangers without pay.
    #[serde(default)]
    pub provide: Provide,
    /// The peers that belong to one owner.
    pub fleet: Option<Fleet>,
    /// Set if only members may connect.
    pub closed: Option<Closed>,
    /// The phases, in order.
    pub phases: Vec<Phase>,
    /// After the last phase, faults end and all jobs must settle within this many seconds.
    #[serde(default = "Scenario::settle_default")]
    pub settle_s: u64,
    /// How many seconds apart the checkers inspect the peers, at least 1. Long scenarios raise it.
    #[serde(default)]
    pub sample_s: u64,
    /// Checkers that do not apply.
    #[serde(default)]
    pub without: Vec<Without>,
    /// The ranges in which figures must lie.
    #[serde(default)]
    pub expect: Vec<Expected>,
}

/// A fleet that exists from the start.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fleet {
    /// The groups whose peers are its members. The first peer of the first group is the owner's
    /// device.
    pub groups: Vec<String>,
    /// The groups whose owners allow the native tasks of the owner's device.
    #[serde(default)]
    pub allow_native: Vec<String>,
    /// One of these groups, if its peers are removed later.
    pub removes: Option<String>,
    /// When they are removed, in seconds.
    #[serde(default)]
    pub at_s: u64,
}

/// What peers do for requesters without credit.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Provide {
    pub unpaid: Unpaid,
    /// The work that one owner gets for free, in gigafuel at 100 nano-credits each. The simulator
    /// never refills it. With `idle`, it is the limit of debt.
    pub allowance_gigafuel: u32,
    /// The longest time limit that a worker accepts from strangers, in seconds.
    pub task_s_max: u64,
    /// How long begun tasks stay suspended during a pause, before their worker returns them.
    pub short_pause_s: u64,
}

impl Default for Provide {
    fn default() -> Self {
        Self {
            unpaid: Unpaid::default(),
            allowance_gigafuel: 0,
            task_s_max: 600,
            short_pause_s: 0,
        }
    }
}

impl Provide {
    fn allowance(&self) -> Credits {
        Credits(u128::from(self.allowance_gigafuel) * 100 * 1_000_000_000)
    }

    /// `None` unless the scenario sets it.
    fn debt_limit(&self) -> Option<Credits> {
        (self.unpaid == Unpaid::Idle && self.allowance_gigafuel > 0).then(|| self.allowance())
    }
}

impl Scenario {
    /// The settlement configuration of every peer.
    pub fn settlement(&self) -> SettlementConfig {
        let each = self.provide.allowance();
        let rates = Rates {
            owner_max: each,
            owner_per_second: Credits(0),
            total_max: Credits(each.0 * 100),
            total_per_second: Credits(0),
        };
        let settlement = SettlementConfig::new(sealing::open);
        let base = self.provide.debt_limit().unwrap_or(settlement.driver.base);
        SettlementConfig {
            unpaid: self.provide.unpaid,
            rates,
            driver: Embedded {
                base,
                ..settlement.driver
            },
            ..settlement
        }
    }
}

/// A checker that does not apply, and the reason.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Without {
    pub checker: String,
    pub because: String,
}

/// The range in which a figure must lie.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Expected {
    /// The name of the figure in the report.
    pub figure: String,
    pub min: Option<f64>,
    pub max: Option<f64>,
}

/// Peers that are alike.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PeerGroup {
    pub name: String,
    pub count: u32,
    #[serde(default)]
    pub behaviour: Behaviour,
    /// How many tasks each runs at once.
    #[serde(default = "PeerGroup::slots_default")]
    pub slots: u16,
    /// Speed, relative to a peer that needs `task_ms` for a task.
    #[serde(default = "PeerGroup::speed_default")]
    pub speed: f64,
    /// How many times its processor time a task takes by the clock, because the device is busy with
    /// other things.
    #[serde(default = "PeerGroup::load_default")]
    pub load: f64,
    /// The groups whose results they accept without checks.
    #[serde(default)]
    pub trusts: Vec<String>,
    /// The groups whose native tasks they run.
    #[serde(default)]
    pub lends_to: Vec<String>,
    /// How they leave and return.
    #[serde(default)]
    pub churn: Churn,
    /// How many of them share one public address prefix; 0 if their addresses are private.
    #[serde(default)]
    pub per_prefix: u32,
    /// The same for the owners of a closed mesh, which take the place of prefixes.
    #[serde(default)]
    pub per_owner: u32,
    /// The group whose prefixes they have too, or at which a lying relay says that they are.
    pub beside: Option<String>,
    /// Whether all their connections go through a relay, which is everybody's bootstrap peer.
    /// Messages then take twice as long.
    #[serde(default)]
    pub is_relayed: bool,
    /// Whether that relay is nobody's bootstrap peer instead.
    #[serde(default)]
    pub has_other_relay: bool,
    /// The line from each of them to the internet, if that is slow.
    pub uplink: Option<Uplink>,
    /// The price that they ask for a gigafuel, in nano-credits.
    #[serde(default = "PeerGroup::ask_default")]
    pub ask: u64,
    /// Whether they return under a new identity after a refutation.
    #[serde(default)]
    pub whitewash: bool,
    /// Whether they do so after each absence.
    #[serde(default)]
    pub renames: bool,
    /// How many seconds apart they do so by themselves, and abandon their jobs.
    pub new_key_every_s: Option<u64>,
    /// The project to which they give a share of their slots.
    pub supports: Option<Supporting>,
    /// The number of slots that their bids state, if that is not the true one.
    pub claims_slots: Option<u16>,
    /// The same for their speed.
    pub claims_speed: Option<f64>,
    /// How much later their bids arrive than other messages would.
    #[serde(default)]
    pub bid_delay_ms: u64,
    /// Whether their bids are never sent. They still answer inquiries.
    #[serde(default)]
    pub never_bids: bool,
    /// Whether members of a clique take a new identity, rather than confirm a lie that an honest
    /// worker checks too.
    #[serde(default)]
    pub leaves_when_drawn: bool,
    /// The most workers that the auctions of one of their jobs hire at a time.
    #[serde(default = "PeerGroup::hires_default")]
    pub hires_max: usize,
    /// The groups to whose peers they have promised huge sums, for no work.
    #[serde(default)]
    pub owes: Vec<String>,
    /// The factor by which they inflate their bills for services, if they do.
    pub bill_factor: Option<u64>,
}

/// How often peers leave and return. The lengths of sessions and absences are exponentially
/// distributed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Churn {
    #[default]
    Server,
    /// Median session: 12 hours.
    Desktop,
    /// Median session: 2 hours.
    Laptop,
    /// Median session: 10 minutes. 40 % leave silently.
    Phone,
    /// Online for 99 % of the time.
    Steady,
    /// Online for 60 % of the time. Median session: 45 minutes.
    Patchy,
}

/// How the peers of a group leave and return.
#[derive(Debug, Clone, Copy)]
pub struct ChurnProfile {
    /// The median length of a session, in seconds.
    pub session_s: f64,
    /// The median length of an absence, in seconds.
    pub absence_s: f64,
    /// The share of departures without notice.
    pub silent: f64,
}

impl Churn {
    /// The numbers behind the name; `None` for peers that always stay.
    pub fn profile(self) -> Option<ChurnProfile> {
        let (session_s, absence_s, silent) = match self {
            Self::Server => return None,
            Self::Desktop => (43_200.0, 14_400.0, 0.1),
            Self::Laptop => (7_200.0, 7_200.0, 0.2),
            Self::Phone => (600.0, 600.0, 0.4),
            Self::Steady => (5_940.0, 60.0, 0.2),
            Self::Patchy => (2_700.0, 1_800.0, 0.2),
        };
        Some(ChurnProfile {
            session_s,
            absence_s,
            silent,
        })
    }
}

/// Jobs that are alike.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JobGroup {
    pub by: String,
    /// How many jobs each peer of the group submits per hour, at random times during the phases.
    #[serde(default)]
    pub per_hour: f64,
    /// How many jobs the group submits in addition, one per second.
    #[serde(default)]
    pub count: u32,
    /// When the first of these `count` jobs is submitted, in seconds.
    #[serde(default = "JobGroup::at_default")]
    pub at_s: u64,
    /// How many seconds apart the group submits as many again, during the phases.
    pub every_s: Option<NonZeroU64>,
    pub tasks: u32,
    /// How long a task takes on a peer of speed 1.
    #[serde(default = "JobGroup::task_ms_default")]
    pub task_ms: u64,
    /// If tasks differ: the 99th percentile of their log-normal times. `task_ms` is the median.
    pub task_ms_p99: Option<u64>,
    /// The input of each task, in bytes. Above 4 KiB its worker fetches it as a blob.
    #[serde(default)]
    pub input_bytes: u64,
    /// What a worker fetches before its first task, in bytes. It stands for shared files too.
    #[serde(default = "JobGroup::program_default")]
    pub program_bytes: u64,
    /// The fuel limit of a task, as the time that it takes to burn on a peer of speed 1. Without
    /// it, the protocol's default applies.
    #[serde(default)]
    pub fuel_limit_ms: Option<u64>,
    /// The time limit of a task.
    #[serde(default = "JobGroup::wall_s_default")]
    pub wall_s: u64,
    /// The standard output of a task, in bytes. Above 4 KiB the requester fetches it as a blob.
    #[serde(default = "JobGroup::output_default")]
    pub output_bytes: u64,
    pub policy: CheckPolicy,
    /// How many of its tasks the requester runs itself at once. With 0 it leaves them to others.
    #[serde(default)]
    pub own_slots: u16,
    /// Whether its tasks are commands. Such a job has one replica.
    #[serde(default)]
    pub native: bool,
    /// The highest price for a gigafuel, in nano-credits.
    #[serde(default = "JobGroup::ceiling_default")]
    pub ceiling: u64,
    /// The price for a GiB moved, in nano-credits.
    #[serde(default)]
    pub per_gib: u64,
    /// The most that the job may cost, in nano-credits.
    #[serde(default)]
    pub budget: Option<u64>,
    /// How many outputs one run of the reduce program merges, in a tree of levels. 0 means all of
    /// them, in a single run at the requester. Without it, outputs are not merged.
    #[serde(default)]
    pub fan_in: Option<u32>,
    /// What the owner orders, and how many seconds after the submission.
    #[serde(default)]
    pub orders: Vec<(Order, u64)>,
}

/// A command about a job that runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    Pause,
    Resume,
    Stop,
    /// Stop without waiting for the tasks that run.
    Abandon,
}

/// How results are checked.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum CheckPolicy {
    /// This many workers run each task and must agree.
    Replicas(u8),
    Audited {
        /// The largest share of accepted results that may be wrong.
        error: f64,
        /// The share of seats that saboteurs are assumed to hold.
        saboteurs: f64,
        #[serde(default)]
        by: Auditors,
    },
}

impl CheckPolicy {
    /// How many seats must agree before a result is accepted.
    pub fn seats(self) -> usize {
        match self {
            Self::Replicas(seats) => usize::from(seats),
            Self::Audited { .. } => 1,
        }
    }

    /// The same as the protocol's type.
    pub fn policy(self) -> Policy {
        match self {
            Self::Replicas(seats) => Policy::Replicas(seats),
            Self::Audited {
                error,
                saboteurs,
                by,
            } => Policy::Audited(Target {
                error_ppb: (error * 1e9) as u32,
                saboteurs_ppm: (saboteurs * 1e6) as u32,
                by,
            }),
        }
    }
}

/// The one-way latency of direct messages.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Links {
    /// Median.
    pub ms_p50: f64,
    /// 99th percentile.
    pub ms_p99: f64,
    /// The bandwidth of one fetch.
    pub bytes_per_s: u64,
}

impl Default for Links {
    fn default() -> Self {
        // Guess: home connections on one continent.
        Self {
            ms_p50: 25.0,
            ms_p99: 150.0,
            bytes_per_s: 4 << 20,
        }
    }
}

/// The connection graph.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Mesh {
    /// The fewest connections of a peer.
    pub degree: u32,
    /// The index of a peer group whose members are connected to everybody.
    pub hub: Option<u32>,
}

impl Default for Mesh {
    fn default() -> Self {
        // Guess: the daemon dials up to 32 peers, but most peers are behind a NAT.
        Self {
            degree: 12,
            hub: None,
        }
    }
}

impl Scenario {
    /// Parses and checks a scenario.
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let scenario: Self = toml::from_str(text)?;
        let has_group = |name: &str| scenario.peers.iter().any(|group| group.name == name);
        for job_group in &scenario.jobs {
            anyhow::ensure!(
                has_group(&job_group.by),
                "there is no group of peers `{}`, but its jobs are defined: check `by`",
                job_group.by
            );
        }
        for group in scenario.fleet.iter().flat_map(|fleet| &fleet.groups) {
            anyhow::ensure!(
                has_group(group),
                "there is no group of peers `{group}`, but it is in the fleet: check `groups`"
            );
        }
        for group in scenario
            .relaying
            .iter()
            .flat_map(|plan| [&plan.relays, &plan.clients])
        {
            anyhow::ensure!(
                has_group(group),
                "there is no group of peers `{group}`: check [[relaying]]"
            );
        }
        for plan in scenario.peers.iter().flat_map(|group| &group.supports) {
            anyhow::ensure!(
                (scenario.peers.iter()).any(|it| it.name == plan.project && it.count == 1),
                "there is no group `{}` with one peer: check `supports`",
                plan.project
            );
        }
        for group in scenario.peers.iter().flat_map(|it| {
            it.trusts
                .iter()
                .chain(&it.lends_to)
                .chain(&it.owes)
                .chain(&it.beside)
        }) {
            anyhow::ensure!(
                has_group(group),
                "there is no group of peers `{group}`: check `trusts`, `lends_to`, `owes` and `beside`"
            );
        }
        for demand in &scenario.services {
            for group in demand.payees.iter().chain([&demand.clients]) {
                anyhow::ensure!(
                    has_group(group),
                    "there is no group of peers `{group}`: check [[services]]"
                );
            }
        }
        anyhow::ensure!(
            !scenario.phases.is_empty(),
            "the scenario has no phase: add one under [[phases]]"
        );
        Ok(scenario)
    }

    /// The number of peers in all groups.
    pub fn peer_count(&self) -> u32 {
        self.peers.iter().map(|group| group.count).sum()
    }

    fn settle_default() -> u64 {
        3_600
    }
}

impl PeerGroup {
    fn slots_default() -> u16 {
        2
    }

    fn speed_default() -> f64 {
        1.0
    }

    fn load_default() -> f64 {
        1.0
    }

    fn hires_default() -> usize {
        limits::LEASES_PER_JOB_MAX
    }

    fn ask_default() -> u64 {
        100
    }
}

impl JobGroup {
    fn at_default() -> u64 {
        5
    }

    fn task_ms_default() -> u64 {
        500
    }

    fn program_default() -> u64 {
        64 << 10
    }

    fn wall_s_default() -> u64 {
        30
    }

    fn output_default() -> u64 {
        16
    }

    fn ceiling_default() -> u64 {
        1_000
    }
}
