//! The coordinator's steps of one round. A holder that fails a step is left out of the rest.

use super::Study;
use crate::{
    Host, blocking,
    learner::Sums,
    line::{Call, Line, PATIENCE, SHORT, patience_for},
    masks::{self, Advert, ByHolder, ENVELOPE_BYTES, Group},
    sum::Sum,
    terms::Aggregate,
};
use futures::future::join_all;
use pocketmesh_types::{Bytes, PeerId};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::timeout;

pub struct Round<'a> {
    study: &'a Study,
    /// By their places.
    lines: BTreeMap<usize, (PeerId, Line)>,
    group: Option<Group>,
    envelopes: BTreeMap<usize, ByHolder>,
}

impl<'a> Round<'a> {
    /// Sends the model, and has the keys exchanged. `None` if too few take part: that has cost nobody
    /// anything.
    pub async fn open(
        study: &'a Study,
        holders: BTreeMap<PeerId, Line>,
        number: u32,
        model: Vec<u8>,
    ) -> Option<Self> {
        let terms = &study.terms;
        let context = masks::context(study.invitation.study, number, &model);
        let call = Call::Round {
            number,
            model: model.into(),
        };
        let mut round = Self {
            study,
            lines: holders.into_iter().enumerate().collect(),
            group: None,
            envelopes: BTreeMap::new(),
        };
        let is_own = |holder, it: &Advert| it.holder == holder && it.is_for(context);
        let adverts = Vec::from_iter(
            round
                .ask(|_| &call, patience_for(terms.vector_len()), SHORT, is_own)
                .await
                .into_values(),
        );
        round.lines = round.lines.into_values().enumerate().collect();
        if terms.aggregate == Aggregate::Masked {
            let group = Group::new(context, adverts.clone(), terms.min_holders).ok()?;
            let is_whole = |_, all: &ByHolder| {
                all.keys().copied().eq(0..adverts.len())
                    && all.values().all(|it| it.len() == ENVELOPE_BYTES)
            };
            round.envelopes = round.ask(|_| &adverts, PATIENCE, SHORT, is_whole).await;
            group.require(round.lines.len()).ok()?;
            round.group = Some(group);
        }
        (round.lines.len() >= terms.min_holders).then_some(round)
    }

    async fn ask<Q: Serialize + Send + Sync, A: Serialize + DeserializeOwned>(
        &mut self,
        question: impl Fn(usize) -> Q,
        within: Duration,
        bytes_max: usize,
        is_valid: impl Fn(PeerId, &A) -> bool,
    ) -> BTreeMap<usize, A> {
        let mut calls = Vec::new();
        for (&at, (holder, line)) in &mut self.lines {
            let question = question(at);
            calls.push(timeout(within, async move {
                line.send(&question).await.ok()?;
                Some((at, *holder, line.receive(bytes_max).await.ok()?))
            }));
        }
        let answers = join_all(calls).await.into_iter().flatten().flatten();
        let answers = BTreeMap::from_iter(
            answers
                .filter(|(_, holder, it)| is_valid(*holder, it))
                .map(|(at, _, it)| (at, it)),
        );
        self.lines.retain(|at, _| answers.contains_key(at));
        answers
    }

    async fn conclude(self, message: &(impl Serialize + Sync)) {
        join_all(Vec::from_iter(
            self.lines
                .into_values()
                .map(|(_, line)| timeout(PATIENCE, line.conclude(message))),
        ))
        .await;
    }

    /// Has the holders work, and pays those that deliver. Returns these, and their sums.
    pub async fn collect(mut self, host: &dyn Host) -> (BTreeSet<PeerId>, Result<Sums, String>) {
        let terms = &self.study.terms;
        let bytes = 8 * (terms.vector_len() + 1);
        let envelopes = std::mem::take(&mut self.envelopes);
        let within = terms.round_time() + patience_for(terms.vector_len());
        let answers = self
            .ask(
                |to| masks::addressed_to(to, &envelopes),
                within,
                bytes + SHORT,
                |_, it: &Bytes| it.len() == bytes,
            )
            .await;
        let survivors = BTreeSet::from_iter(answers.keys().copied());
        let sums = Vec::from_iter(answers.into_values().map(|it| Sum::from_bytes(&it)));
        let holders = BTreeSet::from_iter(self.lines.values().map(|(holder, _)| *holder));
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
                    .ok_or_else(|| masks::Breach::TooFew.to_string()),
            );
        };
        let signatures = self
            .ask(
                |_| &survivors,
                PATIENCE,
                SHORT,
                |_, it: &Bytes| it.len() == 64,
            )
            .await;
        let revealed = Vec::from_iter(
            self.ask(|_| &signatures, PATIENCE, SHORT, |_, _: &ByHolder| true)
                .await
                .into_values(),
        );
        self.conclude(&true).await;
        let mut sum = terms.mechanism().zeros();
        let unmask = move || {
            sums.iter().for_each(|it| sum.add(it));
            group
                .unmask(sum, &envelopes.into_keys().collect(), &survivors, &revealed)
                .map(|it| Sums::Together(it, sums.len()))
        };
        (
            holders,
            blocking(unmask)
                .await
                .map_err(|it| it.to_string())
                .and_then(|it| it.map_err(|it| it.to_string())),
        )
    }
}
