//! The coordinator's steps of one round. A holder that fails a step is left out of the rest.

use super::Study;
use crate::{
    Host,
    learner::{RoundError, Sums},
    masks::{self, Advert, ByHolder, ENVELOPE_BYTES, Group},
    message::{Call, Channel, SHORT_BYTES_MAX, STEP_TIMEOUT, timeout_for, transfer_max},
    sum::Sum,
    terms::Aggregate,
};
use futures::future::join_all;
use pocketmesh_io::Activity;
use pocketmesh_types::{Bytes, PeerId};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::{task::spawn_blocking, time::timeout};

/// A round whose holders have exchanged their keys.
pub struct Round<'a> {
    study: &'a Study,
    /// The holders that are left, by their places in the list of adverts.
    channels: BTreeMap<usize, (PeerId, Channel)>,
    /// Of all channels together, since the bytes of one may wait behind those of another.
    activity: Activity,
    group: Option<Group>,
    envelopes: BTreeMap<usize, ByHolder>,
}

impl<'a> Round<'a> {
    /// Sends the model, and has the keys exchanged. `None` if too few take part: that has cost nobody
    /// anything.
    pub async fn open(
        study: &'a Study,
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
        let activity = Activity::default();
        let channels = holders
            .into_iter()
            .map(|(holder, channel)| (holder, channel.with_activity(&activity)));
        let mut round = Self {
            study,
            channels: channels.enumerate().collect(),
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
        round.channels = round.channels.into_values().enumerate().collect();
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
            group.require(round.channels.len()).ok()?;
            round.group = Some(group);
        }
        (round.channels.len() >= terms.min_holders).then_some(round)
    }

    /// Asks all holders at once, and drops those without a valid answer once no byte has moved for
    /// `silence_max`.
    async fn ask<Q: Serialize + Send + Sync, A: Serialize + DeserializeOwned>(
        &mut self,
        question: impl Fn(usize) -> Q,
        silence_max: Duration,
        bytes_max: usize,
        is_valid: impl Fn(PeerId, &A) -> bool,
    ) -> BTreeMap<usize, A> {
        let within = silence_max + transfer_max(self.study.terms.vector_len(), self.channels.len());
        let mut calls = Vec::new();
        for (&at, (holder, channel)) in &mut self.channels {
            let question = question(at);
            let call = async move {
                channel.send(&question).await.ok()?;
                Some((at, *holder, channel.receive(bytes_max).await.ok()?))
            };
            calls.push(timeout(
                within,
                self.activity.unless_stalled(silence_max, call),
            ));
        }
        let answers = join_all(calls)
            .await
            .into_iter()
            .filter_map(|call| call.ok()?.ok()?);
        let answers = BTreeMap::from_iter(
            answers
                .filter(|(_, holder, answer)| is_valid(*holder, answer))
                .map(|(at, _, answer)| (at, answer)),
        );
        self.channels.retain(|at, (holder, _)| {
            let has_answered = answers.contains_key(at);
            if !has_answered {
                tracing::debug!(holder = %holder.short(), "a holder has dropped out");
            }
            has_answered
        });
        answers
    }

    async fn conclude(self, message: &(impl Serialize + Sync)) {
        join_all(Vec::from_iter(self.channels.into_values().map(
            |(_, channel)| timeout(STEP_TIMEOUT, channel.conclude(message)),
        )))
        .await;
    }

    /// Has the holders work, and pays those that deliver. Returns these, and their sums.
    pub async fn collect(
        mut self,
        host: &dyn Host,
    ) -> (BTreeSet<PeerId>, Result<Sums, RoundError>) {
        let terms = &self.study.terms;
        let bytes = 8 * (terms.vector_len() + 1);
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
        let holders = BTreeSet::from_iter(self.channels.values().map(|(holder, _)| *holder));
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
