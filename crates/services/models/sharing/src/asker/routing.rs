//! Picks the holder for a question: that of its conversation, or else a free and warm one.

use super::exchange::{self, Fault};
use super::{absence::Absent, call::Callee, choices::Choice};
use crate::message::{FRAMING, Offer, Question, Refusal};
use crate::queue::{Queue, Ticket};
use crate::{Host, Standing};
use futures::{StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use pocketmesh_api::{Code, Failure};
use pocketmesh_io::Framed;
use pocketmesh_models_api::sharing::AskShared;
use pocketmesh_types::answers::{Judge, Voter};
use pocketmesh_types::{Hash, PeerId};
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, VecDeque};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, timeout, timeout_at};

/// Time to reach a holder. A slower connection serves the next attempt.
const REACH_WITHIN: Duration = Duration::from_secs(10);
/// Once a holder has replied, so long may a better one take.
const GRACE: Duration = Duration::from_millis(500);
/// A holder's connection stays for the next turn of a chat.
const LINGER: Duration = Duration::from_secs(120);
const CONVERSATIONS_MAX: usize = 1024;

/// What all questions of this device share.
pub struct Router {
    host: Arc<dyn Host>,
    judge: &'static dyn Judge,
    absent: Arc<Mutex<Absent>>,
    /// By model.
    queues: Mutex<BTreeMap<Hash, Queue>>,
    uses: Mutex<BTreeMap<PeerId, Use>>,
    /// The holders that have read each recent conversation. Its answer came from the first.
    conversations: Mutex<VecDeque<(Hash, Vec<PeerId>)>>,
}

struct Use {
    /// Those under way. A holder's offer does not count the newest yet.
    questions: u16,
    last: Instant,
}

/// An open stream to the holder that is to get a question.
pub struct Seat<'a> {
    pub peer: PeerId,
    pub standing: Standing,
    pub stream: Framed,
    /// `None` if there was nothing to choose.
    offer: Option<Offer>,
    taken: Option<Taken<'a>>,
}

struct Taken<'a>(&'a Router, PeerId);

/// The holders of one question.
pub struct Route<'a> {
    router: &'a Router,
    choice: &'a Choice,
    conversation: Conversation,
    faults: Mutex<BTreeMap<PeerId, Fault>>,
}

impl Router {
    pub fn new(host: Arc<dyn Host>, judge: &'static dyn Judge) -> Self {
        Self {
            host,
            judge,
            absent: Arc::default(),
            queues: Mutex::default(),
            uses: Mutex::default(),
            conversations: Mutex::default(),
        }
    }

    /// Many questions wait here and not at the holders, where they could not move to a faster one.
    pub fn enqueue(&self, request: &AskShared) -> Ticket {
        let mut queues = self.queues.lock();
        // Requests take turns here as askers do at a holder.
        let party = PeerId(*request.job.as_bytes());
        queues.entry(request.model).or_default().join(party)
    }

    pub fn partners(&self) -> Vec<PeerId> {
        let mut uses = self.uses.lock();
        uses.retain(|_, it| it.questions > 0 || it.last.elapsed() < LINGER);
        uses.keys().copied().collect()
    }

