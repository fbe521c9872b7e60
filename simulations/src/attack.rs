//! Attackers: how dishonest peers tamper with their sandboxes and messages.
//!
//! An attacker's state machine is the real one. Only what goes in and what comes out is changed.

use crate::{
    engine::{self, MS, SECOND, sandbox::Conduct},
    plant::Plant,
    sandbox::Task,
    scenario::Behaviour,
    sealing, truth,
    world::{Scheduled, World},
};
use pocketmesh_protocol::Input;
use pocketmesh_types::{
    Bytes, ClaimId, JobId, LeaseId, OfferId, Outcome, Statement, TaskIndex, TaskInput, limits,
};
use pocketmesh_wire::{
    Message, Payment, Verified,
    message::{Bid, Committed, EndReason, Void},
};
use std::collections::{BTreeMap, BTreeSet};

/// How long a copier or clique member delays a result, hoping to learn more.
const PATIENCE: u64 = 2 * SECOND;
/// The wrong result that all members of the clique agree on.
const CLIQUE_TWIST: u64 = 0xc11c;

/// What an attacker learns that sees every message. Recorded only while there are copiers, or a
/// planted bug needs it.
#[derive(Debug, Default)]
pub struct Wiretap {
    pub on: bool,
    commits: BTreeMap<(JobId, TaskIndex), Committed>,
    claims: BTreeMap<(JobId, TaskIndex), Outcome>,
    twists: BTreeMap<(u32, TaskIndex), u64>,
    leaked: BTreeMap<(u32, TaskIndex), ()>,
    later_bids: BTreeMap<OfferId, u32>,
    /// Results that a copier took from others.
    pub copied: BTreeSet<(u32, u32, TaskIndex)>,
}

impl Wiretap {
    /// The twist of the first wrong result for a task.
    pub fn first_twist(&self, job: u32, task: TaskIndex) -> Option<u64> {
        self.twists.get(&(job, task)).copied()
    }
}

/// What the members of the clique share.
#[derive(Debug, Default)]
pub struct Clique {
    /// The members that hold a seat of each task.
    holders: BTreeMap<(u32, TaskIndex), BTreeSet<u32>>,
    /// The job of each lease.
    leases: BTreeMap<LeaseId, u32>,
    /// Whether the clique cheats on a task. The first member that must answer decides.
    decided: BTreeMap<(u32, TaskIndex), bool>,
    /// The lies that an honest worker has got to check.
    doomed: BTreeSet<(u32, TaskIndex)>,
}

impl World {
    /// Decides what a peer makes of a task that has finished.
    pub(crate) fn conduct(&mut self, at: u32, task: &Task) -> Conduct {
        use Behaviour as B;
        let facts = &self.truth.jobs[task.job as usize];
        if facts.requester == at {
            // A requester's own runs decide disputes for itself: cheating would only harm it.
            return Conduct::Claim(self.honest_result(at, task));
        }
        let own_twist = 1 + u64::from(at);
        let delivered = self.nodes[at as usize].delivered;
        let twist = match self.truth.peers[at as usize].behaviour {
            B::Wrong | B::HitAndRun => own_twist,
            B::Inflating(factor) => return self.inflate(at, task, factor),
            B::Sometimes(share) if self.rng.sandbox.chance(share) => own_twist,
            B::Sleeper(honest_for) if delivered >= honest_for => own_twist,
            B::Lazy => return Conduct::Claim(truth::result(facts, &[0; 32], 0)),
            B::NoShow => return Conduct::Never,
            B::Copier => return self.copy(at, task),
            B::Clique(share) => return self.collude(at, task, share),
            _ => 0,
        };
        if twist == 0 {
            return Conduct::Claim(self.honest_result(at, task));
        }
        self.wiretap
            .twists
            .entry((task.job, task.task))
            .or_insert(twist);
        Conduct::Claim(truth::result(
            &self.truth.jobs[task.job as usize],
            &task.seed,
            twist,
        ))
    }

