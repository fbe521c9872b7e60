//! Puts earnings into terms that mean something: time and bytes given, and what the credit buys.

use super::{
    reasons::NOTHING,
    support,
    why::{Observer, earning},
};
use crate::{
    credit::{
        earnings::{GIGAFUEL, Receipts},
        sum,
    },
    device::Device,
    grants::hours::Totals,
    measures::Measuring,
};
use pocketmesh_api::{
    Finding,
    earnings::{Earned, Earnings, Engagement, LentTime, Purchase, Quantity},
    reason,
};
use pocketmesh_home::Config;
use pocketmesh_host::Offering;
use pocketmesh_io::now;
use pocketmesh_network::Handle;
use pocketmesh_protocol::Peer;
use pocketmesh_types::{Credits, PeerId, Service, Unit, UnitPrice, UnixTime, rental::DAY};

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
    pub hours: &'a Totals,
}

/// `receipts` were read before the accounts are, so they are never more.
pub fn earnings(
    facts: Facts<'_>,
    offerings: &[Offering],
    mut receipts: Receipts,
    first_day: u64,
) -> Earnings {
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
        donated: Credits(credit.0 - usable(facts, |peer| sells_any(facts, &receipts, peer)).0),
        precedence: precedence(facts),
        buys: buys(facts, offerings, &receipts),
        gifts: support::gifts(accounts),
        lent: Vec::from_iter(facts.hours.lent.iter().map(|(&peer, time)| LentTime {
            peer,
            core_hours: time.as_secs_f64() / 3600.0,
        })),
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

/// Whether a peer is known to sell a service. Computing is `None`.
fn sells(facts: Facts<'_>, receipts: &Receipts, peer: PeerId, service: Option<Service>) -> bool {
    match service {
        None => facts.measuring.sellers.willing.contains(&peer),
        Some(_) => receipts.sellers.contains(&(service, peer)),
    }
}

fn sells_any(facts: Facts<'_>, receipts: &Receipts, peer: PeerId) -> bool {
    let mut services = Service::ALL.iter().copied().map(Some).chain([None]);
    services.any(|service| sells(facts, receipts, peer, service))
}

/// The credit that is covered, or that can be spent at a debtor for which `sells` holds. A debtor can
/// promise any sum, but lets us go first only for some times the work that it has had.
fn usable(facts: Facts<'_>, sells: impl Fn(PeerId) -> bool) -> Credits {
    let settlement = facts.peer.settlement();
    let accounts = settlement.accounts();
    let price = u128::from(facts.config.provide.price.0);
    sum(accounts.books().peers().map(|peer| {
        let favour = Credits(u128::from(accounts.favours(peer).owes_us.0) * price);
        let deliverable = if sells(*peer) { favour } else { Credits(0) };
        let debt = accounts.standing(peer).owes_us;
        debt.min(deliverable).max(settlement.covered(peer))
    }))
}

/// This much fuel, in hours of a core of this device if its speed is known.
fn computing(facts: Facts<'_>, fuel: f64) -> Quantity {
    let computed = facts.measuring.computed().values();
    let seconds_per_fuel = computed.clone().map(|it| it.seconds).sum::<f64>()
        / computed.map(|it| it.fuel).sum::<f64>();
    if seconds_per_fuel.is_normal() {
        core_hours(fuel * seconds_per_fuel)
    } else {
        quantity(None, fuel)
    }
}

fn precedence(facts: Facts<'_>) -> Option<Quantity> {
    let favours = facts.peer.settlement().accounts().favours_owed_to_us();
    let usable = favours.filter(|(peer, _)| facts.measuring.sellers.willing.contains(peer));
    let fuel: f64 = usable.map(|(_, fuel)| fuel.0 as f64).sum();
    fuel.is_normal().then(|| computing(facts, fuel))
}

fn buys(facts: Facts<'_>, offerings: &[Offering], receipts: &Receipts) -> Vec<Purchase> {
    let per_fuel = UnitPrice {
        nano: facts.config.provide.price.0,
        per: GIGAFUEL,
    };
    let of_services = offerings
        .iter()
        .filter_map(|offering| Some((Some(offering.service), offering.price?)));
    let asked = [(None, per_fuel)].into_iter().chain(of_services);
    let purchase = |(service, asked)| {
        let last = receipts.prices.get(&service).filter(|it| it.nano > 0);
        let UnitPrice { nano, per } = *last.unwrap_or(&asked);
        let credit = usable(facts, |peer| sells(facts, receipts, peer, service));
        let units = credit.0 as f64 / Credits::NANO.0 as f64 / nano as f64 * per as f64;
        let quantity = match service {
            None => computing(facts, units),
            Some(_) => quantity(service, units),
        };
        units.is_normal().then_some(Purchase {
            service,
            quantity,
            is_from_receipt: last.is_some(),
        })
    };
    asked.filter_map(purchase).collect()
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
        since: facts.observer.taken.get(lease).copied().unwrap_or_else(now),
    });
    leases.collect()
}
