//! The requests that describe the whole daemon, and stop it.

use super::{damage, server::ControlServer};
use crate::{
    compute::pins,
    driver::{Driver, Request},
    views::{detail, earnings, health, members, reasons::debt, trust, why::earning},
};
use pocketmesh_api::{
    Answer, Api, JobCounts, JobSpace, JobState, Offers, Provide, Reach, Rules, Status, Storage,
    Work,
    earnings::Engagement,
    status::{GET_STATUS, STOP_DAEMON, ServiceProblem},
};
use pocketmesh_host::answers::{on_disk, stopping};
use pocketmesh_network::Multiaddr;
use pocketmesh_types::text::count;
use std::{collections::BinaryHeap, iter, sync::Arc};

/// How many jobs the status names as the largest.
const LARGEST_JOBS: usize = 5;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(GET_STATUS, server, status);
    api.on(STOP_DAEMON, server, stop);
}

async fn status(server: &ControlServer, (): ()) -> Answer<Status> {
    let network = server.home().config().network.clone();
    let look = move |driver: &Driver| (status_of(driver, network), driver.services().problems());
    let (status, problems) = server.with_driver(look).await?;
    let storage = storage(server).await?;
    let set_aside = damage::all_set_aside(server).await?;
    Ok(Status {
        storage,
        damage: damage::findings(server, &set_aside).await?,
        set_aside,
        problems: [problems.await?, status.problems].concat(),
        ..status
    })
}

async fn stop(server: &ControlServer, (): ()) -> Answer<()> {
    server
        .requests
        .send(Request::Stop)
        .await
        .map_err(|_| stopping())
}

/// The space that blobs take, and the jobs that keep most of it.
async fn storage(server: &ControlServer) -> Answer<Storage> {
    let shown = |driver: &Driver| {
        let jobs = driver.peer().jobs();
        let shown = jobs
            .iter()
            .filter(|job| !jobs.releases().is_removed(&job.id()));
        Vec::from_iter(shown.map(|job| (job.submitted_at(), job.id())))
    };
    let shown = server.with_driver(shown).await?;
    let store = server.store.clone();
    let largest = on_disk(move || {
        let sizes = shown.into_iter().filter_map(|(submitted, id)| {
            let bytes = store.pinned_bytes(&pins::owners_of(&id));
            (bytes > 0).then_some((bytes, submitted, id))
        });
        BinaryHeap::from_iter(sizes)
    });
    let mut largest = largest.await?;
    let name = move |driver: &Driver| {
        let largest = iter::from_fn(|| largest.pop()).take(LARGEST_JOBS);
        Vec::from_iter(largest.filter_map(|(bytes, _, job)| {
            let name = driver.peer().jobs().get(&job)?.spec().name.clone();
            Some(JobSpace { job, name, bytes })
        }))
    };
    let jobs = server.with_driver(name).await?;
    let usage = server.store.usage();
    Ok(Storage {
        used: usage.used_bytes,
        needed: usage.pinned_bytes,
        quota: usage.quota_bytes,
        jobs,
    })
}

fn status_of(driver: &Driver, network: String) -> Status {
    let provide = &driver.config().provide;
    let work = driver.peer().execution();
    let rules = driver.rules().report();
    let jobs = driver.peer().jobs();
    let states = jobs.iter().filter_map(|job| detail::state(jobs, &job.id()));
    let (over, active): (Vec<JobState>, Vec<JobState>) = states.partition(|state| state.is_final());
    let stopped = driver.credit_stopped();
    let disk_full = driver.disk().space().shortage();
    let peers = driver.peer().peers().count();
    Status {
        peer: driver.network().peer_id(),
        network,
        lacks_mesh: driver.peer().admission().lacks_mesh,
        version: env!("CARGO_PKG_VERSION").into(),
        addresses: driver
            .network()
            .listen_addrs()
            .iter()
            .map(Multiaddr::to_string)
            .collect(),
        uptime_ms: driver.now().0 / 1000,
        peers: u32::try_from(peers).unwrap_or(u32::MAX),
        reach: reach_of(driver),
        unreached: (peers == 0 && !rules.offline)
            .then(|| detail::unreached(driver.network()))
            .flatten(),
        provide: provide_of(driver, &rules),
        rules,
        why: earning::causes(
            driver.peer(),
            &driver.observer().auctions,
            provide,
            driver.rules().device(),
            driver.network(),
        ),
        offers: offers_of(driver),
        work: Work {
            executed: work.executed,
            accepted: work.accepted,
            voided: work.refuted,
            waited: work.waited,
        },
        jobs: JobCounts {
            active: u32::try_from(active.len()).unwrap_or(u32::MAX),
            finished: u32::try_from(over.len()).unwrap_or(u32::MAX),
        },
        storage: Storage::default(),
        damage: Vec::new(),
        set_aside: Vec::new(),
        payments_stopped: stopped,
        disk_full,
        clock_ahead_ms: driver.peer().clock_ahead_ms(),
        clocks: health::clock_warning(driver.peer()),
        native: super::native::status_of(driver),
        services: driver.services().status(),
        working: engagements(driver),
        trust: trust::status(
            driver.peer(),
            driver.grants(),
            driver.compute().belongings(),
        ),
        problems: problems(driver),
        identity_elsewhere: driver.peer().has_duplicate_identity(),
        is_free: members::is_free(driver.peer()),
    }
}

