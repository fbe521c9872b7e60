//! `ledger`: audits or prints the journal of a data folder.

use crate::cli::Ledger;
use pocketmesh_cli::{
    context::Context,
    format::quantity,
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_home::Home;
use pocketmesh_io::spawn_blocking;
use pocketmesh_node::credit;
use pocketmesh_node::credit::audit::{self, AuditError, Report};
use pocketmesh_node::wallet;
use serde_json::json;

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Ledger) -> Outcome {
    let context = context.clone();
    let run = move || match command {
        Ledger::Show => show(&context.home()?),
        Ledger::Audit { folder: None } => audit(&context, &context.home()?),
        Ledger::Audit {
            folder: Some(folder),
        } => audit(&context, &Home::open(folder)?),
    };
    spawn_blocking(run).await.map_err(Error::failed)?
}

fn show(home: &Home) -> Outcome {
    let mut shown = Ok(());
    let read = pocketmesh_node::read_journal(home, |record| {
        if shown.is_ok() {
            shown = output::json_line(&record);
        }
    });
    read.map_err(Error::failed).and(shown)?;
    Ok(Exit::Complete)
}

fn audit(context: &Context, home: &Home) -> Outcome {
    let report = audit::audit(home);
    if context.json {
        let good = report.is_ok();
        output::json(&match report {
            Ok(report) => as_json(&report),
            Err(error) => {
                json!({ "good": false, "record": bad_record(&error), "reason": error.to_string() })
            }
        })?;
        return Ok(if good { Exit::Complete } else { Exit::Failed });
    }
    output::page(text(&report.map_err(Error::failed)?))?;
    Ok(Exit::Complete)
}

/// The number of the record that failed the audit, if one did.
fn bad_record(error: &AuditError) -> Option<u64> {
    match error {
        AuditError::Bad(bad) => Some(bad.sequence),
        AuditError::Read(_) => None,
    }
}

fn as_json(report: &Report) -> serde_json::Value {
    json!({
        "good": true, "peer": report.peer, "begins": report.begins, "records": report.records,
        "credit_records": report.credit,
        "signatures": report.signatures, "chain": report.chain, "torn_bytes": report.torn_bytes,
        "wallet": wallet::from_standings(report.peer, &report.standings),
    })
}

fn text(report: &Report) -> String {
    let torn = match report.torn_bytes {
        0 => String::new(),
        bytes => format!(
            "\n{bytes} bytes at the end are an incomplete record: a crash interrupted it, or the \
             daemon is writing it now"
        ),
    };
    let first_record = credit::retention_notice(report.begins)
        .map(|text| format!("{text}\n"))
        .unwrap_or_default();
    format!(
        "good: {} in one hash chain, {} of them about credit, {} checked\n\
         after every record, debits equal credits, no seat is paid twice and no voucher decreases\n\
         last hash: {}{torn}\n\
         {first_record}\n\
         {}",
        quantity::count(report.records, "record"),
        quantity::grouped(report.credit),
        quantity::count(report.signatures, "signature"),
        report.chain,
        super::wallet::balance_text(&wallet::from_standings(report.peer, &report.standings)),
    )
}
