//! The precedence that work earns. specs/protocol/settlement.md §5.
//!
//! It is counted in fuel, because the payer chooses the price and could promise any sum. Both peers
//! derive it from the same receipts, so it needs no message.

use super::{Accounts, Standing};
use crate::record::{Debtor, Favours, Opened};
use pocketmesh_types::{Charge, Credits, Fuel, PeerId};

/// A unit of work earns precedence for this many. With less, it is used up before a job ends.
pub const LEVERAGE: u64 = 4;
/// Other services count as the fuel that their amount buys at the default price, in atto-credits.
const USUAL_PRICE: u128 = 100;

impl Favours {
    /// Those of a balance whose receipts are not known any more.
    pub(super) fn of_balance(standing: &Standing) -> Self {
        let earned = |debt| Fuel(in_fuel(debt).saturating_mul(LEVERAGE));
        Self {
            owed_by_us: earned(standing.owed_by_us),
            owes_us: earned(standing.owes_us),
        }
    }

    /// What `debtor` owes, and what it is owed.
    fn sides(&mut self, debtor: Debtor) -> (&mut u64, &mut u64) {
        match debtor {
            Debtor::Us => (&mut self.owed_by_us.0, &mut self.owes_us.0),
            Debtor::Them => (&mut self.owes_us.0, &mut self.owed_by_us.0),
        }
    }
}

fn in_fuel(amount: Credits) -> u64 {
    u64::try_from(amount.0 / USUAL_PRICE).unwrap_or(u64::MAX)
}

impl Accounts {
    /// The favours between us and `peer`.
    pub fn favours(&self, peer: &PeerId) -> Favours {
        self.favours.get(peer).copied().unwrap_or_default()
    }

    /// The peers at which we have precedence, and for how much fuel.
    pub fn favours_owed_to_us(&self) -> impl Iterator<Item = (PeerId, Fuel)> {
        let all = self.favours.iter().map(|(&peer, it)| (peer, it.owes_us));
        all.filter(|(_, fuel)| fuel.0 > 0)
    }

    /// `debtor` has paid for work, which uses up its own precedence and gives the payee some.
    pub(super) fn add_favours(&mut self, peer: PeerId, debtor: Debtor, payment: &Opened) {
        let (owed, held) = self.favours.entry(peer).or_default().sides(debtor);
        for (_, receipt) in &payment.receipts {
            let fuel = match &receipt.charge {
                Charge::Tasks(tasks) => tasks.fuel.0,
                Charge::Usage { usage, .. } => in_fuel(usage.total().unwrap_or_default()),
            };
            *owed = owed.saturating_add(fuel.saturating_mul(LEVERAGE));
            *held = held.saturating_sub(fuel);
        }
    }

    /// Since `before`, a debt has fallen without work: by tokens, or by a gift. That part of it earns
    /// no precedence.
    pub(super) fn shrink_favour(&mut self, peer: PeerId, debtor: Debtor, before: &Standing) {
        let debt = |standing: &Standing| match debtor {
            Debtor::Us => u128::from(in_fuel(standing.owed_by_us)),
            Debtor::Them => u128::from(in_fuel(standing.owes_us)),
        };
        let (before, after) = (debt(before), debt(&self.standing(&peer)));
        if let Some(favours) = self.favours.get_mut(&peer) {
            let (owed, _) = favours.sides(debtor);
            let left = (u128::from(*owed) * after.min(before)).checked_div(before);
            *owed = left.unwrap_or(0) as u64;
        }
    }
}
