//! Bounds the connections of the socket. specs/protocol/api.md §1.
//!
//! A caller that waits for a job may stay for days. So it moves to a place of another kind, and
//! requests such as `status` or `job stop` still find room.

use crate::{Answer, Code, Failure};
use axum::extract::Request;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::sync::{Arc, Mutex};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The number of connections served at once on each port, and on the socket besides those that
/// [wait](places). Further ones stay in the kernel's queue. Each may hold a file and a few buffers.
pub(super) const CALLERS_MAX: usize = 128;

/// The most callers that wait at once. *Guess*: more than `make -j` starts on a large machine.
const WAITING_MAX: u64 = 1024;

/// All places of the socket.
pub(super) struct Places {
    requests: Arc<Semaphore>,
    waiting: Arc<Semaphore>,
    waiting_max: usize,
}

/// The place of one connection. Its requests have this as an extension.
#[derive(Clone)]
pub(super) struct Place {
    held: Arc<Mutex<OwnedSemaphorePermit>>,
    waiting: Arc<Semaphore>,
    waiting_max: usize,
}

impl Places {
    pub fn new() -> Self {
        // Half of the descriptors stay for their jobs.
        let waiting_max = (claim_descriptors(2 * WAITING_MAX) / 2) as usize;
        Self {
            requests: Arc::new(Semaphore::new(CALLERS_MAX)),
            waiting: Arc::new(Semaphore::new(waiting_max)),
            waiting_max,
        }
    }

    /// The number of places of both kinds.
    pub fn count(&self) -> usize {
        CALLERS_MAX + self.waiting_max
    }

    /// Waits for a place for a new connection. It is safe to cancel.
    pub async fn next(&self) -> Place {
        let permit = Arc::clone(&self.requests).acquire_owned().await;
        Place {
            held: Arc::new(Mutex::new(permit.expect("nobody closes the semaphore"))),
            waiting: Arc::clone(&self.waiting),
            waiting_max: self.waiting_max,
        }
    }
}

/// Raises the soft limit of descriptors if need be. Returns how many of the `wanted` ones it allows.
fn claim_descriptors(wanted: u64) -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let wanted = wanted.min(limit.maximum.unwrap_or(u64::MAX));
    let allowed = limit.current.unwrap_or(u64::MAX);
    let raised = Rlimit {
        current: Some(wanted),
        ..limit
    };
    if allowed >= wanted || setrlimit(Resource::Nofile, raised).is_ok() {
        wanted
    } else {
        allowed
    }
}

/// Moves the connection of a request among those that wait, or fails if they are too many. Does
/// nothing for a request that has not come over the socket.
pub(super) fn begin_waiting(request: &Request) -> Answer<()> {
    let Some(place) = request.extensions().get::<Place>() else {
        return Ok(());
    };
    let Ok(permit) = Arc::clone(&place.waiting).try_acquire_owned() else {
        let message = format!(
            "{} callers already wait for this daemon, which is its limit: try again when some have \
             ended, and start fewer at once",
            place.waiting_max
        );
        return Err(Failure::new(Code::Busy, message));
    };
    *place.held.lock().expect("nothing panics with the lock") = permit;
    Ok(())
}