fn provide_of(driver: &Driver, rules: &Rules) -> Provide {
    let provide = &driver.config().provide;
    // The tasks of a paused device are suspended, and keep no core busy.
    let running = match driver.peer().capacity().slots() {
        0 => 0,
        _ => driver.peer().load().1,
    };
    Provide {
        active: driver.peer().capacity().obstacle().is_none(),
        cores: provide.cores(),
        memory: provide.memory(),
        price: provide.price,
        floor_per_gib: provide.floor_per_gib,
        unpaid: provide.unpaid.name().into(),
        running: u32::try_from(running).unwrap_or(u32::MAX),
        reason: provide_reason(driver, rules),
    }
}

fn problems(driver: &Driver) -> Vec<ServiceProblem> {
    let mut all = debt::problems(driver.peer().settlement().debt_limits());
    all.extend(trust::problems(driver.peer(), driver.grants()));
    let kills = driver.rules().frequent_kills(driver.config());
    let questions = members::questions(driver.peer(), driver.offers());
    let of_members = questions.chain(health::release_warning(driver.peer()));
    let warnings = kills.map(|it| ("computing", it)).into_iter();
    let warnings = warnings.chain(of_members.map(|it| ("members", it)));
    all.extend(warnings.map(|(service, finding)| ServiceProblem {
        service: service.into(),
        is_failure: false,
        finding,
    }));
    all
}

/// For whom this device works just now, in jobs and in services.
fn engagements(driver: &Driver) -> Vec<Engagement> {
    let mut all = earnings::engagements(driver.earning_facts());
    all.extend(driver.services().activity().engagements);
    all
}

fn offers_of(driver: &Driver) -> Offers {
    let offers = driver.peer().bidding();
    Offers {
        heard: offers.heard,
        bid: offers.bid,
        won: offers.won,
        not_bid: driver.peer().not_bid().clone(),
    }
}

/// How others reach this peer.
fn reach_of(driver: &Driver) -> Reach {
    let found = driver.network().reachability();
    let full = |address| format!("{address}/p2p/{}", driver.peer().me());
    Reach {
        nat: found.nat,
        is_tested: found.is_tested,
        is_behind_two_routers: found.is_behind_two_routers,
        warning: health::reach_warning(driver.peer(), driver.config(), driver.network()),
        advertised: found.addresses.iter().map(full).collect(),
        relays: found.relays,
        is_relay: found.is_relay,
        relayed: driver.peer().services().relay.total(),
    }
}

/// Why the device works for others or does not, in one sentence.
fn provide_reason(driver: &Driver, rules: &Rules) -> String {
    let (leases, _) = driver.peer().load();
    if !driver.config().provide.enabled {
        "switched off in the configuration: provide.enabled = false".into()
    } else if driver.credit_stopped().is_some() {
        "nobody is served while payments are stopped".into()
    } else if driver.disk().space().is_full() {
        "nobody is served while the disk is full".into()
    } else if let Some(pause) = &rules.paused {
        format!("paused: {}", pause.text)
    } else if driver.config().provide.private {
        "private: only for you and your fleet, until `config set provide.private false`".into()
    } else if leases == 0 {
        "ready: waiting for work".into()
    } else {
        format!("working under {}", count(leases as u64, "lease"))
    }
}
