//! The coordinator's steps of one round. A holder that fails a step is left out of the rest.

use super::{Study, seat::Seat};
use crate::{
    Host,
    learner::{RoundError, Sums},
    link::{ABSENCE_MAX, Traffic},
    masks::{self, Advert, ByHolder, ENVELOPE_BYTES, Group},
    message::{Call, Channel, SHORT_BYTES_MAX, STEP_TIMEOUT, timeout_for, transfer_max},
    sum::Sum,
    terms::Aggregate,
};
use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use pocketmesh_io::{Activity, spawn_blocking};
use pocketmesh_types::{Bytes, PeerId};
use pocketmesh_wire::cbor;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::{Instant, timeout, timeout_at};

/// How much longer the last round waits for a sum that it can do without, since no later round has
/// those rows.
const LAST_CHANCE: Duration = Duration::from_secs(60);

/// A round whose holders have exchanged their keys.
pub struct Round<'a> {
    study: &'a Study,
    /// The holders that are left, by their places in the list of adverts.
    seats: BTreeMap<usize, Seat<'a>>,
    /// With fewer holders, the budgets are spent in vain. 0 while a new attempt would cost nothing.
    needed: usize,
    /// How much longer the next step waits for holders beyond those.
    grace: Duration,
    /// Of all seats together, since the bytes of one may wait behind those of another.
    activity: Activity,
    group: Option<Group>,
    envelopes: BTreeMap<usize, ByHolder>,
}

impl<'a> Round<'a> {
    /// Sends the model, and has the keys exchanged. `None` if too few take part: that has cost nobody
    /// anything.
    pub async fn open(
        study: &'a Study,
        host: &'a dyn Host,
        holders: BTreeMap<PeerId, Channel>,
        number: u32,
        model: Vec<u8>,
    ) -> Option<Self> {
        let terms = &study.terms;
        let context = masks::context(study.invitation.study, number, &model);
        let call = Call::Round {
            number,
            model: model.into(),
        };
        let traffic = Traffic::new(terms.vector_len(), holders.len());
        let activity = traffic.activity.clone();
        study.progress.lock().traffic = Some(traffic);
        let seats = holders
            .into_iter()
            .map(|(holder, channel)| Seat::new(study, host, holder, channel, &activity));
        let mut round = Self {
            study,
            seats: seats.enumerate().collect(),
            needed: 0,
            grace: Duration::ZERO,
            activity,
            group: None,
            envelopes: BTreeMap::new(),
        };
        let is_own = |holder, advert: &Advert| advert.holder == holder && advert.is_for(context);
        let adverts = Vec::from_iter(
            round
                .ask(
                    |_| &call,
                    timeout_for(terms.vector_len()),
                    SHORT_BYTES_MAX,
                    is_own,
                )
                .await
                .into_values(),
        );
        round.seats = round.seats.into_values().enumerate().collect();
        if terms.aggregate == Aggregate::Masked {
            let group = Group::new(context, adverts.clone(), terms.min_holders).ok()?;
            let is_whole = |_, all: &ByHolder| {
                all.keys().copied().eq(0..adverts.len())
                    && all
                        .values()
                        .all(|envelope| envelope.len() == ENVELOPE_BYTES)
            };
            round.envelopes = round
                .ask(|_| &adverts, STEP_TIMEOUT, SHORT_BYTES_MAX, is_whole)
                .await;
            round.group = Some(group);
        }
        round.needed = round
            .group
            .as_ref()
            .map_or(terms.min_holders, |group| group.threshold);
        if number == terms.rounds {
            round.grace = LAST_CHANCE;
        }
        (round.seats.len() >= round.needed).then_some(round)
    }

