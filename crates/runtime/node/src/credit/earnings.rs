//! Sums up the receipts that this device has got, by day and by service.

use super::{ReadError, open_unchecked, owner, scan};
use crate::credit::sum;
use pocketmesh_home::Home;
use pocketmesh_io::day_of;
use pocketmesh_ledger::Entry;
use pocketmesh_protocol::support::GIFT_PRICE;
use pocketmesh_types::{Charge, Credits, PeerId, Service, UnitPrice};
use std::collections::{BTreeMap, BTreeSet};

pub const GIGAFUEL: u64 = 1_000_000_000;

/// Computing is `None`, and its units are fuel.
#[derive(Default)]
pub struct Receipts {
    /// By the day since 1970.
    pub days: BTreeMap<(u64, Option<Service>), Sum>,
    /// Those of the last receipts, paid or received.
    pub prices: BTreeMap<Option<Service>, UnitPrice>,
    /// The peers that this device has paid, and for what.
    pub sellers: BTreeSet<(Option<Service>, PeerId)>,
}

#[derive(Default)]
pub struct Sum {
    pub units: f64,
    pub earned: Credits,
}

/// Those that the journal still has, from this day on. Blocks on the disk.
pub fn read(home: &Home, first_day: u64) -> Result<Receipts, ReadError> {
    let me = owner(home)?;
    let mut all = Receipts::default();
    scan(home, |record| {
        let day = day_of(record.at);
        // The daemon checked the signatures before it wrote the record.
        if day >= first_day
            && let Entry::Paid(payment) | Entry::Received(payment) | Entry::CaughtUp(payment) =
                record.record.open(&open_unchecked)?
        {
            for (_, receipt) in &payment.receipts {
                let (service, units, price) = match &receipt.charge {
                    Charge::Tasks(tasks) => (
                        None,
                        tasks.fuel.0,
                        UnitPrice {
                            nano: tasks.price.0,
                            per: GIGAFUEL,
                        },
                    ),
                    Charge::Usage { usage, .. } => {
                        (Some(usage.service), usage.count(), usage.price)
                    }
                };
                // Nobody sells at the price of a gift.
                if service.is_some() || price.nano > GIFT_PRICE.0 {
                    all.prices.insert(service, price);
                }
                if receipt.payee == me {
                    let row = all.days.entry((day, service)).or_default();
                    row.units += units as f64;
                    row.earned = sum(receipt.total().into_iter().chain([row.earned]));
                } else {
                    all.sellers.insert((service, receipt.payee));
                }
            }
        }
        Ok(())
    })?;
    Ok(all)
}
