//! One cell of the grid: a mechanism, an attacker, the attacker's share of seats, and the target.
//!
//! The `Debug` form of a cell seeds its random numbers. Renaming anything in it changes the
//! results.

use pocketmesh_protocol::compute::verification::sizing::{self, AuditedBy, Ppb, Ppm, Target};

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
    /// The results per window, or per block of a baseline.
    pub fn n(&self) -> u32 {
        match self.mechanism {
            Mechanism::Audits(audits) => audits.n,
            _ => 100,
        }
    }

    /// The target, if the mechanism has one.
    pub fn target(&self) -> Option<Target> {
        match self.mechanism {
            Mechanism::Audits(Audits { error, .. }) => Some(Target {
                error,
                saboteurs: self.saboteurs,
            }),
            _ => None,
        }
    }

    /// The audits per window; `None` without audits, or if they cannot reach the target.
    pub fn audits(&self) -> Option<u32> {
        match self.mechanism {
            Mechanism::Audits(Audits { n, by, .. }) => sizing::audits(n, self.target()?, by),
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
    cells
}
