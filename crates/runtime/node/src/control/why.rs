//! The requests that show what happens in the mesh, and why. specs/reasons.md.

use super::{ControlServer, tasks};
use crate::{
    compute::results::ResultFilter,
    driver::{Driver, Request},
    views::{
        detail,
        reasons::{Fate, requester},
        why::{grid, story::story},
    },
};
use futures::future::try_join_all;
use pocketmesh_api::story::{GET_STORY, Story};
use pocketmesh_api::why::{EXPLAIN_JOB, GET_GRID, GET_MARKET, GET_SEATS, PING};
use pocketmesh_api::{
    Answer, Api, Code, Explanation, Failure, Finding, Grid, GridRange, Market, Neighbours, Ping,
    Pong, TaskSeats, reason,
};
use pocketmesh_host::{answers::stopping, transfer};
use pocketmesh_io::{now, spawn_blocking};
use pocketmesh_protocol::compute::job::view::JobView;
use pocketmesh_types::{JobId, PeerId};
use pocketmesh_wire::message::{Needs, ProbeReply, Standing};
use std::{cmp::Reverse, collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

/// How long a person waits for the reply to a probe. *Guess*.
const REPLY_WITHIN: Duration = Duration::from_secs(5);

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(GET_MARKET, server, market);
    api.on(GET_GRID, server, job_grid);
    api.on(GET_SEATS, server, job_seats);
    api.on(GET_STORY, server, job_story);
    api.on(EXPLAIN_JOB, server, job_explain);
    api.on(PING, server, ping);
}

async fn market(server: &ControlServer, (): ()) -> Answer<Market> {
    server
        .with_driver(|driver| driver.observer().auctions.market(now()))
        .await
}

async fn job_grid(server: &ControlServer, (id, range): (JobId, GridRange)) -> Answer<Grid> {
    let (mut grid, to_search) = with_job(server, id, move |_, job| {
        let counts = job.progress().counts;
        let to_search = (counts.unsuccessful + counts.unresolved > 0)
            .then(|| (job.spec().clone(), ResultFilter::finals(job.finals())));
        (grid::grid(job, range), to_search)
    })
    .await?;
    let Some((spec, finals)) = to_search else {
        return Ok(grid);
    };
    // The protocol only counts failures. The results say which tasks they are.
    let results = server.results.filtered(finals);
    let search = move || {
        for result in results.of_job(&id) {
            let result = result.map_err(Failure::internal)?;
            if !result.has_succeeded(&spec) {
                grid::add_failure(&mut grid, result.task);
            }
        }
        Ok(grid)
    };
    spawn_blocking(search).await.map_err(Failure::internal)?
}

async fn job_seats(server: &ControlServer, (id, index): (JobId, u64)) -> Answer<TaskSeats> {
    let (_, task) = tasks::task_of(server, id, index).await?;
    // The stage comes first. Otherwise a result that was just replaced could pass for final.
    let stage = with_job(server, id, move |_, job| grid::stage(job, task)).await?;
    let results = server.results.filtered(ResultFilter::all());
    let read = spawn_blocking(move || results.get(&id, task)).await;
    let stored = read
        .map_err(Failure::internal)?
        .map_err(Failure::internal)?;
    with_job(server, id, move |driver, job| {
        let seats = &driver.observer().seats;
        seats.of(driver.peer().me(), job, task, stage, stored)
    })
    .await
}

async fn job_story(server: &ControlServer, id: JobId) -> Answer<Story> {
    let peers = server.network.peers().await.map_err(|_| stopping())?;
    let connected = BTreeMap::from_iter(peers.iter().map(|it| (it.peer, it.via)));
    with_job(server, id, move |driver, job| {
        let stored = driver.compute().story(&id)?;
        Some(story(
            driver.observer(),
            driver.peer(),
            job,
            stored,
            &connected,
        ))
    })
    .await?
    .ok_or_else(|| Failure::no_job(&id))
}

async fn job_explain(server: &ControlServer, id: JobId) -> Answer<Explanation> {
    let needs = with_job(server, id, |driver, job| {
        detail::current(driver.peer().jobs(), job).needs(now())
    })
    .await?;
    let peers = with_job(server, id, audience).await?;
    let replies = try_join_all(peers.iter().map(|&peer| probe(server, peer, Some(needs)))).await?;
    let message = server.summary(id).await?.message;
    with_job(server, needs.job, move |driver, job| {
        let mut neighbours: Vec<Neighbours> = Vec::new();
        for (peer, reply) in peers.into_iter().zip(replies) {
            let finding = finding_of(driver, job, &needs, &peer, reply);
            match neighbours.iter_mut().find(|group| group.finding == finding) {
                Some(group) => group.peers.push(peer),
                None => neighbours.push(Neighbours {
                    finding,
                    peers: vec![peer],
                }),
            }
        }
        neighbours.sort_by_key(|group| Reverse(group.peers.len()));
        Explanation {
            message,
            waits_for: detail::wait_of(driver.job_facts(), job),
            neighbours,
        }
    })
    .await
}

