//! The last auctions that this peer held or heard, and what became of each bid.

use super::timeline;
use crate::views::reasons::{Fate, requester, worker};
use pocketmesh_api::{BidRow, HeardAuction, HeldAuction, Market};
use pocketmesh_protocol::compute::Event;
use pocketmesh_types::{JobId, LeaseId, OfferId, PeerId, Price, TaskIndex, UnixTime, limits};
use pocketmesh_wire::{
    Message, envelope,
    message::{DeclineReason, Needs, Refusal, Standing},
};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

/// The auctions of our own that are kept. With 256 answers each, they take about 1 MiB.
const HELD_MAX: usize = 32;
/// The auctions of others that are kept.
const HEARD_MAX: usize = 256;
/// A bid has no answer after this time: the longest auction, a connection and the answer's way.
const ANSWERED_WITHIN: Duration = Duration::from_secs(20);

/// The last auctions, the newest first. Offers of others never displace our own.
#[derive(Debug, Default)]
pub struct Auctions {
    held: VecDeque<Held>,
    heard: VecDeque<Heard>,
}

/// What is kept of an offer.
#[derive(Debug)]
struct Offered {
    id: OfferId,
    requester: PeerId,
    time: UnixTime,
    needs: Needs,
    tasks: TaskIndex,
}

#[derive(Debug)]
struct Held {
    offer: Offered,
    seats: u16,
    is_open: bool,
    answers: Vec<Answer>,
}

#[derive(Debug)]
struct Heard {
    offer: Offered,
    answer: Answer,
}

/// One worker's part in an auction.
#[derive(Debug)]
struct Answer {
    worker: PeerId,
    price: Option<Price>,
    lease: Option<LeaseId>,
    lease_price: Option<Price>,
    fate: Fate,
}

impl Answer {
    fn new(worker: PeerId) -> Self {
        Self {
            worker,
            price: None,
            lease: None,
            lease_price: None,
            fate: Fate::Open,
        }
    }

    /// Takes the next step. A message that is not due changes nothing.
    fn on_message(&mut self, message: &Message) {
        match (message, self.fate, self.price) {
            (Message::Bid(bid), _, None) => {
                self.price = Some(bid.price);
                self.fate = Fate::Open;
            }
            (Message::NoBid(no_bid), _, None) => {
                self.fate = Fate::Refused(Refusal {
                    reason: no_bid.reason,
                    limit: no_bid.limit,
                });
            }
            (Message::Closing(closing), Fate::Open, Some(_)) => {
                self.fate = Fate::Ranked(closing.standing)
            }
            (Message::Lease(lease), Fate::Ranked(Standing::Won), _) if self.lease.is_none() => {
                self.lease = Some(LeaseId(envelope::id(message)));
                self.lease_price = Some(lease.price);
            }
            (Message::Decline(decline), ..) => match decline.reason {
                DeclineReason::NoRoom => self.fate = Fate::NoRoom,
                DeclineReason::NoCredit => self.fate = Fate::Unpaid,
                DeclineReason::ProgramRefused | DeclineReason::ProgramUnavailable => {
                    self.fate = Fate::NoProgram
                }
                // The worker may well have earned something before it left.
                _ => {}
            },
            _ => {}
        }
    }

    fn fate(&self, is_overdue: bool) -> Fate {
        if is_overdue && self.fate == Fate::Open && self.price.is_some() {
            Fate::Unanswered
        } else {
            self.fate
        }
    }
}

impl Auctions {
    /// This peer gossips a message about its offer `id`.
    pub fn on_published(&mut self, time: UnixTime, me: PeerId, id: OfferId, message: &Message) {
        timeline::on_sent(message);
        if let Message::Offer(offer) = message {
            self.held.truncate(HELD_MAX - 1);
            self.held.push_front(Held {
                offer: Offered {
                    id,
                    requester: me,
                    time,
                    needs: offer.into(),
                    tasks: offer.tasks,
                },
                seats: offer.seats,
                is_open: true,
                answers: Vec::new(),
            });
        } else if let Some(held) = self.held.iter_mut().find(|held| held.offer.id == id) {
            held.is_open = false;
        }
    }

