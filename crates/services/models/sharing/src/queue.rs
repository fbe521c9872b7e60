//! Requests that take turns, and know their place.

use pocketmesh_types::{PeerId, UnixTime};
use tokio::sync::watch;

/// Clones share all state.
#[derive(Clone, Default)]
pub struct Queue(watch::Sender<State>);

#[derive(Default)]
struct State {
    /// Those that run come first.
    entries: Vec<Entry>,
    next_number: u64,
    /// That of the request which has begun last.
    round: u64,
}

#[derive(Clone, Copy)]
pub struct Entry {
    number: u64,
    /// Each peer has one request in each round.
    round: u64,
    pub peer: PeerId,
    pub since: UnixTime,
}

/// Dropping it leaves the queue.
pub struct Ticket {
    queue: Queue,
    number: u64,
}

impl Queue {
    /// A peer's first request passes the waiting second ones of others, so a batch delays a chat by
    /// two turns at most.
    pub fn join(&self, peer: PeerId) -> Ticket {
        let mut number = 0;
        self.0.send_modify(|state| {
            number = state.next_number;
            state.next_number += 1;
            let entries = &mut state.entries;
            let own = entries.iter().filter(|it| it.peer == peer);
            let last_own = own.map(|it| it.round.max(state.round)).max();
            // If a newcomer joined the present round, it could repeat that for ever.
            let round = last_own.unwrap_or(state.round) + 1;
            let last_ahead = entries.iter().rposition(|it| it.round <= round);
            let entry = Entry {
                number,
                round,
                peer,
                since: pocketmesh_io::now(),
            };
            entries.insert(last_ahead.map_or(0, |index| index + 1), entry);
        });
        Ticket {
            queue: self.clone(),
            number,
        }
    }

    /// The requests that run or wait.
    pub fn entries(&self) -> Vec<Entry> {
        self.0.borrow().entries.clone()
    }
}

impl Ticket {
    /// Waits until fewer than `parallel` requests are ahead. Meanwhile it tells its place, from 1.
    pub async fn turn(&self, parallel: usize, mut on_place: impl FnMut(u32)) {
        let mut changes = self.queue.0.subscribe();
        while let place @ 1.. = self.place(parallel) {
            on_place(place as u32);
            changes.changed().await.expect("this has a sender");
        }
    }

    /// With 0, the request has begun, and no other one passes it any more.
    fn place(&self, parallel: usize) -> usize {
        let mut place = 0;
        self.queue.0.send_if_modified(|state| {
            let index = state.entries.iter().position(|it| it.number == self.number);
            let index = index.expect("a ticket is in its queue");
            place = (index + 1).saturating_sub(parallel);
            if place == 0 {
                state.round = state.round.max(state.entries[index].round);
            }
            false
        });
        place
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.queue.0.send_modify(|state| {
            state.entries.retain(|it| it.number != self.number);
        });
    }
}
