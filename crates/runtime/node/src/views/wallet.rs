//! Describes balances, and the cost of jobs, for the control API.

use crate::credit::{sum, warnings::Warnings};
use pocketmesh_api::{Account, Estimate, ServiceTurnover, Spending, Wallet};
use pocketmesh_ledger::{Accounts, accounts::Standing};
use pocketmesh_protocol::{
    Peer,
    compute::{job::view::JobView, jobs::reduction::Reduction},
    settlement::Meters,
};
use pocketmesh_types::{Credits, PeerId, Price, Relayed, Service, Work};

/// Returns the balances with all peers, largest debts first, in either direction.
pub(crate) fn wallet(peer: &Peer, warnings: &Warnings) -> Wallet {
    let accounts = peer.settlement().accounts();
    let rows = rows(accounts);
    Wallet {
        peer: accounts.me(),
        owed_to_us: sum(rows.iter().map(|row| row.owes_us)),
        owed_by_us: sum(rows.iter().map(|row| row.owed_by_us)),
        accounts: rows,
        services: services(peer.settlement().meters()),
        relayed: peer.services().relay.total(),
        stopped: accounts.halted().map(str::to_owned),
        remarks: warnings.list(),
    }
}

/// The same from a journal alone, for a folder without a running daemon.
pub fn from_standings(me: PeerId, standings: &[(PeerId, Standing)]) -> Wallet {
    let mut rows: Vec<Account> = standings
        .iter()
        .map(|(peer, standing)| row(peer, standing))
        .collect();
    sort(&mut rows);
    Wallet {
        peer: me,
        owed_to_us: sum(rows.iter().map(|row| row.owes_us)),
        owed_by_us: sum(rows.iter().map(|row| row.owed_by_us)),
        accounts: rows,
        services: Vec::new(),
        relayed: Relayed::default(),
        stopped: None,
        remarks: Vec::new(),
    }
}

fn services(meters: &Meters) -> Vec<ServiceTurnover> {
    let row = |&service: &Service| {
        let turnover = meters.turnover(service);
        ServiceTurnover {
            service,
            unit: service.unit(),
            sold: turnover.sold,
            earned: turnover.earned,
            bought: turnover.bought,
            spent: turnover.spent,
        }
    };
    Service::ALL.iter().map(row).collect()
}

fn rows(accounts: &Accounts) -> Vec<Account> {
    let mut rows: Vec<Account> = accounts
        .books()
        .peers()
        .map(|peer| row(peer, &accounts.standing(peer)))
        .collect();
    sort(&mut rows);
    rows
}

fn sort(rows: &mut [Account]) {
    rows.sort_by_key(|row| (std::cmp::Reverse(row.owes_us.max(row.owed_by_us)), row.peer));
}

fn row(peer: &PeerId, standing: &Standing) -> Account {
    Account {
        peer: *peer,
        owes_us: standing.owes_us,
        owed_by_us: standing.owed_by_us,
        done_for_us: standing.given,
        done_by_us: standing.received,
        settled: standing.settled,
        reserved_by_us: standing.reserved_by_us,
        reserved_for_it: standing.reserved_for_it,
    }
}

/// The cost of a job so far, and its expected total.
pub fn spending(peer: &Peer, view: JobView<'_>, estimate: Option<Estimate>) -> Spending {
    Spending {
        max_price: view.spec().max_price,
        per_gib: view.spec().per_gib,
        budget: view.budget_limit(),
        owed: owed(peer, view),
        paid: peer.settlement().paid_for(&view.id()),
        levels: sum(levels_of(peer, view).map(|level| owed(peer, level))),
        may_follow: may_follow(peer, view),
        per_result: per_result(peer, view),
        expected: estimate.and_then(|estimate| expected(view, &estimate)),
    }
}

/// The cost of everything that strangers are expected to run for a job.
fn expected(view: JobView<'_>, estimate: &Estimate) -> Option<Credits> {
    let each = per_execution(view)?;
    let micros = u128::from(estimate.strangers_ms) * 1000;
    let executions = micros / u128::from(estimate.task_us.max(1));
    let work = Credits(each.0.saturating_mul(executions));
    Some(sum(expected_fees(view).chain([work])))
}

/// The fees for fetching and compiling the program. In a short job they exceed the work.
fn expected_fees(view: JobView<'_>) -> impl Iterator<Item = Credits> {
    // A lease that has ended without results costs nothing.
    let used = view
        .leases()
        .values()
        .filter(|it| it.service().accepted > 0);
    let starting = view.live().filter(|(_, it)| it.service().accepted == 0);
    used.filter_map(|it| it.price())
        .chain(starting.filter_map(|(_, it)| it.price()))
        .map(move |price| price.fee(view.spec().programs_len()))
}

/// What strangers get for an execution: the average of those that were accepted. Before there is
/// one, the price of the usual fuel and input. `None` if nobody is paid, or no fuel is known.
fn per_execution(view: JobView<'_>) -> Option<Credits> {
    let leases = view.leases().values();
    let paid: Vec<_> = leases.filter(|granted| granted.is_paid()).collect();
    let accepted: u64 = paid.iter().map(|granted| granted.service().accepted).sum();
    if accepted > 0 {
        let owed = sum(paid.iter().map(|granted| granted.service().owed));
        return Some(Credits(owed.0 / u128::from(accepted)));
    }
    let prices = paid
        .iter()
        .filter_map(|granted| granted.price())
        .map(|price| u128::from(price.0));
    let price = prices.sum::<u128>().checked_div(paid.len() as u128)?;
    let price = Price(u64::try_from(price).unwrap_or(u64::MAX));
    let work = Work {
        fuel: view.expected_fuel()?,
        bytes: view.input_bytes() / u64::from(view.spec().tasks.max(1)),
    };
    Some(view.spec().tariff(price).cost(work))
}

/// The accepted work, plus the fees of the leases: those that are paid while the job runs, and all
/// that will be paid once it has ended.
pub fn owed(peer: &Peer, view: JobView<'_>) -> Credits {
    let settlement = peer.settlement();
    let work = sum(view.workers().into_iter().map(|worker| worker.owed));
    let so_far = work.max(settlement.paid_for(&view.id()));
    if !view.is_over() {
        return so_far;
    }
    // The first receipt of a lease pays its fee, so a lease without results costs nothing.
    let leases = view.leases().iter();
    let unused = leases.filter(|(_, granted)| granted.service().accepted == 0);
    let saved = sum(unused.map(|(lease, _)| settlement.fee_due(lease)));
    let in_all = settlement.cost_of(&view.id()).checked_sub(saved);
    so_far.max(in_all.unwrap_or_default())
}

/// The levels of a job's reduction so far.
pub fn levels_of<'a>(
    peer: &'a Peer,
    view: JobView<'_>,
) -> impl Iterator<Item = JobView<'a>> + use<'a> {
    let jobs = peer.jobs();
    let levels = jobs
        .reduction(&view.id())
        .map(Reduction::levels)
        .unwrap_or_default();
    levels.iter().filter_map(move |level| jobs.get(level))
}

fn may_follow(peer: &Peer, view: JobView<'_>) -> Option<Credits> {
    let own = view.may_follow(peer.settlement())?;
    let levels = levels_of(peer, view).filter_map(|level| level.may_follow(peer.settlement()));
    (!peer.jobs().is_reducing(&view.id())).then(|| sum(levels.chain([own])))
}

fn per_result(peer: &Peer, view: JobView<'_>) -> Option<Credits> {
    let finals = u128::from(view.progress().done);
    (finals > 0).then(|| Credits(owed(peer, view).0 / finals))
}
