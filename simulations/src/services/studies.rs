//! A study: its rounds, their cost in privacy, and their pay. specs/protocol/studies.md §3.
//!
//! A holder has served a round when its budget has allowed the answer. Answers have no content
//! here. `tests/sim/studies` puts the real holders and coordinator in the place of these rounds.

use super::Context;
use crate::truth::index_of;
use pocketmesh_protocol::services::studies::{Delivery, Input};
use pocketmesh_types::{
    DataId, Hash, PeerId, Service, StudyId,
    study::{Denial, Rho, Spending},
};
use std::collections::{BTreeMap, BTreeSet};

/// The nano-credits for one answer.
const PRICE: u64 = 500;

/// One study.
#[derive(Debug)]
pub struct Study {
    id: StudyId,
    researcher: PeerId,
    holders: Vec<PeerId>,
    round: u32,
    /// The holders for whose answers this round waits.
    asked: BTreeSet<PeerId>,
    /// What each holder's budget has said last.
    pub verdicts: BTreeMap<PeerId, Result<(), Denial>>,
}

impl Study {
    pub(super) fn new(researcher: PeerId, holders: &[PeerId]) -> Self {
        Self {
            id: StudyId(Hash(researcher.0)),
            researcher,
            holders: holders.to_vec(),
            round: 0,
            asked: BTreeSet::new(),
            verdicts: BTreeMap::new(),
        }
    }

    /// The ticket of every [`Input::Spend`] for this study.
    pub fn ticket(&self) -> u64 {
        index_of(&self.researcher).into()
    }

    /// One answer, as the side sees it whose partner is `peer`.
    pub fn delivery(&self, peer: PeerId) -> Delivery {
        Delivery {
            study: self.id,
            peer,
            price: PRICE,
        }
    }

    pub(super) fn begin_round(&mut self, context: &mut Context<'_>) {
        self.round += 1;
        let ticket = self.ticket();
        let spending = Spending {
            data: DataId(Hash::default()),
            budget: Rho::UNLIMITED,
            study: self.id,
            researcher: self.researcher,
            round: self.round,
            cost: Rho(1),
        };
        self.asked.clear();
        for &holder in &self.holders {
            if context.reach(self.researcher, holder).is_some() {
                self.asked.insert(holder);
                context.tell(holder, Input::Spend { ticket, spending });
            }
        }
    }

    pub(super) fn on_verdict(
        &mut self,
        context: &mut Context<'_>,
        holder: PeerId,
        verdict: Result<(), Denial>,
    ) {
        self.verdicts.insert(holder, verdict);
        if verdict.is_err() || context.reach(self.researcher, holder).is_none() {
            return;
        }
        context.served(Service::Study, holder, self.researcher, 1);
        if self.asked.remove(&holder) {
            context.tell(self.researcher, Input::Received(self.delivery(holder)));
            context.tell(holder, Input::Delivered(self.delivery(self.researcher)));
        }
    }
}
