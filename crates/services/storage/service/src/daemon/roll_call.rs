//! Finds out which keepers are there now. specs/protocol/storage.md §4.
//!
//! The protocol visits a keeper once an hour, because a survey names every shard. A roll call is
//! one short request, and is made only while somebody asks whether the files are safe.

use super::{handlers, host::Host};
use futures::future::join_all;
use pocketmesh_io::spawn;
use pocketmesh_storage::{Host as _, Storage};
use pocketmesh_storage_api::storage::{CheckStorage, KeeperState, Lockers};
use pocketmesh_types::{LockerId, PeerId};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};

/// How long an answer counts while its keeper stays connected. *Guess*.
const FRESH_FOR: Duration = Duration::from_secs(10);
/// After this time, a visit has ended, or its keeper no longer counts.
const VISIT_WITHIN: Duration = Duration::from_secs(4);

/// When the last roll call has ended. Callers wait for one that is under way.
#[derive(Default)]
pub struct RollCall(Mutex<Option<Instant>>);

#[derive(Clone, Copy)]
struct Seat {
    locker: LockerId,
    keeper: PeerId,
}

impl RollCall {
    /// Has the keepers visited if one has come or gone. Returns whether `lockers` is outdated.
    pub async fn hold(&self, host: &Arc<Host>, lockers: &Lockers) -> bool {
        let Some(Ok(storage)) = host.opened() else {
            return false;
        };
        let began = Instant::now();
        let mut ended = self.0.lock().await;
        if ended.is_some_and(|ended| ended > began) {
            return true;
        }
        let counted = seats(lockers, &[KeeperState::Whole, KeeperState::Leaving]);
        let are_connected = counted.iter().all(|seat| host.is_connected(seat.keeper));
        if are_connected && ended.is_some_and(|ended| ended.elapsed() < FRESH_FOR) {
            return false;
        }
        // Nobody should wait for a keeper that is known to be off.
        let silent = seats(lockers, &[KeeperState::Silent, KeeperState::Unasked]);
        spawn(visit_if_back(
            Arc::clone(host),
            Arc::clone(&storage),
            silent,
        ));
        let has_gone = answers(&storage, &counted).await.contains(&false);
        if has_gone {
            visit(host).await;
        }
        *ended = Some(Instant::now());
        has_gone
    }
}

fn seats(lockers: &Lockers, states: &[KeeperState]) -> Vec<Seat> {
    let mut seats = Vec::new();
    for locker in lockers.own.iter().chain(&lockers.in_custody) {
        let keepers = locker.keepers.iter();
        for keeper in keepers.filter(|keeper| states.contains(&keeper.state)) {
            seats.push(Seat {
                locker: locker.id,
                keeper: keeper.peer,
            });
        }
    }
    seats
}

async fn answers(storage: &Storage, seats: &[Seat]) -> Vec<bool> {
    let mut calls = Vec::new();
    for &Seat { locker, keeper } in seats {
        if let Some(tenancy) = storage.tenancy(locker) {
            calls.push(async move { tenancy.is_there(keeper).await });
        }
    }
    join_all(calls).await
}

/// The protocol pauses for up to an hour between its attempts.
async fn visit_if_back(host: Arc<Host>, storage: Arc<Storage>, silent: Vec<Seat>) {
    if answers(&storage, &silent).await.contains(&true) {
        visit(&host).await;
    }
}

async fn visit(host: &Host) {
    // The states of the keepers show how it has ended.
    let _ = timeout(VISIT_WITHIN, handlers::check(host, CheckStorage::default())).await;
}