/// The neighbours that may see a job. A probe names the program, which they could then download.
fn audience(driver: &Driver, job: JobView<'_>) -> Vec<PeerId> {
    // Their answers would be about the sandbox. The job's own message names each device.
    if job.spec().is_native() {
        return Vec::new();
    }
    let peer = driver.peer();
    let is_open = peer.admits_strangers_to(&job.id());
    let may_see = |id: &&PeerId| {
        is_open || peer.is_member(id) || (!job.is_fleet_only() && peer.consent().trusts(id))
    };
    peer.compatible_peers().filter(may_see).copied().collect()
}

async fn ping(server: &ControlServer, Ping { peer }: Ping) -> Answer<Pong> {
    let name = peer.short();
    if !connected(server).await?.contains(&peer) {
        let message = format!("{name} is not connected: `pocketmesh peers connect ADDRESS`");
        let failure = Failure::new(Code::NotFound, message);
        return Err(transfer::unreached(&server.network, failure));
    }
    let has_other_release = move |driver: &Driver| driver.peer().has_other_release(&peer);
    if server.with_driver(has_other_release).await? {
        let message = format!(
            "{name} is connected, but has another release, which answers no ping: `pocketmesh peers \
             list` shows its round trip"
        );
        return Err(Failure::new(Code::Unreachable, message));
    }
    let sent = Instant::now();
    probe(server, peer, None).await?.ok_or_else(|| {
        let message = format!("{name} does not answer: run `pocketmesh doctor` on that device");
        transfer::unreached(&server.network, Failure::new(Code::Unreachable, message))
    })?;
    let rtt_ms = sent.elapsed().as_secs_f64() * 1e3;
    Ok(Pong { peer, rtt_ms })
}

async fn with_job<T: Send + 'static>(
    server: &ControlServer,
    id: JobId,
    question: impl FnOnce(&Driver, JobView<'_>) -> T + Send + 'static,
) -> Answer<T> {
    server
        .with_driver(move |driver| Some(question(driver, driver.peer().jobs().shown(&id)?)))
        .await?
        .ok_or_else(|| Failure::no_job(&id))
}

async fn connected(server: &ControlServer) -> Answer<Vec<PeerId>> {
    server
        .with_driver(|driver| driver.peer().peers().copied().collect())
        .await
}

/// Asks one neighbour. `None` if it does not reply in time.
async fn probe(
    server: &ControlServer,
    peer: PeerId,
    needs: Option<Needs>,
) -> Answer<Option<ProbeReply>> {
    let (reply, replied) = oneshot::channel();
    let request = Request::Probe { peer, needs, reply };
    server
        .requests
        .send(request)
        .await
        .map_err(|_| stopping())?;
    Ok(timeout(REPLY_WITHIN, replied)
        .await
        .ok()
        .and_then(Result::ok))
}

/// Why a neighbour works for a job or does not. Our own knowledge goes before its word.
fn finding_of(
    driver: &Driver,
    job: JobView<'_>,
    needs: &Needs,
    peer: &PeerId,
    reply: Option<ProbeReply>,
) -> Finding {
    if driver.peer().denied().contains(peer) {
        return reason::neighbour::DENIED_HERE.finding();
    }
    if job.is_excluded(peer)
        || (driver.peer().reputation().is_distrusted(peer) && !driver.peer().consent().trusts(peer))
    {
        return requester::of_fate(Fate::Ranked(Standing::Distrusted), needs);
    }
    let is_hired = driver.peer().is_member(peer) || job.roster().lease_of(peer).is_some();
    if let Some(unmet) = job
        .requirements()
        .unmet(&driver.peer().measures().factors(peer))
        .filter(|_| !is_hired)
    {
        return requester::unfit(&unmet);
    }
    let Some(reply) = reply else {
        return reason::neighbour::NO_REPLY.finding();
    };
    // Such a job has no auction, so it says nothing that a neighbour would bid.
    if job.trust().only
        && !is_hired
        && reply.refusal.is_none()
        && let Some(finding) = detail::wait_of(driver.job_facts(), job)
    {
        return finding;
    }
    if job.is_running() && job.roster().lease_of(peer).is_some() {
        return match detail::wait_of(driver.job_facts(), job) {
            Some(_) => reason::neighbour::HIRED.finding(),
            None => reason::neighbour::WORKING.finding(),
        };
    }
    let last_bid = driver.observer().auctions.last_bid(&job.id(), peer);
    match reply.refusal.map(Fate::Refused).or(last_bid) {
        Some(fate) => requester::of_fate(fate, needs),
        // A job for trusted devices has no auction, so a will to bid does not end its wait.
        None => detail::wait_of(driver.job_facts(), job)
            .filter(|_| job.trust().only)
            .unwrap_or_else(|| reason::neighbour::WILLING.finding()),
    }
}
