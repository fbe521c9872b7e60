//! `receipts export --task` and `receipts replay`: one result, which anybody can compute again.

use super::files;
use crate::{cli::Replay, commands::exec::repeat};
use pocketmesh_cli::{
    context::Context,
    format::terminal,
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_node::proofs::task_receipt;
use pocketmesh_wire::task_receipt::TaskReceipt;
use serde_json::json;
use std::path::Path;

/// Writes the receipt of a final result.
pub async fn export(context: &Context, job: &str, number: u64, path: &Path) -> Outcome {
    let (task, outcome) = match repeat::download(context, job, number, None).await {
        Ok(found) => found,
        Err(error) => {
            let receipt = of_service(context, job, number).await.ok_or(error)?;
            return files::export(context, receipt.job_id(), &receipt.encode(), path, "replay");
        }
    };
    let outcome =
        outcome.ok_or_else(|| Error::failed(format!("task {number} has no final result")))?;
    let receipt = task_receipt::of(task, outcome).map_err(Error::failed)?;
    files::export(context, receipt.job_id(), &receipt.encode(), path, "replay")
}

async fn of_service(context: &Context, job: &str, number: u64) -> Option<TaskReceipt> {
    for service in &context.services {
        if let Some(file) = service.task_receipt(context, job, number).await {
            return TaskReceipt::decode(&file);
        }
    }
    None
}

/// Runs the task of a receipt, and compares the outcomes.
pub fn replay(context: &Context, args: &Replay) -> Outcome {
    let bytes =
        pocketmesh_cli::system::whole_file::read("the receipt", &args.file, files::EVIDENCE)?;
    let receipt = TaskReceipt::decode(&bytes).ok_or_else(|| {
        Error::usage(format!(
            "{} is not the receipt of a task: write one with `pocketmesh receipts export --task`",
            args.file.display()
        ))
    })?;
    let ran = task_receipt::replay(&receipt, files::supplied(args)?, files::sandbox(args));
    let stated = receipt.outcome;
    let (verdict, exit, reason) = match &ran {
        Ok(ran) if ran.outcome == stated => (
            "same",
            Exit::Complete,
            "every bit of the result is as stated".into(),
        ),
        Ok(ran) if ran.outcome.stdout == stated.stdout => (
            "different",
            Exit::Failed,
            "only the standard output is as stated".into(),
        ),
        Ok(_) => (
            "different",
            Exit::Failed,
            "the receipt states another output".into(),
        ),
        Err(error) => ("undecided", Exit::Partial, error.to_string()),
    };
    let stdout = ran
        .as_ref()
        .ok()
        .map(|ran| String::from_utf8_lossy(&ran.stdout));
    let job = &receipt.job;
    let files = receipt.text(job.files.id).filter(|_| !job.files.is_empty());
    // A true receipt may be about another program, model or prompt than its reader thinks.
    let facts = [
        ("job", json!(receipt.job_id())),
        ("task", json!(job.index_of(receipt.task))),
        ("program", json!(job.program)),
        ("args", json!(job.args_of(receipt.task))),
        ("env", json!(job.env)),
        ("files", json!(files)),
        // The input hides a file with this name.
        ("input_name", json!(job.input_name)),
        ("input_hash", json!(receipt.input)),
        ("input", json!(receipt.text(receipt.input))),
        ("output", json!(stdout)),
        // A limit may have cut the output short.
        ("exit", json!(stated.exit.to_string())),
        ("digest", json!(stated.digest())),
        ("signed_by", json!(receipt.signer())),
    ];
    if context.json {
        let head = [("verdict", json!(verdict)), ("reason", json!(reason))];
        output::json(&head.into_iter().chain(facts).collect::<serde_json::Value>())?;
        return Ok(exit);
    }
    let mut text = String::new();
    for (name, value) in facts.iter().filter(|(_, value)| !value.is_null()) {
        let value = value.as_str().map_or_else(|| value.to_string(), Into::into);
        for (number, line) in value.lines().enumerate() {
            let name = if number == 0 { name } else { "" };
            text += &format!("{name:11}{}\n", terminal::one_line(line));
        }
    }
    // The verdict comes last, because a long output would push it off the screen.
    output::text(format!("{text}{verdict}: {reason}"))?;
    Ok(exit)
}
