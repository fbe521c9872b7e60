//! Sites and the edge in `status` and `doctor`.

use super::edge;
use crate::api::{CHECK_SITE, GET_EDGE, GET_SITES};
use pocketmesh_cli::{context::Context, outcome::Error};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long `doctor` waits for the edges of its sites. It is longer than the daemon dials one.
const EDGES_TIMEOUT: Duration = Duration::from_secs(25);
const POLL: Duration = Duration::from_millis(50);

/// A failure leaves its line out. The daemon names it among the problems.
pub async fn lines(context: &Context) -> String {
    let lines = [sites(context).await, hosting(context).await];
    lines.into_iter().flatten().collect()
}

pub async fn refresh(context: &Context) {
    // The status names whatever fails here.
    let _ = timeout(EDGES_TIMEOUT, ask_edges(context)).await;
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
