//! How a peer handles payments, and what it does for others without payment by default.

use super::State;
use alloc::string::String;
use pocketmesh_ledger::{
    driver::Embedded,
    priority::{Allowances, Rates, Unpaid},
};
use pocketmesh_types::{Credits, Instant, PeerId, Signed};

/// The work that one owner gets without paying, and the debt that a peer may have for each
/// service: an hour of one core (some 3,600 gigafuel) at 1,000 nano-credits a
/// gigafuel. Guess.
const OWNER_ALLOWANCE: Credits = Credits(3_600 * 1_000_000_000 * 1_000);
/// The time in which an empty allowance refills: a day. Guess.
const ALLOWANCE_SECONDS: u128 = 86_400;
/// The number of full allowances that a device grants at once to all owners together. Guess.
const OWNERS_AT_ONCE: u128 = 8;

/// How a peer handles payments, set once at its start.
#[derive(Debug, Clone, Copy)]
pub struct SettlementConfig {
    /// How peers without credit are served: `provide.unpaid`.
    pub unpaid: Unpaid,
    /// The size of the allowances, where `unpaid` grants them.
    pub rates: Rates,
    /// What backs the vouchers.
    pub driver: Embedded,
    /// Opens and verifies a signed statement: `pocketmesh_wire::statement::open`, or a faster
    /// substitute in simulations.
    pub open: fn(&[u8]) -> Result<Signed, String>,
}

impl SettlementConfig {
    /// The default: strangers are served, and every peer may owe us a little for each service.
    pub fn new(open: fn(&[u8]) -> Result<Signed, String>) -> Self {
        let rates = Rates {
            owner_max: OWNER_ALLOWANCE,
            owner_per_second: Credits(OWNER_ALLOWANCE.0 / ALLOWANCE_SECONDS),
            total_max: Credits(OWNER_ALLOWANCE.0 * OWNERS_AT_ONCE),
            total_per_second: Credits(OWNER_ALLOWANCE.0 * OWNERS_AT_ONCE / ALLOWANCE_SECONDS),
        };
        let driver = Embedded {
            base: OWNER_ALLOWANCE,
            per_mille: 1_000,
            max: Credits(1_000 * OWNER_ALLOWANCE.0),
        };
        Self {
            unpaid: Unpaid::default(),
            rates,
            driver,
            open,
        }
    }

    pub(crate) fn accounts_of(self, me: PeerId) -> State {
        State::new(
            me,
            self.driver,
            self.unpaid,
            Allowances::new(self.rates, Instant::default()),
        )
    }
}
