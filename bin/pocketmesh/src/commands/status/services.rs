//! The services in `status` and `doctor`. The daemon says what is wrong with them.

use crate::commands::{keep, storage};
use pocketmesh_api::{
    Status, backup::LIST_BACKUPS, keeping::GET_KEEPING, reason, sharing::LIST_SHARES,
    study::GET_STUDIES,
};
use pocketmesh_cli::{
    context::Context,
    format::{quantity::count, terminal::one_line},
};

/// One line for each side of a service that is in use. Each begins with a newline.
pub async fn lines(context: &Context) -> String {
    let mut lines = vec![files(context).await, keeping(context).await];
    lines.push(studies(context).await);
    lines.push(models(context).await);
    let mut lines: String = lines.into_iter().flatten().collect();
    for service in &context.services {
        lines += &service.status_lines(context).await;
    }
    lines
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

async fn studies(context: &Context) -> Option<String> {
    let studies = context.client().call(GET_STUDIES, ()).await.ok()?;
    let own = studies.own.len();
    let joined = studies.joined.len();
    let mut data = count(studies.data.len() as u64, "data set");
    if studies.data.iter().any(|data| data.spending_unknown) {
        data += "; some spending is unknown: see `pocketmesh data log`";
    }
    (own + joined + studies.data.len() > 0)
        .then(|| format!("\nstudies    {own} of your own, {joined} joined, {data}"))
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
