//! Which of this device's debtors work for others. The debts of the rest buy nothing.

use pocketmesh_io::now;
use pocketmesh_protocol::Peer;
use pocketmesh_types::{
    BlobId, JobId, NoBidReason, PeerId, PerGib, Price, job::TaskLimits, limits,
};
use pocketmesh_wire::message::{Needs, Probe, ProbeReply};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// No probe of a person has this id.
const PROBE_ID: u64 = 0;
/// How often a connected debtor is asked. *Guess*.
const ASK_EVERY: Duration = Duration::from_secs(300);
/// The debtors that are remembered.
const PEERS_MAX: usize = 4096;
/// The terms of the job that they are asked about: those that `run` has by default.
const CEILING: Price = Price(1_000);
const PER_GIB: PerGib = PerGib(25_000);

/// What debtors said when they were last asked. They may lie, so it decides nothing.
#[derive(Debug, Default)]
pub struct Sellers {
    pub willing: BTreeSet<PeerId>,
    asked: BTreeMap<PeerId, Instant>,
}

impl Sellers {
    /// The question for a connected peer, if it is a debtor and one is due.
    pub fn question(&mut self, peer: &Peer, debtor: PeerId) -> Option<Probe> {
        let is_recent = |asked: &Instant| asked.elapsed() < ASK_EVERY;
        if self.asked.get(&debtor).is_some_and(is_recent)
            || peer.settlement().accounts().standing(&debtor).debt().0 == 0
        {
            return None;
        }
        self.asked.retain(|_, asked| is_recent(asked));
        self.asked.insert(debtor, Instant::now());
        let needs = Needs {
            job: JobId::default(),
            program: BlobId::default(),
            profile: pocketmesh_sandbox::profile_id().newest(),
            limits: TaskLimits::default(),
            ceiling: CEILING,
            per_gib: PER_GIB,
            expires: now() + limits::OFFER_LIFE,
        };
        Some(Probe {
            id: PROBE_ID,
            needs: Some(needs),
        })
    }

    pub fn on_reply(&mut self, from: PeerId, reply: &ProbeReply) {
        if reply.id != PROBE_ID || !self.asked.contains_key(&from) {
            return;
        }
        // A device that gives nothing says that it is paused.
        let is_refused = reply.refusal.is_some_and(|refusal| {
            use NoBidReason::{Denied, JournalFailed, Paused, PriceTooLow, Unjust};
            matches!(
                refusal.reason,
                Paused | Denied | Unjust | PriceTooLow | JournalFailed
            )
        });
        if is_refused {
            self.willing.remove(&from);
        } else if self.willing.insert(from) && self.willing.len() > PEERS_MAX {
            self.willing.pop_first();
        }
    }
}
