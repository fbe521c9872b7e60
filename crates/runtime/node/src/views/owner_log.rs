//! What an owner reads in the daemon's log by default: one line for each event that matters.
//!
//! The command line selects these lines by the name of this module. `status` and `job list` say
//! more.

use crate::compute::job_notes::describe;
use pocketmesh_api::Finding;
use pocketmesh_protocol::{Peer, compute::Event};
use pocketmesh_types::{PeerId, text::count};
use std::collections::BTreeSet;

/// Remembers what the owner knows already, so that no line is repeated.
#[derive(Debug, Default)]
pub struct OwnerLog {
    /// The number of connected peers that was logged last. `None` before the first look.
    peers: Option<usize>,
    /// The requesters for which this device works.
    clients: BTreeSet<PeerId>,
    /// The code of the reason for which sharing is paused.
    pause: Option<String>,
    /// The questions about members that are open.
    questions: BTreeSet<String>,
}

impl OwnerLog {
    /// Logs an event of the protocol if it matters to the owner. `peer` has handled it.
    pub fn on_event(&mut self, event: &Event, peer: &Peer) {
        let line = match event {
            Event::LeaseTaken { requester, .. } => self.on_client(*requester),
            // The levels of a reduction are jobs too, but not the owner's.
            Event::JobClosed { job, .. } if peer.jobs().parent_of(job).is_some() => None,
            Event::JobClosed { .. } | Event::Reduced { .. } => {
                let described = describe(event, peer);
                described.map(|(job, text)| format!("job {}: {text}", job.short()))
            }
            _ => None,
        };
        if let Some(line) = line {
            tracing::info!("{line}");
        }
    }

    /// Logs what has changed since the last look.
    pub fn look(&mut self, peer: &Peer) {
        let connected = self.on_peers(peer.peers().count());
        let done = self.on_partners(&peer.partners(), peer.execution().executed);
        for line in connected.into_iter().chain(done) {
            tracing::info!("{line}");
        }
    }

    /// Logs a new connection at once. A lost one waits for the next look, so that a peer cannot
    /// flood the log by connecting again and again.
    pub fn on_connected(&mut self, peer: &Peer) {
        if let Some(line) = self.on_peers(peer.peers().count()) {
            tracing::info!("{line}");
        }
    }

    /// Logs that sharing is paused or goes on, if that is new.
    pub fn on_pause(&mut self, pause: Option<Finding>) {
        if self.pause.as_ref() == pause.as_ref().map(|pause| &pause.code) {
            return;
        }
        match &pause {
            Some(pause) => tracing::info!("sharing is paused: {}; {}", pause.text, pause.remedy),
            None => tracing::info!("your rules allow sharing again"),
        }
        self.pause = pause.map(|pause| pause.code);
    }

    /// Logs those of the open questions about members that are new.
    pub fn on_questions(&mut self, open: impl Iterator<Item = Finding>) {
        let open = BTreeSet::from_iter(open.map(|it| format!("{}: {}", it.text, it.remedy)));
        for question in open.difference(&self.questions) {
            tracing::warn!("{question}");
        }
        self.questions = open;
    }

    fn on_client(&mut self, requester: PeerId) -> Option<String> {
        let is_new = self.clients.insert(requester);
        is_new.then(|| format!("working for {}", requester.short()))
    }

    fn on_peers(&mut self, peers: usize) -> Option<String> {
        // Peers come and go all the time, so only a number that has doubled is news.
        let is_news = |told| peers != told && (peers == 0 || peers >= 2 * told);
        if !self.peers.is_none_or(is_news) {
            return None;
        }
        self.peers = Some(peers);
        if peers > 0 {
            Some(format!("connected to {}", count(peers as u64, "peer")))
        } else {
            Some("no peer is connected".into())
        }
    }

    fn on_partners(&mut self, partners: &BTreeSet<PeerId>, executed: u64) -> Option<String> {
        let had_clients = !self.clients.is_empty();
        self.clients.retain(|client| partners.contains(client));
        (had_clients && self.clients.is_empty()).then(|| {
            let tasks = count(executed, "task");
            format!("nobody needs this device now: {tasks} executed since the start")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_of_the_connection_are_told() {
        let mut log = OwnerLog::default();
        let told = [0, 0, 1, 2, 3, 0, 2].map(|peers| log.on_peers(peers));
        let waiting = Some("no peer is connected".to_owned());
        let connected = |text: &str| Some(text.to_owned());
        assert_eq!(
            told,
            [
                waiting.clone(),
                None,
                connected("connected to 1 peer"),
                connected("connected to 2 peers"),
                None,
                waiting,
                connected("connected to 2 peers"),
            ]
        );
    }

    #[test]
    fn each_client_is_told_once_while_it_has_work() {
        let mut log = OwnerLog::default();
        let one = PeerId([1; 32]);
        let two = PeerId([2; 32]);
        assert!(log.on_client(one).is_some());
        assert!(log.on_client(one).is_none());
        assert!(log.on_client(two).is_some());
        assert_eq!(log.on_partners(&BTreeSet::from([two]), 5), None);
        let last = log.on_partners(&BTreeSet::new(), 7).expect("a line");
        assert!(last.contains("7 tasks"), "{last}");
        assert_eq!(log.on_partners(&BTreeSet::new(), 7), None);
        assert!(log.on_client(one).is_some());
    }
}
