//! Waits for the edges of a site, also through an outage.

use super::{
    page::show,
    state::{finds, has, is_served},
};
use crate::{
    api::{self, EdgeState, Site},
    reasons,
};
use pocketmesh_api::transfer::Wait;
use pocketmesh_cli::{
    context::Context,
    format::{progress, terminal::one_line},
    outcome::{Error, Outcome},
    ui::activity::Activity,
};
use pocketmesh_types::site::SiteName;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const POLL_FIRST: Duration = Duration::from_millis(25);
pub const POLL_LAST: Duration = Duration::from_millis(250);
/// How long a command waits for edges, without a transfer to them.
const STANDSTILL_TIMEOUT: Duration = Duration::from_secs(300);
/// After an outage, the edges get this long to be found again.
const RECONNECT: Duration = Duration::from_secs(30);
/// How long a command waits for an authority.
const CERTIFICATE_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Whether every edge has a verdict.
pub fn is_settled(site: &Site) -> bool {
    !site.is_visiting && !has(site, EdgeState::Fetching) && site.transfer.is_none()
}

fn is_cut_off(site: &Site) -> bool {
    finds(site, reasons::CUT_OFF)
}

/// Waits until a change has reached the edges, or they have failed, and prints the site.
pub async fn change(context: &Context, name: SiteName, is_done: impl Fn(&Site) -> bool) -> Outcome {
    let mut cut_off_at = None;
    let mut is_first_try = true;
    let mut ordered_at = None;
    loop {
        let has_ended = |site: &Site| {
            if is_cut_off(site) {
                cut_off_at = Some(Instant::now());
                return false;
            }
            is_done(site)
        };
        let site = until(context, name, has_ended).await?;
        let is_reconnecting = cut_off_at.is_some_and(|at| at.elapsed() < RECONNECT);
        let may_recover = site.as_ref().is_some_and(|site| {
            // An outage that is too short to be noticed can still break a visit.
            let is_doubtful = is_first_try && has(site, EdgeState::Failing);
            !is_served(site) && !is_cut_off(site) && (is_reconnecting || is_doubtful)
        });
        let is_ordered = site
            .as_ref()
            .is_some_and(|it| finds(it, reasons::HTTPS_ORDERED));
        if is_ordered && ordered_at.is_none() {
            context.note("waiting for the certificates");
            ordered_at = Some(Instant::now());
        }
        let may_be_issued =
            is_ordered && ordered_at.is_some_and(|at| at.elapsed() < CERTIFICATE_TIMEOUT);
        if !may_recover && !may_be_issued {
            for note in site.iter().flat_map(|site| &site.notes) {
                context.note(one_line(note));
            }
            return show(context, name, site);
        }
        if !std::mem::take(&mut is_first_try) {
            sleep(RETRY_AFTER).await;
        }
        context.client().call(api::CHECK_SITE, &name).await?;
    }
}

/// Returns the site when it is done, or has stood still for too long. `None` if it is removed.
pub async fn until(
    context: &Context,
    name: SiteName,
    mut is_done: impl FnMut(&Site) -> bool,
) -> Result<Option<Site>, Error> {
    let activity = Activity::new(context, &[]);
    activity.show("asking the edges");
    let wait = async {
        let began = Instant::now();
        let mut moved = began;
        loop {
            let own = context.client().call(api::GET_SITES, ()).await?.own;
            let site = match own.into_iter().find(|it| it.name == name) {
                Some(site) if !is_done(&site) && moved.elapsed() < STANDSTILL_TIMEOUT => site,
                last => return Ok(last),
            };
            // The daemon ends a transfer that makes no progress.
            if site
                .transfer
                .is_some_and(|it| it.wait != Some(Wait::Offline))
            {
                moved = Instant::now();
            }
            activity.show(step(&site));
            sleep((began.elapsed() / 20).clamp(POLL_FIRST, POLL_LAST)).await;
        }
    };
    activity.wait_for(wait).await
}

fn step(site: &Site) -> String {
    match &site.transfer {
        Some(transfer) => format!("sending the site: {}", progress::line(transfer)),
        None if is_cut_off(site) => progress::reason(Wait::Offline).into(),
        None => "asking the edges".into(),
    }
}