    /// Asks all holders at once, and drops those without a valid answer once no byte has moved for
    /// `silence_max`. It waits longer for holders that can still save the round.
    async fn ask<Q: Serialize + Send + Sync, A: Serialize + DeserializeOwned>(
        &mut self,
        question: impl Fn(usize) -> Q,
        silence_max: Duration,
        bytes_max: usize,
        is_valid: impl Fn(PeerId, &A) -> bool,
    ) -> BTreeMap<usize, A> {
        let transfer_max = transfer_max(self.study.terms.vector_len(), self.seats.len());
        let mut deadline = Instant::now() + transfer_max;
        let grace = std::mem::take(&mut self.grace);
        let mut calls = FuturesUnordered::new();
        for (&at, seat) in &mut self.seats {
            seat.queue(&question(at));
            calls.push(async move { (at, seat.holder, seat.exchange(bytes_max).await) });
        }
        let mut answers = BTreeMap::new();
        loop {
            let lacking = self.needed.saturating_sub(answers.len());
            let wait_max = if (1..=calls.len()).contains(&lacking) {
                // A holder that restarts may have to do its work again.
                2 * silence_max + ABSENCE_MAX
            } else {
                silence_max + grace
            };
            let next = self.activity.unless_stalled(wait_max, calls.next());
            let Ok(Ok(Some((at, holder, body)))) = timeout_at(deadline + wait_max, next).await
            else {
                break;
            };
            if let Some(answer) = body.and_then(|body| cbor::decode(&body, bytes_max).ok())
                && is_valid(holder, &answer)
            {
                answers.insert(at, answer);
                if lacking == 1 {
                    // After an outage of this device, the others are just returning too.
                    deadline = Instant::now() + transfer_max;
                }
            }
        }
        drop(calls);
        self.seats.retain(|at, seat| {
            let has_answered = answers.contains_key(at);
            if !has_answered {
                tracing::debug!(holder = %seat.holder.short(), "a holder has dropped out");
            }
            has_answered
        });
        answers
    }

    async fn conclude(self, message: &(impl Serialize + Sync)) {
        let mut closing = Vec::new();
        for mut seat in self.seats.into_values() {
            seat.queue(message);
            closing.push(timeout(STEP_TIMEOUT, seat.close()));
        }
        join_all(closing).await;
    }

    /// Has the holders work, and pays those that deliver. Returns these, and their sums.
    pub async fn collect(
        mut self,
        host: &dyn Host,
    ) -> (BTreeSet<PeerId>, Result<Sums, RoundError>) {
        let terms = &self.study.terms;
        let bytes = 8 * terms.mechanism().sum_len();
        let envelopes = std::mem::take(&mut self.envelopes);
        let silence_max = terms.round_time() + timeout_for(terms.vector_len());
        let answers = self
            .ask(
                |to| masks::addressed_to(to, &envelopes),
                silence_max,
                bytes + SHORT_BYTES_MAX,
                |_, sum: &Bytes| sum.len() == bytes,
            )
            .await;
        let survivors = BTreeSet::from_iter(answers.keys().copied());
        let sums = Vec::from_iter(answers.into_values().map(|sum| Sum::from_bytes(&sum)));
        let holders = BTreeSet::from_iter(self.seats.values().map(|seat| seat.holder));
        for &holder in &holders {
            host.pay(self.study.invitation.study, holder, terms.price)
                .await;
        }
        let Some(group) = self.group.take() else {
            self.conclude(&survivors).await;
            let suffice = sums.len() >= terms.min_holders;
            return (
                holders,
                suffice
                    .then_some(Sums::Each(sums))
                    .ok_or(RoundError::Breach(masks::Breach::TooFew)),
            );
        };
        let signatures = self
            .ask(
                |_| &survivors,
                STEP_TIMEOUT,
                SHORT_BYTES_MAX,
                |_, signature: &Bytes| signature.len() == 64,
            )
            .await;
        let revealed = Vec::from_iter(
            self.ask(
                |_| &signatures,
                STEP_TIMEOUT,
                SHORT_BYTES_MAX,
                |_, _: &ByHolder| true,
            )
            .await
            .into_values(),
        );
        self.conclude(&true).await;
        let mut sum = terms.mechanism().zeros();
        let unmask = move || {
            sums.iter().for_each(|answer| sum.add(answer));
            group
                .unmask(sum, &envelopes.into_keys().collect(), &survivors, &revealed)
                .map(|total| Sums::Together(total, sums.len()))
                .map_err(RoundError::Breach)
        };
        let unmasked = spawn_blocking(unmask).await;
        (holders, unmasked.unwrap_or_else(|error| Err(error.into())))
    }
}