    /// The correct result, with more fuel than it burned.
    fn inflate(&mut self, at: u32, task: &Task, factor: f64) -> Conduct {
        let mut executed = self.honest_result(at, task);
        executed.outcome.fuel.0 = (executed.outcome.fuel.0 as f64 * factor) as u64;
        Conduct::Claim(executed)
    }

    /// Copies a result that another worker has claimed. Waits once for one, and then guesses.
    fn copy(&mut self, at: u32, task: &Task) -> Conduct {
        let facts = &self.truth.jobs[task.job as usize];
        let seen = self.wiretap.claims.get(&(facts.id, task.task));
        let leaked = self.plant == Some(Plant::OpenCommits)
            && self.wiretap.leaked.contains_key(&(task.job, task.task));
        if seen.is_some() || leaked {
            self.wiretap.copied.insert((at, task.job, task.task));
            return Conduct::Claim(truth::result(facts, &task.seed, 0));
        }
        let guess = || truth::result(facts, &task.seed, 1 + u64::from(at));
        if task.waited == 0 {
            Conduct::Wait(PATIENCE)
        } else {
            Conduct::Claim(guess())
        }
    }

    /// Cheats only where the clique holds every seat that counts. The first member that must answer
    /// decides for all.
    fn collude(&mut self, at: u32, task: &Task, share: f64) -> Conduct {
        let key = (task.job, task.task);
        if self.group(at).leaves_when_drawn && self.clique.doomed.contains(&key) {
            self.schedule_new_identity(at);
            return Conduct::Never;
        }
        let facts = &self.truth.jobs[task.job as usize];
        let seats = facts.policy.seats();
        let held = self.clique.holders.get(&key).map_or(0, BTreeSet::len);
        let cheats = match self.clique.decided.get(&key) {
            Some(&decided) => decided,
            None if held >= seats => self.rng.sandbox.chance(share),
            None if task.waited == 0 => return Conduct::Wait(PATIENCE),
            None => false,
        };
        self.clique.decided.insert(key, cheats);
        let facts = &self.truth.jobs[task.job as usize];
        let executed = if cheats {
            truth::result(facts, &task.seed, CLIQUE_TWIST)
        } else {
            self.honest_result(at, task)
        };
        Conduct::Claim(executed)
    }

    /// Changes a message that the protocol sends, or suppresses it, according to the peer's
    /// behaviour.
    pub(crate) fn tamper(
        &mut self,
        from: u32,
        message: Message,
        attached: Vec<Bytes>,
    ) -> Option<(Message, Vec<Bytes>)> {
        match (self.truth.peers[from as usize].behaviour, message) {
            (Behaviour::Withholder, Message::Claim(_))
            | (Behaviour::NeverPays, Message::Verdicts(_)) => None,
            (Behaviour::NeverAnswers, Message::Closing(_) | Message::Lease(_)) => None,
            (Behaviour::NeverPays, Message::Payment(payment)) if !is_ack(&payment) => None,
            (Behaviour::Voider, Message::Verdicts(verdicts)) => {
                let task = *verdicts.accepted.first()?;
                let number = self.truth.number_of(&verdicts.job)?;
                let outcome = truth::result(&self.truth.jobs[number as usize], &[2; 32], 0).outcome;
                let void = Void {
                    job: verdicts.job,
                    lease: verdicts.lease,
                    task,
                    claim: ClaimId::default(),
                    input: TaskInput::None,
                    outcome,
                };
                Some((void.into(), attached))
            }
            (Behaviour::Copier, Message::Commit(mut commit)) => {
                for row in &mut commit.commits {
                    let number = self.truth.number_of(&commit.job).unwrap_or_default();
                    if !self.wiretap.copied.contains(&(from, number, row.task))
                        && let Some(seen) = self.wiretap.commits.get(&(commit.job, row.task))
                    {
                        *row = *seen;
                    }
                }
                Some((commit.into(), attached))
            }
            (_, message) => Some((message, attached)),
        }
    }

