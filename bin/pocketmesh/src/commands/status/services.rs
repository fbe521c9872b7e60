//! The services in `status` and `doctor`. The daemon says what is wrong with them.

use crate::commands::{keep, storage};
use pocketmesh_api::{
    Status, backup::LIST_BACKUPS, keeping::GET_KEEPING, reason, sharing::LIST_SHARES,
};
use pocketmesh_cli::{
    context::Context,
    format::{quantity::count, terminal::one_line},
};

/// One line for each side of a service that is in use. Each begins with a newline.
pub async fn lines(context: &Context) -> String {
    let lines = [files(context).await, keeping(context).await];
    let mut lines: String = lines.into_iter().flatten().collect();
    for service in &context.services {
        lines += &service.status_lines(context).await;
    }
    lines + &models(context).await.unwrap_or_default()
}

// Each of these is `None` for a failure too, which `problems` names.

async fn files(context: &Context) -> Option<String> {
    let (safety, own) = storage::status::judged(context).await?;
    let mut lines = format!(
        "\nfiles      {}\n           {}",
        one_line(&safety.text),
        storage::status::line(&own)
    );
    let backups = context.client().call(LIST_BACKUPS, ()).await;
    for backup in backups.iter().flatten() {
        lines += &format!("\nbackup     {}", storage::schedule::line(backup));
    }
    Some(lines)
}

async fn keeping(context: &Context) -> Option<String> {
    let keeping = context.client().call(GET_KEEPING, ()).await.ok()?;
    (keeping.space > 0 || keeping.used > 0)
        .then(|| format!("\nkeeping    {}", keep::line(&keeping)))
}

async fn models(context: &Context) -> Option<String> {
    let shares = context.client().call(LIST_SHARES, ()).await.ok()?;
    let lines = shares.iter().map(|share| {
        let tokens = count(share.tokens, "token");
        format!(
            "\nshares     {} with {}; {tokens} since the start",
            share.name, share.audience
        )
    });
    Some(lines.collect())
}

/// The warnings about services. The lines about the chain have its own.
pub fn problems(status: &Status) -> impl Iterator<Item = String> {
    let problems = status.problems.iter();
    problems
        .filter(|problem| problem.service != "chain")
        .map(|problem| {
            let gravity = if problem.is_failure {
                "A FAILURE"
            } else {
                "A WARNING"
            };
            format!(
                "{gravity} IN {}: {}",
                problem.service.to_uppercase(),
                reason::line(&problem.finding)
            )
        })
}

/// Has the daemon ask the peers on which its services rely, since its last visit may be an hour old.
pub async fn refresh(context: &Context) {
    // The status names whatever fails here.
    let _ = storage::status::refresh(context).await;
    for service in &context.services {
        service.refresh(context).await;
    }
}
