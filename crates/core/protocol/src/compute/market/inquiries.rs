//! The trusted workers that a job has asked for their prices. specs/protocol/trust.md §2.

use alloc::{collections::BTreeMap, vec::Vec};
use core::{cmp::Reverse, time::Duration};
use pocketmesh_types::{Instant, OfferId, PeerId};
use pocketmesh_wire::message::Quote;

/// The pause before a worker is asked again. It doubles each time, up to about a minute.
pub const ASK_AGAIN: Duration = Duration::from_secs(1);
const DOUBLINGS_MAX: u32 = 6;

/// Quotes are collected for a moment, so that scarce tasks go to the fastest devices.
#[derive(Debug, Default)]
pub struct Inquiries {
    asked: BTreeMap<PeerId, Asked>,
    quotes: BTreeMap<PeerId, Quote>,
    /// When the quotes so far no longer wait for the missing ones.
    deadline: Instant,
}

#[derive(Debug, Default)]
struct Asked {
    /// The inquiry that it has not answered.
    open: Option<OfferId>,
    times: u32,
    again: Instant,
}

impl Inquiries {
    /// If it is time to try this worker, returns how often that was done before.
    pub fn take_turn(&mut self, now: Instant, worker: PeerId) -> Option<u32> {
        let asked = self.asked.entry(worker).or_default();
        if now < asked.again {
            return None;
        }
        let before = asked.times;
        asked.again = now + ASK_AGAIN * (1 << before);
        asked.times = (before + 1).min(DOUBLINGS_MAX);
        Some(before)
    }

    /// The next time at which a worker that was tried has its turn again.
    pub fn next_turn(&self, now: Instant) -> Option<Instant> {
        let turns = self.asked.values().map(|asked| asked.again);
        turns.filter(|&again| again > now).min()
    }

    /// A worker was asked, and should answer by this time.
    pub fn on_sent(&mut self, worker: PeerId, inquiry: OfferId, by: Instant) {
        let asked = self.asked.entry(worker).or_default();
        // A worker that never answers must not hold the others up each time.
        if asked.open.replace(inquiry).is_none() {
            self.deadline = self.deadline.max(by);
        }
    }

    /// Whether a worker owes an answer to this inquiry.
    pub fn awaits(&self, worker: &PeerId, inquiry: OfferId) -> bool {
        let asked = self.asked.get(worker);
        asked.is_some_and(|asked| asked.open == Some(inquiry))
    }

    /// It has answered, with a quote or a refusal.
    pub fn on_answer(&mut self, worker: PeerId, quote: Option<Quote>) {
        self.asked.entry(worker).or_default().open = None;
        self.quotes.extend(quote.map(|quote| (worker, quote)));
    }

    /// A worker that has just connected is asked at once.
    pub fn on_connected(&mut self, worker: &PeerId) {
        self.asked.remove(worker);
    }

    /// Until when answers are awaited. `None` if none is.
    pub fn awaited_until(&self, now: Instant) -> Option<Instant> {
        let is_waiting = now < self.deadline && self.asked.values().any(|it| it.open.is_some());
        is_waiting.then_some(self.deadline)
    }

    /// The quotes, those of the fastest workers first. Empty while answers are awaited.
    pub fn take_quotes(&mut self, now: Instant) -> Vec<(PeerId, Quote)> {
        if self.awaited_until(now).is_some() {
            return Vec::new();
        }
        let mut quotes = Vec::from_iter(core::mem::take(&mut self.quotes));
        quotes.sort_by_key(|(_, quote)| (Reverse(quote.speed), quote.price));
        quotes
    }
}