    /// Notes what this peer decides about the offers of others.
    pub fn on_event(&mut self, time: UnixTime, me: PeerId, event: &Event) {
        timeline::on_event(event);
        let (offer, requester, fate) = match *event {
            Event::OfferHeard {
                offer: id,
                requester,
                needs,
                tasks,
            } => {
                let offer = Offered {
                    id,
                    requester,
                    time,
                    needs,
                    tasks,
                };
                let answer = Answer::new(me);
                self.heard.truncate(HEARD_MAX - 1);
                return self.heard.push_front(Heard { offer, answer });
            }
            Event::NotBid {
                offer,
                requester,
                refusal,
            } => (offer, requester, Fate::Refused(refusal)),
            Event::BidAnswered {
                offer,
                requester,
                honest: false,
                ..
            } => (offer, requester, Fate::Rigged),
            _ => return,
        };
        if let Some(answer) = self.answer(offer, requester, me) {
            answer.fate = fate;
        }
    }

    /// A message passes between this peer and another, in either direction.
    pub fn on_message(&mut self, from: PeerId, to: PeerId, message: &Message) {
        let answer = match message {
            Message::Bid(bid) => self.answer(bid.offer, to, from),
            Message::NoBid(no_bid) => self.answer(no_bid.offer, to, from),
            Message::Closing(closing) => self.answer(closing.offer, from, to),
            Message::Lease(lease) => self.answer(lease.offer, from, to),
            Message::Decline(decline) => {
                let ours = self.heard.iter_mut().map(|heard| &mut heard.answer);
                let theirs = self.held.iter_mut().flat_map(|held| &mut held.answers);
                ours.chain(theirs)
                    .find(|answer| answer.lease == Some(decline.lease) && answer.worker == from)
            }
            _ => None,
        };
        if let Some(answer) = answer {
            answer.on_message(message);
        }
    }

    /// A worker's part in an auction. A new worker gets one while there is room.
    fn answer(&mut self, id: OfferId, requester: PeerId, worker: PeerId) -> Option<&mut Answer> {
        // Anybody can copy an offer, so its id alone does not name an auction.
        let is_meant = |offer: &Offered| offer.id == id && offer.requester == requester;
        if let Some(heard) = self.heard.iter_mut().find(|heard| is_meant(&heard.offer)) {
            return Some(&mut heard.answer);
        }
        let Held { answers, .. } = self.held.iter_mut().find(|held| is_meant(&held.offer))?;
        let is_new = answers.iter().all(|answer| answer.worker != worker);
        if is_new && answers.len() < limits::BIDS_PER_OFFER_MAX {
            answers.push(Answer::new(worker));
        }
        answers.iter_mut().find(|answer| answer.worker == worker)
    }

    /// What became of a worker's last bid for a job of ours.
    pub fn last_bid(&self, job: &JobId, worker: &PeerId) -> Option<Fate> {
        let closed = self
            .held
            .iter()
            .filter(|held| held.offer.needs.job == *job && !held.is_open);
        closed
            .flat_map(|held| &held.answers)
            .find(|answer| answer.worker == *worker && answer.price.is_some())
            .map(|answer| answer.fate(true))
    }

    /// What each peer has answered to the offers of a job: its best answer, and of equals the first.
    pub fn answers_to(&self, job: &JobId) -> BTreeMap<PeerId, BidRow> {
        let held = self.held.iter().filter(|it| it.offer.needs.job == *job);
        let mut rows = Vec::from_iter(held.flat_map(|it| it.row().bids));
        rows.sort_by_key(|row| (row.lease_price.is_some(), row.price.is_some()));
        rows.into_iter().map(|row| (row.peer, row)).collect()
    }