    pub async fn route<'a>(
        &'a self,
        choice: &'a Choice,
        question: &Question,
        fleet_only: bool,
    ) -> Route<'a> {
        let mut faults = BTreeMap::new();
        for (&peer, terms) in &choice.holders {
            if terms.refuted.is_some() {
                faults.insert(peer, Fault::Refuted);
            } else if fleet_only && !self.host.standing(peer).await.is_in_fleet {
                faults.insert(peer, Fault::OutsideFleet);
            }
        }
        Route {
            router: self,
            choice,
            conversation: serde_json::from_str(&question.input).unwrap_or_default(),
            faults: faults.into(),
        }
    }

    /// This holder has answered a question, or a search.
    pub fn on_reached(&self, peer: PeerId) {
        self.absent.lock().on_reached(peer);
    }

    /// A question or a search has not reached this holder.
    pub fn on_lost(&self, peer: PeerId) {
        self.absent.lock().on_lost(peer, Instant::now());
    }

    /// Looks in the background whether an absent holder is back, for the next question.
    fn look_for(&self, peer: PeerId) {
        if !self.absent.lock().take_retry(peer, Instant::now()) {
            return;
        }
        let host = Arc::clone(&self.host);
        let absent = Arc::clone(&self.absent);
        pocketmesh_io::spawn(timeout(REACH_WITHIN, async move {
            let mut stream = Framed::new(host.open(peer).await?, FRAMING);
            exchange::offers(&mut stream).await?;
            absent.lock().on_reached(peer);
            std::io::Result::Ok(())
        }));
    }

    fn note_use(&self, peer: PeerId, change: i16) {
        let last = Instant::now();
        let mut uses = self.uses.lock();
        let before = uses.get(&peer).map_or(0, |it| it.questions);
        let questions = before.saturating_add_signed(change);
        uses.insert(peer, Use { questions, last });
    }

    /// The turns to wait, and then whether the model has to be loaded. Less is better.
    fn cost(&self, seat: &Seat<'_>) -> (u16, bool) {
        let ours = self
            .uses
            .lock()
            .get(&seat.peer)
            .map_or(0, |it| it.questions);
        let cost = |offer: &Offer| (offer.load.max(ours) / offer.parallel, !offer.is_warm);
        seat.offer.as_ref().map(cost).unwrap_or_default()
    }
}

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        self.0.note_use(self.1, -1);
    }
}

