//! `receipts`: what was paid for jobs, the receipts of single results, and proofs of fraud.

mod paid;
mod task;

use crate::cli::{Receipts, Replay};
use pocketmesh_cli::{
    context::Context,
    format::table::{self, Table},
    outcome::{Error, Exit, Outcome},
    output,
    system::whole_file,
};
use pocketmesh_home::{Home, Sandbox, SandboxExecutor};
use pocketmesh_io::spawn_blocking;
use pocketmesh_node::proofs::{self, Evidence, PROOF_BYTES_MAX, ProofStore, Verdict};
use pocketmesh_text::Limit;
use pocketmesh_types::{JobId, limits::SHARED_FILE_BYTES_MAX};
use serde_json::{Value, json};
use std::fs::File;
use std::io::Write;
use std::path::Path;

const EVIDENCE: Limit = Limit {
    bytes: PROOF_BYTES_MAX as u64,
    of: "a proof or the receipt of a task",
    remedy: "name the file that a daemon wrote",
};
const SUPPLIED: Limit = Limit {
    bytes: SHARED_FILE_BYTES_MAX,
    of: "a file that a task reads",
    remedy: "name the files of the job after --with",
};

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

/// Reads a proof and checks that it is intact.
pub fn read(path: &Path) -> Result<Evidence, Error> {
    let bytes = whole_file::read("the proof", path, EVIDENCE)?;
    proofs::read(&bytes).map_err(|error| Error::usage(format!("{}: {error}", path.display())))
}

/// Reads the files of `--with`.
fn supplied(args: &Replay) -> Result<Vec<Vec<u8>>, Error> {
    args.with
        .iter()
        .map(|path| whole_file::read("the file", path, SUPPLIED))
        .collect()
}

fn sandbox(args: &Replay) -> Sandbox {
    let mut sandbox = Sandbox::default();
    if args.in_process {
        sandbox.executor = SandboxExecutor::InProcess;
    }
    sandbox
}

/// Writes a new file about a job, and names the command that checks it.
fn export(context: &Context, job: JobId, bytes: &[u8], path: &Path, command: &str) -> Outcome {
    File::create_new(path)
        .and_then(|mut file| file.write_all(bytes).and_then(|()| file.sync_all()))
        .map_err(|error| Error::failed(format!("cannot write {}: {error}", path.display())))?;
    if context.json {
        output::json(&json!({ "file": path, "job": job, "bytes": bytes.len() }))?;
    } else {
        context.note(format!(
            "wrote {}: check it with `pocketmesh receipts {command}`, on any machine",
            path.display()
        ));
    }
    Ok(Exit::Complete)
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
