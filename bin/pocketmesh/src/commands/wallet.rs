//! `wallet`: who owes whom. All amounts are credit between peers.

use crate::cli::Wallet;
use pocketmesh_api::{ClientError, ServiceTurnover, Wallet as Accounts, wallet::GET_WALLET};
#[cfg(feature = "chain")]
use pocketmesh_chain_service::wallet_commands;
use pocketmesh_cli::{
    context::{Context, on_disk},
    format::{
        quantity,
        spending::REDEEMABLE,
        table::{self, Table},
        terminal::one_line,
    },
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
};
use pocketmesh_io::spawn_blocking;
use pocketmesh_node::credit::{self, audit, history};
use pocketmesh_node::wallet;
use std::collections::VecDeque;

/// Printed below every table of amounts.
const ABOUT_CREDIT: &str = "amounts are in nano-credits: credit between peers";

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Wallet) -> Outcome {
    match command {
        Wallet::Balance => balance(context).await,
        #[cfg(feature = "chain")]
        Wallet::OnChain(command) => {
            on_disk(context, move |context| {
                wallet_commands::dispatch(context, command)
            })
            .await
        }
        #[cfg(feature = "chain")]
        Wallet::History { last, chain: true } => {
            on_disk(context, move |context| {
                wallet_commands::history(context, last)
            })
            .await
        }
        Wallet::History { last, .. } => {
            on_disk(context, move |context| show_history(context, last)).await
        }
        Wallet::Export => on_disk(context, export).await,
    }
}

async fn balance(context: &Context) -> Outcome {
    let accounts = match context.client().call(GET_WALLET, ()).await {
        Err(ClientError::NoDaemon(_)) => {
            let home = context.home()?;
            let audited = spawn_blocking(move || audit::audit(&home))
                .await
                .map_err(Error::failed)?;
            let report = audited.map_err(Error::failed)?;
            context.note("no daemon is running: these balances are computed from its journal");
            wallet::from_standings(report.peer, &report.standings)
        }
        answer => answer?,
    };
    if context.json {
        output::json(&accounts)?;
    } else {
        output::page(balance_text(&accounts))?;
    }
    Ok(Exit::Complete)
}

/// The wallet as text: a row for each peer with an account, and a total.
pub fn balance_text(accounts: &Accounts) -> String {
    let mut text = String::new();
    if accounts.accounts.is_empty() {
        text += "no debts, in either direction\n";
    } else {
        let mut table = Table::new(&[
            "with",
            ">owed to us",
            ">owed by us",
            ">done by us",
            ">done by them",
            ">balance",
            ">under way",
        ]);
        for account in &accounts.accounts {
            let under_way = quantity::signed(account.reserved_by_us, account.reserved_for_it);
            table.row([
                table::peer(&account.peer),
                quantity::nano(account.owes_us),
                quantity::nano(account.owed_by_us),
                quantity::nano(account.done_by_us),
                quantity::nano(account.done_for_us),
                quantity::signed(account.owes_us, account.owed_by_us),
                under_way,
            ]);
        }
        let to_us = accounts.owed_to_us;
        let by_us = accounts.owed_by_us;
        let sum = quantity::signed(to_us, by_us);
        let cells = [
            "total".into(),
            quantity::nano(to_us),
            quantity::nano(by_us),
            String::new(),
            String::new(),
            sum,
        ];
        table.row(cells);
        text += &format!("{table}{ABOUT_CREDIT}, {REDEEMABLE}\n");
    }
    text += &services_text(&accounts.services);
    if let Some(reason) = &accounts.stopped {
        text += &format!("PAYMENTS ARE STOPPED: {}\n", one_line(reason));
    }
    for remark in &accounts.remarks {
        text += &format!(
            "{} ago: {}\n",
            quantity::span(wait::since(remark.time)),
            one_line(&remark.text)
        );
    }
    text
}

/// A row for each service that was paid since the daemon started.
fn services_text(services: &[ServiceTurnover]) -> String {
    let is_used = |row: &&ServiceTurnover| row.sold > 0 || row.bought > 0;
    if !services.iter().any(|row| is_used(&row)) {
        return String::new();
    }
    let mut table = Table::new(&["service", ">sold", ">earned", ">bought", ">spent"]);
    for row in services.iter().filter(is_used) {
        table.row([
            row.service.to_string(),
            row.unit.show(row.sold),
            quantity::nano(row.earned),
            row.unit.show(row.bought),
            quantity::nano(row.spent),
        ]);
    }
    format!("\nsince the daemon started:\n{table}")
}

/// The job of a row, or its service and how much of that.
fn subject(row: &history::Row) -> String {
    match (row.job, row.service.zip(row.units)) {
        (Some(job), _) => job.to_string()[..12].to_owned(),
        (_, Some((service, units))) => format!("{service}, {}", service.unit().show(units)),
        _ => String::new(),
    }
}