impl<'a> Route<'a> {
    /// The best holder that has not failed this question, and may vote beside the `rivals`, which
    /// have it already.
    pub async fn pick(&self, rivals: &[Voter]) -> Option<Seat<'a>> {
        let is_present = |peer: &PeerId| !self.router.absent.lock().has(*peer);
        let (_, absent): (Vec<_>, Vec<_>) =
            self.candidates(rivals).into_iter().partition(is_present);
        let present = || Vec::from_iter(self.candidates(rivals).into_iter().filter(is_present));
        for &peer in &absent {
            self.router.look_for(peer);
        }
        for peer in self.earlier_holders() {
            if present().contains(&peer)
                && let Some(seat) = self.best_of(vec![peer], rivals).await
            {
                return Some(seat);
            }
        }
        match self.best_of(present(), rivals).await {
            // A check is not worth the wait for an absent holder. An answer or a dispute is.
            None if rivals.len() != 1 => self.best_of(absent, rivals).await,
            seat => seat,
        }
    }

    pub fn are_all_away(&self) -> bool {
        let candidates = self.candidates(&[]);
        let absent = self.router.absent.lock();
        let is_away = |peer| absent.was_just_tried(peer, Instant::now());
        candidates.into_iter().all(is_away)
    }

    pub fn callee(&self, peer: PeerId) -> Callee<'a> {
        Callee {
            host: &*self.router.host,
            peer,
            is_only_one: self.candidates(&[]) == [peer],
        }
    }

    pub fn note(&self, peer: PeerId, fault: Fault) {
        tracing::debug!(model = self.choice.name, holder = %peer, %fault, "a host has not answered");
        match fault {
            Fault::Lost => self.router.on_lost(peer),
            _ => self.router.on_reached(peer),
        }
        self.faults.lock().insert(peer, fault);
    }

    /// Gives holders with passing faults another chance. Returns whether there are any.
    pub fn forgive(&self) -> bool {
        let mut faults = self.faults.lock();
        faults.extract_if(.., |_, fault| fault.may_pass()).count() > 0
    }

    /// These holders have the conversation in their memory now.
    pub fn remember(&self, holders: Vec<PeerId>) {
        for &peer in &holders {
            self.router.on_reached(peer);
        }
        let messages = &self.conversation.messages;
        if !messages.is_empty() {
            let mut conversations = self.router.conversations.lock();
            conversations.truncate(CONVERSATIONS_MAX - 1);
            conversations.push_front((self.digest(messages), holders));
        }
    }

    /// Says what has kept each holder from answering.
    pub fn failure(&self, what: &str) -> Failure {
        let faults = self.faults.lock();
        let causes = faults
            .iter()
            .map(|(peer, fault)| format!("{} {fault}", self.choice.holders[peer].name));
        let causes = Vec::from_iter(causes).join("; ");
        let has = |refusal| faults.values().any(|it| it.refusal() == Some(refusal));
        let may_pass = faults.values().any(|it| it.may_pass());
        let may_recover = [Refusal::Paused, Refusal::Busy, Refusal::Failed];
        let code = if may_pass || may_recover.into_iter().any(has) {
            Code::Unreachable
        } else if has(Refusal::Memory) || has(Refusal::Malformed) {
            Code::Invalid
        } else {
            Code::Forbidden
        };
        Failure::new(code, format!("`{}` {what}: {causes}", self.choice.name))
    }

    fn candidates(&self, rivals: &[Voter]) -> Vec<PeerId> {
        let faults = self.faults.lock();
        let holders = self.choice.holders.keys().copied();
        holders
            .filter(|peer| !faults.contains_key(peer) && rivals.iter().all(|it| it.peer != *peer))
            .collect()
    }

    /// Those of the turn before this one.
    fn earlier_holders(&self) -> Vec<PeerId> {
        let messages = &self.conversation.messages;
        let Some(answer) = messages.iter().rposition(|it| it.role == "assistant") else {
            return Vec::new();
        };
        let digest = self.digest(&messages[..answer]);
        let conversations = self.router.conversations.lock();
        let found = conversations.iter().find(|(it, _)| *it == digest);
        found.map(|(_, peers)| peers.clone()).unwrap_or_default()
    }

    fn digest(&self, messages: &[Message]) -> Hash {
        let texts = Vec::from_iter(messages.iter().map(|it| it.content.to_string()));
        let mut parts = Vec::from_iter(texts.iter().map(String::as_bytes));
        parts.push(self.choice.name.as_bytes());
        Hash::of_parts("pocketmesh conversation 1", &parts)
    }

    async fn best_of(&self, peers: Vec<PeerId>, rivals: &[Voter]) -> Option<Seat<'a>> {
        // Asking for the load takes a round trip.
        let compares = peers.len() > 1;
        let mut replies = FuturesUnordered::new();
        for peer in peers {
            replies.push(async move {
                let seat = timeout(REACH_WITHIN, self.open(peer, compares)).await;
                let seat = seat.unwrap_or(Err(Fault::Lost));
                seat.map_err(|fault| self.note(peer, fault)).ok()
            });
        }
        let mut seats = Vec::new();
        let mut deadline = Instant::now() + 2 * REACH_WITHIN;
        while let Ok(Some(reply)) = timeout_at(deadline, replies.next()).await {
            let Some(seat) = reply else { continue };
            let voter = seat.standing.voter(seat.peer);
            if self.router.judge.may_vote(&voter, rivals) {
                let is_ideal = self.router.cost(&seat) == (0, false);
                seats.push(seat);
                if is_ideal {
                    break;
                }
                deadline = deadline.min(Instant::now() + GRACE);
            }
        }
        // A trusted holder needs no second one.
        let rank = |seat: &Seat<'_>| (self.router.cost(seat), !seat.standing.is_trusted);
        let mut best = seats.into_iter().min_by_key(rank)?;
        self.router.note_use(best.peer, 1);
        best.taken = Some(Taken(self.router, best.peer));
        Some(best)
    }

    async fn open(&self, peer: PeerId, asks_load: bool) -> Result<Seat<'a>, Fault> {
        let host = &self.router.host;
        self.router.note_use(peer, 0);
        let mut stream = Framed::new(host.open(peer).await?, FRAMING);
        let mut offer = None;
        if asks_load {
            let mut offers = exchange::offers(&mut stream).await?.into_iter();
            offer = offers.find(|offer| offer.model == self.choice.model);
            if offer.as_ref().ok_or(Refusal::NotShared)?.is_paused {
                return Err(Refusal::Paused.into());
            }
        }
        Ok(Seat {
            peer,
            standing: host.standing(peer).await,
            stream,
            offer,
            taken: None,
        })
    }
}

/// Empty unless a question is a single chat.
#[derive(Default, Deserialize)]
struct Conversation {
    messages: Vec<Message>,
}

#[derive(Deserialize)]
struct Message {
    role: String,
    #[serde(default)]
    content: Value,
}
