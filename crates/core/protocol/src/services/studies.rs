//! Studies: the privacy budgets of a holder's data, and the pay for rounds.
//! specs/protocol/studies.md §3.

mod seam;

pub use seam::{Delivery, Effect, Input, Record};

use super::deliveries;
use crate::{
    RecordId, context::Context, fleet::Fleet, services::own::is_own, settlement::Agreement,
};
use alloc::collections::BTreeMap;
use pocketmesh_types::{
    AgreementId, DataId, Service, StudyId,
    study::{Denial, Disclosure, Rho, Spending},
};

#[derive(Debug, Default)]
pub struct State {
    disclosures: BTreeMap<(DataId, StudyId), Disclosure>,
    storing: BTreeMap<RecordId, u64>,
}

impl State {
    pub fn disclosures(&self) -> &BTreeMap<(DataId, StudyId), Disclosure> {
        &self.disclosures
    }

    /// By all studies together.
    pub fn spent(&self, data: DataId) -> Rho {
        let of_data = self.disclosures.iter().filter(|((it, _), _)| *it == data);
        of_data.fold(Rho(0), |sum, (_, it)| sum.plus(it.cost))
    }

    /// 0 before the first answer.
    pub fn last_round(&self, data: DataId, study: StudyId) -> u32 {
        self.disclosures
            .get(&(data, study))
            .map_or(0, |it| it.last_round)
    }

    pub fn check(&self, spending: &Spending) -> Result<(), Denial> {
        if spending.round <= self.last_round(spending.data, spending.study) {
            Err(Denial::Answered)
        } else if self.spent(spending.data).plus(spending.cost) > spending.budget {
            Err(Denial::Spent)
        } else {
            Ok(())
        }
    }

    /// Returns the round that is to be billed or paid.
    pub(crate) fn handle(
        &mut self,
        context: &mut Context,
        fleet: &Fleet,
        input: Input,
    ) -> Option<deliveries::Input> {
        match input {
            Input::Spend { ticket, spending } => {
                self.spend(context, ticket, spending);
                None
            }
            Input::Delivered(it) | Input::Received(it) if is_own(context, fleet, it.peer) => None,
            Input::Delivered(round) => Some(deliveries::Input::Delivered(round.lot())),
            Input::Received(round) => Some(deliveries::Input::Received(round.lot())),
        }
    }

    fn spend(&mut self, context: &mut Context, ticket: u64, spending: Spending) {
        if let verdict @ Err(_) = self.check(&spending) {
            return context.emit(Effect { ticket, verdict });
        }
        let Spending {
            data,
            study,
            researcher,
            round,
            cost,
            ..
        } = spending;
        let before = self.disclosures.get(&(data, study));
        let disclosure = Disclosure {
            researcher,
            answers: before.map_or(0, |it| it.answers) + 1,
            last_round: round,
            cost: before.map_or(cost, |it| it.cost.plus(cost)),
            at: context.wall(),
        };
        // It counts from now on, so that two studies cannot both take the rest of a budget.
        self.disclosures.insert((data, study), disclosure);
        self.storing
            .insert(context.store(Record(data, study, disclosure)), ticket);
    }

    pub(crate) fn on_stored(&mut self, context: &mut Context, record: RecordId) {
        if let Some(ticket) = self.storing.remove(&record) {
            context.emit(Effect {
                ticket,
                verdict: Ok(()),
            });
        }
    }

    pub(crate) fn restore(&mut self, Record(data, study, disclosure): Record) {
        self.disclosures.insert((data, study), disclosure);
    }

    /// Whether a checkpoint needs this record.
    pub(crate) fn keeps(&self, Record(data, study, disclosure): &Record) -> bool {
        self.disclosures.get(&(*data, *study)) == Some(disclosure)
    }
}

impl Delivery {
    fn lot(self) -> deliveries::Lot {
        deliveries::Lot {
            agreement: Agreement {
                peer: self.peer,
                service: Service::Study,
                id: AgreementId(self.study.0),
            },
            units: 1,
            price: self.price,
        }
    }
}
