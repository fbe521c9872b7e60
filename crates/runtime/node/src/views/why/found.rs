//! Remembers how this device learned of its peers.

use pocketmesh_types::{PeerId, Via};
use std::collections::VecDeque;

/// The peers whose discovery is remembered after they have left.
const FOUND_MAX: usize = 1024;

/// How this device learned of the last peers, the newest first.
#[derive(Debug, Default)]
pub struct Found(VecDeque<(PeerId, Via)>);

impl Found {
    pub fn add(&mut self, peer: PeerId, via: Via) {
        self.0.truncate(FOUND_MAX - 1);
        self.0.push_front((peer, via));
    }

    pub fn of(&self, peer: PeerId) -> Option<Via> {
        let mut known = self.0.iter();
        known.find_map(|&(known, via)| (known == peer).then_some(via))
    }
}
