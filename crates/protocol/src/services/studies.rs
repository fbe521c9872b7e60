//! Studies: the privacy budgets of a holder's data, and the pay for rounds. specs/studies.md §3.

use super::{Machine, backoff, is_own};
use crate::{
    RecordId,
    context::Context,
    fleet::Fleet,
    settlement::{Agreement, Paid, PurchaseTerms, SaleTerms},
    timers::Timer,
};
use alloc::collections::{BTreeMap, BTreeSet};
use pocketmesh_types::{
    AgreementId, DataId, Hash, PeerId, Service, StudyId, UnitPrice, Usage, limits,
    study::{Denial, Disclosure, Rho, Spending},
};
use pocketmesh_wire::message::Bill;
use serde::{Deserialize, Serialize};

/// With [`backoff`], these take two hours. A new round or connection begins them anew.
const REMINDERS_MAX: u32 = 12;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Input {
    /// The driver may answer only after the [`Effect`] with this ticket, and then once.
    Spend { ticket: u64, spending: Spending },
    /// The researcher has, or may have, received a round of ours.
    Delivered(Delivery),
    /// A holder has delivered a round of our study.
    Received(Delivery),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delivery {
    pub study: StudyId,
    /// The other side.
    pub peer: PeerId,
    /// In nano-credits.
    pub price: u64,
}

/// Answers [`Input::Spend`]. With `Ok`, the cost is on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Effect {
    pub ticket: u64,
    pub verdict: Result<(), Denial>,
}

/// It replaces the one before it about the same two, and is never dropped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record(pub DataId, pub StudyId, pub Disclosure);

nest!(Studies: Input, Effect, Record);

#[derive(Debug, Default)]
pub struct State {
    disclosures: BTreeMap<(DataId, StudyId), Disclosure>,
    storing: BTreeMap<RecordId, u64>,
    /// Our sales that may have an unpaid bill. No later bill makes up for a study's last one.
    billed: BTreeSet<Agreement>,
    reminders: u32,
    /// The last bill of each connected holder that has overtaken its first [`Input::Received`].
    early_bills: BTreeMap<PeerId, Usage>,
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

    pub(crate) fn handle(&mut self, context: &mut Context, fleet: &Fleet, input: Input) {
        let Delivery { study, peer, price } = match input {
            Input::Spend { ticket, spending } => return self.spend(context, ticket, spending),
            Input::Delivered(delivery) | Input::Received(delivery) => delivery,
        };
        if price == 0 || is_own(context, fleet, peer) {
            return;
        }
        let agreement = Agreement {
            peer,
            service: Service::Study,
            id: AgreementId(study.0),
        };
        let price = UnitPrice {
            nano: price,
            per: 1,
        };
        match input {
            Input::Received(_) => self.buy(context, agreement, price),
            _ => self.sell(context, agreement, price),
        }
    }

    /// Confirms a round, also if its holder is away by now.
    fn buy(&mut self, context: &mut Context, agreement: Agreement, price: UnitPrice) {
        let terms = PurchaseTerms {
            price_max: price,
            smallest_bill: 1,
            new_payees_max: 10 * limits::HOLDERS_MAX,
        };
        context.settlement.buy(agreement, terms);
        let meters = context.settlement.meters_mut();
        meters.confirm(&agreement, 1, Hash::default());
        if let Some(bill) = self.early_bills.remove(&agreement.peer) {
            self.on_bill(context, agreement.peer, &bill);
        }
    }

    fn sell(&mut self, context: &mut Context, agreement: Agreement, price: UnitPrice) {
        let terms = SaleTerms {
            price,
            smallest_bill: 1,
        };
        context.settlement.sell(agreement, terms);
        if context
            .settlement
            .meters_mut()
            .served(&agreement, 1)
            .is_some()
        {
            self.billed.insert(agreement);
            self.present_bills(context, 0);
        }
    }

    pub(crate) fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        if self.billed.iter().any(|agreement| agreement.peer == peer) {
            self.present_bills(context, 0);
        }
    }

    pub(crate) fn on_timer(&mut self, context: &mut Context) {
        self.present_bills(context, self.reminders + 1);
    }

    /// Sends all unpaid bills. A repeated one does no harm, since only confirmed rounds are paid.
    fn present_bills(&mut self, context: &mut Context, reminders: u32) {
        self.billed.retain(|agreement| {
            let Some(usage) = context.settlement.meters().unpaid(agreement) else {
                return false;
            };
            if context.mesh.knows(&agreement.peer, Service::Study) {
                context.send(agreement.peer, Bill(usage));
            }
            true
        });
        self.reminders = reminders;
        if !self.billed.is_empty() && reminders < REMINDERS_MAX {
            context
                .timers
                .set(Timer::StudyBills, context.now + backoff(reminders));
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

impl Machine for State {
    fn on_bill(&mut self, context: &mut Context, from: PeerId, bill: &Usage) {
        let meters = context.settlement.meters_mut();
        if meters.is_buying(&Agreement::of(from, bill)) {
            meters.on_lasting_bill(from, bill);
        } else if context.mesh.is_connected(&from) {
            self.early_bills.insert(from, bill.clone());
        }
    }

    /// The holder has agreed to the study, and leaves it if it is not paid.
    fn on_paid(&mut self, _: &mut Context, _: Paid) {}

    fn on_disconnected(&mut self, _: &mut Context, peer: PeerId) {
        self.early_bills.remove(&peer);
    }
}
