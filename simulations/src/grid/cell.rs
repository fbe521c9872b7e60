//! One cell of the grid: a mechanism, an attacker, the attacker's share of seats, and the target.
//!
//! The `Debug` form of a cell seeds its random numbers. Renaming anything in it changes the
//! results.

use super::{audits::WORKERS, pools::WORKERS as ROOM};
use pocketmesh_protocol::{
    compute::verification::{
        audit::{
            pools,
            sizing::{self, AuditedBy, Ppb, Ppm, Target},
        },
        groups::Census,
        plan::AuditPlan,
    },
    reputation::BatchCounts,
};
use pocketmesh_types::{Auditors, Policy, Prefix};

/// What saboteurs do. All saboteurs of a cell behave alike, know each other, and agree on their
/// lies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Attacker {
    /// Returns only wrong results, and contradicts honest workers as auditor.
    Always,
    /// Is honest until it is trusted, and then cheats at the rate that serves it best.
    Sleeper,
    /// Knows the mechanism and the seats of its members, and cheats at the rate that serves it
    /// best.
    Clique,
    /// Like the clique, but returns under a new identity whenever it is caught, so its share of the
    /// seats never falls.
    Whitewasher,
    /// Not a saboteur, but a broken machine. Its wrong results agree with nobody's, also as
    /// auditor.
    Faults,
}

impl Attacker {
    /// The attackers that cheat on purpose.
    pub const SABOTEURS: [Self; 4] = [Self::Always, Self::Sleeper, Self::Clique, Self::Whitewasher];

    /// The name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Always => "always wrong",
            Self::Sleeper => "sleeper",
            Self::Clique => "clique",
            Self::Whitewasher => "whitewasher",
            Self::Faults => "independent faults",
        }
    }
}

/// How results are checked.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Mechanism {
    /// Audits after delivery, in windows.
    Audits(Audits),
    /// The same in pools, as for workers that are all in one group.
    Pooled(Audits),
    /// The same if two equal groups audit each other, with the `k` audits that a requester plans.
    TwoGroups { audits: Audits, k: u32 },
    /// BOINC's adaptive replication: a host is trusted after ten valid results, and then checked
    /// once in N tasks.
    Boinc,
    /// The first two of three workers that agree.
    Vote,
    /// iExec's proof of contribution with this trust, which is 1 ÷ (1 − confidence).
    Poco(u32),
}

/// The target of audits, and who performs them.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Audits {
    /// Results per window.
    pub n: u32,
    /// The largest share of accepted results that may be wrong.
    pub error: Ppb,
    pub by: AuditedBy,
}

/// One cell of the grid.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Cell {
    pub mechanism: Mechanism,
    pub attacker: Attacker,
    /// The share of seats that saboteurs hold at the beginning.
    pub saboteurs: Ppm,
}

impl Cell {
    /// Whitewashers among workers in two equal groups: each of two owners has half of the devices.
    fn of_two_groups(n: u32, saboteurs: Ppm) -> Self {
        let error = TARGETS[0];
        let target = pocketmesh_types::Target {
            error_ppb: error.0,
            saboteurs_ppm: saboteurs.0,
            by: Auditors::Mesh,
        };
        let owners = ["ana", "ben"].map(|name| Some(Prefix::of_owner(name)));
        let census = Census::of(owners.into_iter().cycle().take(WORKERS as usize));
        let mut plan = AuditPlan::new(n * WORKERS, Policy::Audited(target), false);
        plan.regroup(BatchCounts::default(), census);
        let sample = plan.sample(BatchCounts::default(), census.workers, n, target);
        let by = if sample.is_own {
            AuditedBy::Requester
        } else {
            AuditedBy::Workers
        };
        Self {
            mechanism: Mechanism::TwoGroups {
                audits: Audits { n, error, by },
                k: sample.count,
            },
            attacker: Attacker::Whitewasher,
            saboteurs,
        }
    }

    /// How many times as common saboteurs are among auditors as among all workers. A group does not
    /// audit itself, and at worst all friends of a saboteur are in the other one.
    pub fn concentration(&self) -> f64 {
        match self.mechanism {
            Mechanism::TwoGroups { .. } => 2.0,
            _ => 1.0,
        }
    }

