//! `receipts`: what was paid for jobs, the receipts of single results, and proofs of fraud.

mod files;
mod paid;
mod task;

use crate::cli::{Receipts, Replay};
pub use files::read;
use files::{sandbox, supplied};
use pocketmesh_cli::{
    context::Context,
    format::table::{self, Table},
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_home::Home;
use pocketmesh_io::spawn_blocking;
use pocketmesh_node::proofs::{self, Evidence, ProofStore, Verdict};
use serde_json::{Value, json};

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Receipts) -> Outcome {
    if let Receipts::Export {
        job,
        task: Some(number),
        output,
    } = &command
    {
        return task::export(context, job, *number, output).await;
    }
    let context = context.clone();
    let run = move || match command {
        Receipts::List => paid::list(&context),
        Receipts::Verify { file } => paid::verify(&context, &file),
        Receipts::Export { job, output, .. } => paid::export(&context, &job, &output),
        Receipts::Replay(args) => task::replay(&context, &args),
        Receipts::VerifyFraud(args) => verify_fraud(&context, &args),
        Receipts::ListFraud => list_fraud(&context),
    };
    spawn_blocking(run).await.map_err(Error::failed)?
}

fn verify_fraud(context: &Context, args: &Replay) -> Outcome {
    let account = read(&args.file)?;
    let verdict = proofs::verify(&account, supplied(args)?, sandbox(args));
    let (name, exit, text) = match &verdict {
        Verdict::Fraud {
            requester_agrees, ..
        } => {
            let also = if *requester_agrees {
                ""
            } else {
                "; the requester's own result is wrong too"
            };
            (
                "fraud",
                Exit::Complete,
                format!(
                    "fraud proven: {} claimed a wrong result{also}",
                    account.worker
                ),
            )
        }
        Verdict::Right => {
            let accuser = account.requester;
            (
                "right",
                Exit::Failed,
                format!(
                    "the claim is right: {accuser} accuses {} falsely",
                    account.worker
                ),
            )
        }
        Verdict::Undecided(why) => (
            "undecided",
            Exit::Partial,
            format!("this machine cannot decide it: {why}"),
        ),
    };
    if context.json {
        output::json(&as_json(&account, &verdict, name))?;
        return Ok(exit);
    }
    output::text(format!(
        "{text}\n\
         job        {} ({})\n\
         task       {}\n\
         worker     {}\n\
         claimed    {}\n\
         requester  {}\n\
         its result {}{}",
        account.job,
        pocketmesh_cli::format::terminal::one_line(&account.name),
        account.task,
        account.worker,
        account.claimed.digest(),
        account.requester,
        account.outcome.digest(),
        match &verdict {
            Verdict::Fraud { outcome, .. } => format!("\nrun here   {}", outcome.digest()),
            Verdict::Right => format!("\nrun here   {}", account.claimed.digest()),
            Verdict::Undecided(_) => String::new(),
        },
    ))?;
    Ok(exit)
}

fn as_json(account: &Evidence, verdict: &Verdict, name: &str) -> Value {
    let (here, requester_agrees, reason) = match verdict {
        Verdict::Fraud {
            outcome,
            requester_agrees,
        } => (Some(outcome.digest()), Some(*requester_agrees), None),
        Verdict::Right => (Some(account.claimed.digest()), Some(false), None),
        Verdict::Undecided(why) => (None, None, Some(why)),
    };
    json!({
        "verdict": name, "job": account.job, "name": account.name, "task": account.task,
        "worker": account.worker,
        "requester": account.requester, "claim": account.claim, "claimed": account.claimed.digest(),
        "requester_outcome": account.outcome.digest(), "outcome": here,
        "requester_agrees": requester_agrees, "reason": reason,
    })
}

fn list_fraud(context: &Context) -> Outcome {
    let folder = Home::proofs_of(&context.dir);
    let paths = ProofStore::new(folder.clone()).list();
    let paths = paths
        .map_err(|error| Error::failed(format!("cannot read {}: {error}", folder.display())))?;
    let proofs: Vec<_> = paths.iter().map(|path| (path, read(path))).collect();
    if context.json {
        let rows = proofs.iter().map(|(path, read)| match read {
            Ok(proof) => json!({
                "file": path, "job": proof.job, "task": proof.task, "worker": proof.worker,
                "requester": proof.requester, "left_out": proof.left_out,
            }),
            Err(error) => json!({ "file": path, "error": error.message() }),
        });
        output::json(&rows.collect::<Vec<_>>())?;
    } else if proofs.is_empty() {
        context.note(format!("no proofs of fraud in {}", folder.display()));
    } else {
        let mut table = Table::new(&["worker", "job", ">task", "file", ""]);
        for (path, read) in &proofs {
            let file = path.display().to_string();
            table.row(match read {
                Ok(proof) => [
                    table::peer(&proof.worker),
                    proof.job.to_string()[..12].to_owned(),
                    proof.task.to_string(),
                    file,
                    if proof.left_out.is_empty() {
                        String::new()
                    } else {
                        format!("without {}", proof.left_out.join(", "))
                    },
                ],
                Err(_) => [
                    "?".into(),
                    String::new(),
                    String::new(),
                    file,
                    "damaged".into(),
                ],
            });
        }
        output::page(format!(
            "{table}replay a proof with `pocketmesh receipts verify-fraud FILE`, on any machine"
        ))?;
    }
    Ok(Exit::Complete)
}
