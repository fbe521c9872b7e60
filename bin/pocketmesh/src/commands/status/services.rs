//! The services in `status` and `doctor`. The daemon says what is wrong with them.

use crate::commands::{edge, keep, storage};
use pocketmesh_api::{
    Status,
    backup::LIST_BACKUPS,
    keeping::GET_KEEPING,
    reason,
    sharing::LIST_SHARES,
    site::{CHECK_SITE, GET_EDGE, GET_SITES},
    study::GET_STUDIES,
};
use pocketmesh_cli::{
    context::Context,
    format::{quantity::count, terminal::one_line},
    outcome::Error,
};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long `doctor` waits for the edges of its sites. It is longer than the daemon dials one.
const EDGES_TIMEOUT: Duration = Duration::from_secs(25);
const POLL: Duration = Duration::from_millis(50);

/// One line for each side of a service that is in use. Each begins with a newline.
pub async fn lines(context: &Context) -> String {
    let mut lines = vec![files(context).await, keeping(context).await];
    lines.extend([sites(context).await, hosting(context).await]);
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

async fn sites(context: &Context) -> Option<String> {
    let own = context.client().call(GET_SITES, ()).await.ok()?.own;
    let published = own.iter().filter(|site| !site.is_removed).count();
    (published > 0).then(|| format!("\nsites      {published} published"))
}

async fn hosting(context: &Context) -> Option<String> {
    let status = context.client().call(GET_EDGE, ()).await.ok()?;
    status
        .is_on
        .then(|| format!("\nedge       {}", edge::line(&status)))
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
    let _ = timeout(EDGES_TIMEOUT, ask_edges(context)).await;
    for service in &context.services {
        service.refresh(context).await;
    }
}

async fn ask_edges(context: &Context) -> Result<(), Error> {
    let client = context.client();
    for site in client.call(GET_SITES, ()).await?.own {
        client.call(CHECK_SITE, &site.name).await?;
    }
    while client
        .call(GET_SITES, ())
        .await?
        .own
        .iter()
        .any(|site| site.is_visiting)
    {
        sleep(POLL).await;
    }
    Ok(())
}
