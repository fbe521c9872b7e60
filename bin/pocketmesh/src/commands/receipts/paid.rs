//! `receipts list`, `verify` and `export`: what was paid for jobs.

use super::files;
use pocketmesh_cli::{
    context::Context,
    format::{
        quantity,
        spending::REDEEMABLE,
        table::{self, Table},
    },
    outcome::{Error, Exit, Outcome},
    output,
    system::whole_file,
};
use pocketmesh_node::credit;
use pocketmesh_node::credit::history::{self, RowKind};
use pocketmesh_node::credit::receipts::{self, FILE_BYTES_MAX, PaymentSummary};
use pocketmesh_text::Limit;
use pocketmesh_types::{Credits, JobId, PeerId};
use pocketmesh_wire::task_receipt::TaskReceipt;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const RECEIPTS: Limit = Limit {
    bytes: FILE_BYTES_MAX as u64,
    of: "a file of receipts",
    remedy: "name the file that `receipts export` wrote",
};

/// Checks a file of receipts, and prints what it says.
pub fn verify(context: &Context, path: &Path) -> Outcome {
    let shown = path.display();
    let bytes = whole_file::read("the receipts", path, RECEIPTS)?;
    let checked = receipts::check(&bytes);
    if checked.is_err() && TaskReceipt::decode(&bytes).is_some() {
        return Err(Error::usage(format!(
            "{shown} is about one result, not about payments: check it with `{} receipts replay`",
            context.program
        )));
    }
    if context.json {
        let exit = if checked.is_ok() {
            Exit::Complete
        } else {
            Exit::Failed
        };
        output::json(&match checked {
            Ok(account) => as_json(&account),
            Err(refused) => json!({ "good": false, "reason": refused.to_string() }),
        })?;
        return Ok(exit);
    }
    output::page(text(
        &checked.map_err(|refused| Error::failed(format!("{shown}: {refused}")))?,
    ))?;
    Ok(Exit::Complete)
}

fn as_json(account: &PaymentSummary) -> serde_json::Value {
    let paid = account.paid.iter().map(|paid| {
        json!({
            "payee": paid.payee, "receipts": paid.receipts, "tasks": paid.tasks,
            "fuel": paid.fuel.to_string(),
            "bytes": paid.bytes.to_string(), "amount": paid.amount,
            "acknowledged": paid.acknowledged,
        })
    });
    json!({
        "good": true, "job": account.job, "client": account.client, "total": account.total,
        "vouchers": account.vouchers,
        "signatures": account.signatures, "paid": paid.collect::<Vec<_>>(),
    })
}

fn text(account: &PaymentSummary) -> String {
    let head = format!(
        "good: every signature, sum and root is correct\njob     {}\nclient  {}\n",
        account.job, account.client
    );
    if account.paid.is_empty() {
        return format!("{head}nothing was paid for this job");
    }
    let mut table = Table::new(&[
        "payee",
        ">receipts",
        ">tasks",
        ">gigafuel",
        ">MiB moved",
        ">promised, nano",
        ">acknowledged, nano",
    ]);
    for paid in &account.paid {
        table.row([
            table::peer(&paid.payee),
            paid.receipts.to_string(),
            paid.tasks.to_string(),
            quantity::gigafuel(paid.fuel),
            quantity::mebibytes(paid.bytes),
            quantity::nano(paid.amount),
            quantity::nano(paid.acknowledged),
        ]);
    }
    let vouchers = quantity::count(account.vouchers as u64, "voucher");
    let signatures = quantity::count(account.signatures as u64, "signature");
    let total = quantity::nano(account.total);
    format!(
        "{head}\n{table}{total} nano-credits in total; {vouchers}, {signatures}; credit between \
         peers, {REDEEMABLE}"
    )
}

/// Writes a job's receipts to a new file.
pub fn export(context: &Context, job: &str, path: &Path) -> Outcome {
    let job = job.parse().or_else(|_| find_job(context, job))?;
    let bytes = receipts::gather(&context.home()?, job).map_err(Error::failed)?;
    files::export(context, job, &bytes, path, "verify")
}

/// Finds the one job with payments whose id begins with `prefix`.
fn find_job(context: &Context, prefix: &str) -> Result<JobId, Error> {
    let mut jobs = BTreeSet::new();
    history::visit(&context.home()?, |row| jobs.extend(row.job)).map_err(Error::failed)?;
    jobs.retain(|job| job.to_string().starts_with(prefix));
    jobs.pop_first().filter(|_| jobs.is_empty()).ok_or_else(|| {
        Error::usage(format!(
            "`{prefix}` names no single job: copy an id from `pocketmesh receipts list`"
        ))
    })
}

/// The sum of the payments for one job between this peer and another, in one direction.
#[derive(Debug, Default)]
struct Sum {
    receipts: u64,
    tasks: u64,
    bytes: u128,
    amount: u128,
}

/// Prints what was paid for each job.
pub fn list(context: &Context) -> Outcome {
    let mut sums: BTreeMap<(JobId, bool, PeerId), Sum> = BTreeMap::new();
    let add = |row: history::Row| {
        let (Some(job), is_ours) = (
            row.job.filter(|_| row.receipt.is_some()),
            row.what == RowKind::Paid,
        ) else {
            return;
        };
        let sum = sums.entry((job, is_ours, row.peer)).or_default();
        sum.receipts += 1;
        sum.tasks += row.tasks.unwrap_or_default();
        sum.bytes += u128::from(row.bytes.unwrap_or_default());
        sum.amount = sum.amount.saturating_add(row.amount.0);
    };
    let begins = history::visit(&context.home()?, add).map_err(Error::failed)?;
    credit::retention_notice(begins)
        .into_iter()
        .for_each(|text| context.note(text));
    if context.json {
        let rows = sums.iter().map(|((job, is_ours, peer), sum)| {
            json!({
                "job": job, "what": if *is_ours { "paid" } else { "received" }, "peer": peer,
                "receipts": sum.receipts,
                "tasks": sum.tasks, "bytes": sum.bytes.to_string(), "amount": Credits(sum.amount),
            })
        });
        output::json(&rows.collect::<Vec<_>>())?;
    } else if sums.is_empty() {
        context.note("no receipts: nothing was paid or received yet");
    } else {
        let mut table = Table::new(&[
            "job",
            "",
            "peer",
            ">receipts",
            ">tasks",
            ">MiB moved",
            ">amount, nano",
        ]);
        for ((job, is_ours, peer), sum) in &sums {
            table.row([
                job.to_string()[..12].to_owned(),
                if *is_ours { "paid to" } else { "received from" }.into(),
                table::peer(peer),
                sum.receipts.to_string(),
                sum.tasks.to_string(),
                quantity::mebibytes(sum.bytes),
                quantity::nano(Credits(sum.amount)),
            ]);
        }
        output::text(table.to_string())?;
    }
    Ok(Exit::Complete)
}