    /// The number of wrong results in a window with `k` audits that serves saboteurs best.
    pub fn cheat(&self, audits: &Audits, k: u32) -> u32 {
        let auditors = Ppm((f64::from(self.saboteurs.0) * self.concentration()) as u32);
        sizing::worst_cheat(audits.n, k, auditors, audits.by).0
    }

    /// The results per window, or per block of a baseline.
    pub fn n(&self) -> u32 {
        match self.mechanism {
            Mechanism::Audits(audits)
            | Mechanism::Pooled(audits)
            | Mechanism::TwoGroups { audits, .. } => audits.n,
            _ => 100,
        }
    }

    /// The target, if the mechanism has one.
    pub fn target(&self) -> Option<Target> {
        match self.mechanism {
            Mechanism::Audits(audits)
            | Mechanism::Pooled(audits)
            | Mechanism::TwoGroups { audits, .. } => Some(Target {
                error: audits.error,
                saboteurs: self.saboteurs,
            }),
            _ => None,
        }
    }

    /// The audits per window; `None` without audits, or if they cannot reach the target.
    pub fn audits(&self) -> Option<u32> {
        match self.mechanism {
            Mechanism::Audits(Audits { n, by, .. }) => sizing::audits(n, self.target()?, by),
            Mechanism::TwoGroups { k, .. } => Some(k),
            Mechanism::Pooled(Audits { n, error, .. }) => {
                Some(pools::audits(n * ROOM, error).div_ceil(ROOM))
            }
            _ => None,
        }
    }

    /// The name in tables.
    pub fn mechanism_name(&self) -> String {
        match self.mechanism {
            Mechanism::Audits(audits) => match audits.by {
                AuditedBy::Requester => "own audits".into(),
                AuditedBy::Workers => "late seats".into(),
            },
            Mechanism::Pooled(_) => "one group".into(),
            Mechanism::TwoGroups { .. } => "two groups".into(),
            Mechanism::Boinc => "BOINC adaptive".into(),
            Mechanism::Vote => "2 of 3".into(),
            Mechanism::Poco(trust) => format!("PoCo, trust {trust}"),
        }
    }
}

/// The shares of saboteurs that are simulated.
pub const SHARES: [Ppm; 5] = [
    Ppm(10_000),
    Ppm(50_000),
    Ppm(100_000),
    Ppm(200_000),
    Ppm(300_000),
];

/// The targets that are simulated.
pub const TARGETS: [Ppb; 2] = [Ppb(1_000_000), Ppb(100_000)];

/// All cells, for these shares of saboteurs.
pub fn all(shares: &[Ppm]) -> Vec<Cell> {
    let mut cells = Vec::new();
    let mut add = |mechanism, attacker| {
        cells.extend(shares.iter().map(|&saboteurs| Cell {
            mechanism,
            attacker,
            saboteurs,
        }))
    };
    for by in [AuditedBy::Workers, AuditedBy::Requester] {
        for n in [100, 1_000, 10_000] {
            let attackers: &[Attacker] = if n == 100 {
                &[Attacker::Faults]
            } else {
                &Attacker::SABOTEURS
            };
            for error in TARGETS {
                for &attacker in attackers {
                    add(Mechanism::Audits(Audits { n, error, by }), attacker);
                }
            }
        }
    }
    for mechanism in [
        Mechanism::Boinc,
        Mechanism::Vote,
        Mechanism::Poco(100),
        Mechanism::Poco(10_000),
    ] {
        for attacker in Attacker::SABOTEURS {
            add(mechanism, attacker);
        }
    }
    for n in [75, 1_000] {
        let audits = Audits {
            n,
            error: TARGETS[0],
            by: AuditedBy::Requester,
        };
        // A pool assumes nothing about the number of saboteurs.
        cells.extend(
            shares
                .iter()
                .chain(&[Ppm(1_000_000)])
                .map(|&saboteurs| Cell {
                    mechanism: Mechanism::Pooled(audits),
                    attacker: Attacker::Whitewasher,
                    saboteurs,
                }),
        );
    }
    for n in [200, 1_000] {
        cells.extend(shares.iter().map(|&share| Cell::of_two_groups(n, share)));
    }
    cells
}
