//! Puts earnings into terms that mean something: time and bytes given, and what the credit buys.

use super::{
    reasons::NOTHING,
    support,
    why::{Observer, earning},
};
use crate::{
    clock::wall,
    credit::{
        earnings::{GIGAFUEL, Receipts},
        sum,
    },
    device::Device,
    home::Config,
    measures::Measuring,
};
use pocketmesh_api::{
    Finding,
    earnings::{Earned, Earnings, Engagement, Purchase, Quantity},
    reason,
};
use pocketmesh_network::Handle;
use pocketmesh_protocol::Peer;
use pocketmesh_types::{Credits, PerGib, Service, Unit, UnitPrice, UnixTime, rental::DAY};

const GIB: f64 = (1 << 30) as f64;

/// The parts of the daemon that know what it earns.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    pub peer: &'a Peer,
    pub config: &'a Config,
    pub measuring: &'a Measuring,
    pub observer: &'a Observer,
    pub device: &'a Device,
    pub network: &'a Handle,
}

/// `receipts` were read before the accounts are, so they are never more.
pub fn earnings(facts: Facts<'_>, mut receipts: Receipts, first_day: u64) -> Earnings {
    let settlement = facts.peer.settlement();
    let accounts = settlement.accounts();
    let peers = || accounts.books().peers();
    let total = sum(peers().map(|peer| accounts.standing(peer).received));
    let credit = sum(peers().map(|peer| accounts.standing(peer).owes_us));

    let computed = facts.measuring.computed();
    for (&day, _) in computed.range(first_day..) {
        receipts.days.entry((day, None)).or_default();
    }
    let rows = receipts.days.iter().map(|(&(day, service), row)| Earned {
        day: UnixTime(day.saturating_mul(DAY.as_millis() as u64)),
        service,
        gave: match computed.get(&day).filter(|_| service.is_none()) {
            Some(computed) => core_hours(computed.seconds),
            None => quantity(service, row.units),
        },
        earned: row.earned,
    });
    let mut days = Vec::from_iter(rows);
    days.sort_by_key(|row| std::cmp::Reverse(row.day));
    Earnings {
        earlier: total
            .checked_sub(sum(days.iter().map(|row| row.earned)))
            .unwrap_or_default(),
        days,
        total,
        credit,
        covered: sum(peers().map(|peer| settlement.covered(peer))),
        buys: buys(facts, &receipts, credit),
        gifts: support::gifts(accounts),
        advice: advice(facts),
    }
}

fn core_hours(seconds: f64) -> Quantity {
    Quantity {
        amount: seconds / 3600.0,
        unit: "core-hours".into(),
    }
}

fn quantity(service: Option<Service>, units: f64) -> Quantity {
    let (per, unit) = match service.map(Service::unit) {
        None => (GIGAFUEL as f64, "gigafuel"),
        Some(Unit::Bytes) => (GIB, "GiB carried"),
        Some(Unit::ByteHours) => (24.0 * GIB, "GiB-days kept"),
        Some(Unit::Milliseconds) => (3.6e6, "site-hours"),
        Some(Unit::Rounds) => (1.0, "rounds"),
        Some(Unit::Tokens) => (1.0, "tokens"),
    };
    Quantity {
        amount: units / per,
        unit: unit.into(),
    }
}

fn buys(facts: Facts<'_>, receipts: &Receipts, credit: Credits) -> Vec<Purchase> {
    let config = facts.config;
    let computed = facts.measuring.computed().values();
    let seconds_per_fuel = computed.clone().map(|it| it.seconds).sum::<f64>()
        / computed.map(|it| it.fuel).sum::<f64>();
    let asked = [
        (
            None,
            UnitPrice {
                nano: config.provide.price.0,
                per: GIGAFUEL,
            },
        ),
        (Some(Service::Storage), PerGib(config.keep.price).into()),
        (Some(Service::Exit), config.exit.price.into()),
    ];
    let purchase = |(service, asked)| {
        let last = receipts.prices.get(&service).filter(|it| it.nano > 0);
        let UnitPrice { nano, per } = *last.unwrap_or(&asked);
        let units = credit.0 as f64 / Credits::NANO.0 as f64 / nano as f64 * per as f64;
        let quantity = match service {
            None if seconds_per_fuel.is_normal() => core_hours(units * seconds_per_fuel),
            _ => quantity(service, units),
        };
        units.is_normal().then_some(Purchase {
            service,
            quantity,
            is_from_receipt: last.is_some(),
        })
    };
    asked.into_iter().filter_map(purchase).collect()
}

/// What stops all work, or else has cost the most offers. It never suggests an exit or an edge:
/// nobody should take those on for credit.
fn advice(facts: Facts<'_>) -> Finding {
    let config = facts.config;
    let causes = earning::causes(
        facts.peer,
        &facts.observer.auctions,
        &config.provide,
        facts.device,
        facts.network,
    );
    let has_more_cores = std::thread::available_parallelism()
        .is_ok_and(|all| all.get() > config.provide.cores() as usize);
    let remedy = causes.into_iter().map(|it| it.finding).find_map(|it| {
        if has_more_cores && it.is_any(&[reason::offer::BUSY, reason::offer::WON]) {
            Some(reason::earnings::MORE_CORES.finding())
        } else {
            Some(it).filter(|it| it.remedy != NOTHING)
        }
    });
    remedy.unwrap_or_else(|| reason::earnings::STAY_ONLINE.finding())
}

/// For whom this device computes just now.
pub fn engagements(facts: Facts<'_>) -> Vec<Engagement> {
    let leases = facts.peer.taken_leases().map(|(lease, taken)| Engagement {
        client: taken.terms().requester(),
        what: format!(
            "job {}, {}",
            taken.terms().job_id().short(),
            taken.terms().job().name
        ),
        since: facts
            .observer
            .taken
            .get(lease)
            .copied()
            .unwrap_or_else(wall),
    });
    leases.collect()
}