    /// What became of the offers that this peer has heard within this time before `now`.
    pub fn recent(&self, now: UnixTime, within: Duration) -> impl Iterator<Item = Fate> {
        let recent = self
            .heard
            .iter()
            .filter(move |heard| heard.offer.time + within > now);
        recent.map(move |heard| heard.fate(now))
    }

    /// All auctions, for the owner.
    pub fn market(&self, now: UnixTime) -> Market {
        Market {
            held: self.held.iter().map(Held::row).collect(),
            heard: self.heard.iter().map(|heard| heard.row(now)).collect(),
        }
    }
}

impl Held {
    fn row(&self) -> HeldAuction {
        let offer = &self.offer;
        let bids = self.answers.iter().map(|answer| BidRow {
            peer: answer.worker,
            price: answer.price,
            lease_price: answer.lease_price,
            outcome: requester::of_fate(answer.fate(!self.is_open), &offer.needs),
        });
        HeldAuction {
            offer: offer.id,
            job: offer.needs.job,
            time: offer.time,
            tasks: offer.tasks,
            max_price: offer.needs.ceiling,
            seats: self.seats,
            open: self.is_open,
            bids: bids.collect(),
        }
    }
}

impl Heard {
    fn fate(&self, now: UnixTime) -> Fate {
        self.answer.fate(self.offer.time + ANSWERED_WITHIN < now)
    }

    fn row(&self, now: UnixTime) -> HeardAuction {
        let Self { offer, answer } = self;
        HeardAuction {
            offer: offer.id,
            requester: offer.requester,
            job: offer.needs.job,
            program: offer.needs.program,
            time: offer.time,
            tasks: offer.tasks,
            max_price: offer.needs.ceiling,
            price: answer.price,
            lease_price: answer.lease_price,
            outcome: worker::of_fate(self.fate(now)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::views::{reasons::tests::needs, why::earning::RECENT};
    use pocketmesh_types::Hash;
    use pocketmesh_wire::message::{Bid, Closing, Ext};

    const ME: PeerId = PeerId([1; 32]);
    const REQUESTER: PeerId = PeerId([2; 32]);
    const START: UnixTime = UnixTime(0);

    fn hear_and_bid(auctions: &mut Auctions, number: usize) -> OfferId {
        let offer = OfferId(Hash::of(&number.to_le_bytes()));
        let heard = Event::OfferHeard {
            offer,
            requester: REQUESTER,
            needs: needs(),
            tasks: 1,
        };
        auctions.on_event(START, ME, &heard);
        let bid = Bid {
            offer,
            price: Price(1),
            slots: 1,
            speed: 0,
            expires: START,
            ext: Ext::new(),
        };
        auctions.on_message(ME, REQUESTER, &bid.into());
        offer
    }

    fn after(minutes: u64, auctions: &Auctions) -> Vec<Fate> {
        let now = START + Duration::from_secs(60 * minutes);
        auctions.recent(now, RECENT).collect()
    }

    #[test]
    fn only_the_requester_answers_a_bid_and_the_answer_outlasts_ten_idle_minutes() {
        let mut auctions = Auctions::default();
        let closing = Message::from(Closing {
            offer: hear_and_bid(&mut auctions, 0),
            nonce: Hash([0; 32]),
            standing: Standing::Late,
            pricing: None,
        });
        auctions.on_message(PeerId([3; 32]), ME, &closing);
        assert_eq!(after(0, &auctions), [Fate::Open]);
        assert_eq!(after(10, &auctions), [Fate::Unanswered]);
        auctions.on_message(REQUESTER, ME, &closing);
        assert_eq!(after(10, &auctions), [Fate::Ranked(Standing::Late)]);
        assert_eq!(after(16, &auctions), []);
    }

    #[test]
    fn a_flood_of_offers_leaves_the_newest() {
        let mut auctions = Auctions::default();
        let offers: Vec<_> = (0..1000)
            .map(|number| hear_and_bid(&mut auctions, number))
            .collect();
        let heard = auctions.market(START).heard;
        assert_eq!(heard.len(), HEARD_MAX);
        assert_eq!(heard[0].offer, offers[999]);
    }
}