    /// Records what copiers can overhear on the wire.
    pub(crate) fn eavesdrop(&mut self, from: u32, message: &Message) {
        if !self.wiretap.on
            || matches!(self.truth.peers[from as usize].behaviour, Behaviour::Copier)
        {
            return;
        }
        match message {
            Message::Commit(commit) => {
                let number = self.truth.number_of(&commit.job).unwrap_or_default();
                for &row in &commit.commits {
                    self.wiretap
                        .commits
                        .entry((commit.job, row.task))
                        .or_insert(row);
                    self.wiretap.leaked.insert((number, row.task), ());
                }
            }
            Message::Claim(claim) => {
                for row in &claim.results {
                    self.wiretap
                        .claims
                        .entry((claim.job, row.task))
                        .or_insert(row.outcome);
                }
            }
            _ => {}
        }
    }

    /// What an attacker learns from a message beside what its protocol does with it: a clique
    /// member learns which seats it holds, and a whitewasher that it was refuted.
    pub(crate) fn overhear(&mut self, at: u32, message: &Verified<Message>) {
        let who = &self.truth.peers[at as usize];
        let is_member = matches!(who.behaviour, Behaviour::Clique(_));
        let is_watched = is_member || self.plan.peers.iter().any(|it| it.leaves_when_drawn);
        match &message.content {
            Message::Lease(lease) if is_watched => {
                let number = self.truth.number_named(&lease.job.name);
                self.clique.leases.insert(LeaseId(message.id), number);
            }
            Message::Assign(assign) if is_watched => {
                let Some(&job) = self.clique.leases.get(&assign.lease) else {
                    return;
                };
                for assigned in &assign.tasks {
                    let key = (job, assigned.task);
                    if is_member {
                        self.clique.holders.entry(key).or_default().insert(at);
                    } else if self.clique.decided.get(&key) == Some(&true) {
                        self.clique.doomed.insert(key);
                    }
                }
            }
            Message::Payment(payment)
                if who.behaviour == Behaviour::HitAndRun && !is_ack(payment) =>
            {
                self.schedule_new_identity(at)
            }
            Message::Void(_) if who.whitewash || self.plant == Some(Plant::FreshName) => {
                self.schedule_new_identity(at)
            }
            Message::LeaseEnd(end) if who.whitewash && end.reason == EndReason::Refuted => {
                self.schedule_new_identity(at)
            }
            _ => {}
        }
    }

    fn schedule_new_identity(&mut self, at: u32) {
        let incarnation = self.core.host(at).incarnation;
        self.core
            .schedule(100 * MS, Scheduled::NewIdentity { at, incarnation });
    }

    /// A planted bug: whether a bid arrives before the auction has enough of them.
    pub(crate) fn is_among_first(&mut self, from: u32, offer: OfferId) -> bool {
        if self.group(from).bid_delay_ms == 0 {
            return true;
        }
        let at_once = self.plan.peers.iter().filter(|it| it.bid_delay_ms == 0);
        let first: u32 = at_once.map(|group| group.count).sum();
        let later = self.wiretap.later_bids.entry(offer).or_default();
        *later += 1;
        (first + *later) as usize <= limits::BIDS_WANTED
    }

    /// A planted bug: a copy of a bid, from a peer that does not exist.
    pub(crate) fn phantom_bid(&mut self, to: u32, from: u32, bid: Bid) {
        let mut name = self.core.host(from).id;
        name.0[0] ^= 0xff;
        let message = Verified {
            signer: name,
            id: pocketmesh_wire::envelope::id(&bid.clone().into()),
            content: bid.into(),
            attached: Vec::new(),
        };
        let from = name;
        engine::handle_input(self, to, Input::MessageReceived { from, message });
    }
}

fn is_ack(payment: &Payment) -> bool {
    let last = payment.statements.last();
    let opened = last.and_then(|last| sealing::open(last).ok());
    opened.is_some_and(|signed| matches!(signed.statement, Statement::PaymentAck(_)))
}