fn show_history(context: &Context, last: usize) -> Outcome {
    let mut rows = VecDeque::new();
    let mut omitted = 0_u64;
    let keep = |row| {
        if rows.len() == last.max(1) {
            rows.pop_front();
            omitted += 1;
        }
        rows.push_back(row);
    };
    let first_record = history::visit(&context.home()?, keep).map_err(Error::failed)?;
    credit::retention_notice(first_record)
        .into_iter()
        .for_each(|text| context.note(text));
    if context.json {
        output::json(&rows)?;
        return Ok(Exit::Complete);
    }
    if rows.is_empty() {
        context.note("nothing was paid or received yet");
        return Ok(Exit::Complete);
    }
    if omitted > 0 {
        let rows = quantity::count(omitted, "older row");
        context.note(format!(
            "{rows} left out: use --last N for more, or `wallet export` for all"
        ));
    }
    let mut table = Table::new(&[
        "time (UTC)",
        "what",
        "with",
        "job",
        ">tasks",
        ">amount",
        ">balance after",
    ]);
    for row in &rows {
        table.row([
            quantity::utc(row.at),
            name(row.what).into(),
            table::peer(&row.peer),
            subject(row),
            row.tasks.map(|tasks| tasks.to_string()).unwrap_or_default(),
            quantity::nano(row.amount),
            quantity::signed(row.owes_us, row.owed_by_us),
        ]);
    }
    output::page(format!("{table}{ABOUT_CREDIT}, {REDEEMABLE}"))?;
    Ok(Exit::Complete)
}

fn name(what: history::RowKind) -> &'static str {
    match what {
        history::RowKind::Paid => "paid",
        history::RowKind::Received => "received",
        history::RowKind::Acknowledged => "acknowledged",
        history::RowKind::WrittenOff => "written off",
        history::RowKind::Settled => "settled",
        history::RowKind::Forfeited => "forfeited",
        history::RowKind::CaughtUp => "caught up",
        history::RowKind::GiftGiven => "gift given",
        history::RowKind::GiftReceived => "gift received",
    }
}

/// The columns of the CSV. Amounts are in nano-credits with all nine decimals. `sum_after` is what
/// the peer owes us minus what we owe it.
const COLUMNS: &str = "record,time_utc,what,peer,job,receipt,lane,tasks,fuel,price,bytes,per_gib,\
                       amount,sum_after,service,units";

fn export(context: &Context) -> Outcome {
    let home = context.home()?;
    let mut rows = Vec::new();
    let mut shown = Ok(());
    let json = context.json;
    if !json {
        output::text(COLUMNS)?;
    }
    let read = history::visit(&home, |row| {
        if json {
            rows.push(row);
        } else if shown.is_ok() {
            shown = output::text(csv_line(&row));
        }
    });
    let first_record = read.map_err(Error::failed)?;
    shown?;
    if json {
        output::json(&rows)?;
    }
    credit::retention_notice(first_record)
        .into_iter()
        .for_each(|text| context.note(text));
    Ok(Exit::Complete)
}

/// The fields need no quoting: all are ids, numbers and fixed words, without commas or quotes.
fn csv_line(row: &history::Row) -> String {
    let fields = [
        row.record.to_string(),
        quantity::utc(row.at),
        name(row.what).into(),
        row.peer.to_string(),
        row.job.map(|job| job.to_string()).unwrap_or_default(),
        row.receipt
            .map(|receipt| receipt.to_string())
            .unwrap_or_default(),
        row.lane.map(|lane| lane.0.to_string()).unwrap_or_default(),
        row.tasks.map(|tasks| tasks.to_string()).unwrap_or_default(),
        row.fuel.map(|fuel| fuel.0.to_string()).unwrap_or_default(),
        row.price
            .map(|price| price.0.to_string())
            .unwrap_or_default(),
        row.bytes.map(|bytes| bytes.to_string()).unwrap_or_default(),
        row.per_gib
            .map(|per_gib| per_gib.0.to_string())
            .unwrap_or_default(),
        quantity::nano_exact(row.amount),
        quantity::signed_exact(row.owes_us, row.owed_by_us),
        row.service
            .map(|service| service.to_string())
            .unwrap_or_default(),
        row.units.map(|units| units.to_string()).unwrap_or_default(),
    ];
    fields.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_api::Account;
    use pocketmesh_types::{Credits, PeerId, UnixTime};

    #[test]
    fn an_exported_row_has_a_field_for_each_column() {
        let at = UnixTime(1_764_034_977_000);
        let what = history::RowKind::WrittenOff;
        let amount = Credits(1_500_000_001);
        let row = history::Row::new(7, at, what, PeerId([1; 32]), amount, Credits(0), Credits(1));
        let line = csv_line(&row);
        assert_eq!(line.split(',').count(), COLUMNS.split(',').count());
        assert!(
            line.starts_with("7,2025-11-25 01:42:57,written off,12D3KooW"),
            "{line}"
        );
        assert!(line.ends_with(",1.500000001,-0.000000001,,"), "{line}");
    }

    #[test]
    fn the_balance_shows_debts_and_says_whether_credit_is_redeemable() {
        let none = Credits(0);
        let account = |number, owes_us, owed_by_us| Account {
            peer: PeerId([number; 32]),
            owes_us: Credits(owes_us),
            owed_by_us: Credits(owed_by_us),
            done_for_us: none,
            done_by_us: none,
            settled: none,
            reserved_by_us: none,
            reserved_for_it: none,
        };
        let wallet = Accounts {
            peer: PeerId([9; 32]),
            accounts: vec![account(1, 5_000_000_000, 0), account(2, 0, 2_000_000_000)],
            owed_to_us: Credits(5_000_000_000),
            owed_by_us: Credits(2_000_000_000),
            stopped: Some("the disk is gone".into()),
            services: Vec::new(),
            relayed: Default::default(),
            remarks: Vec::new(),
        };
        let text = balance_text(&wallet);
        for part in [
            "total",
            "5.000",
            "-2.000",
            "+3.000",
            REDEEMABLE,
            "PAYMENTS ARE STOPPED: the disk is gone",
        ] {
            assert!(text.contains(part), "{part}:\n{text}");
        }
    }
}
