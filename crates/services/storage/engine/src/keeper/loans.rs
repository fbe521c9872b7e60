//! The blocks that other keepers may read here. Each loan is good for one copy, so they can cause
//! no more traffic than the client has asked for.

use crate::format::block;
use parking_lot::Mutex;
use pocketmesh_types::{Hash, PeerId};
use std::{collections::VecDeque, ops::Range};

/// Several packs, a repair and a commit for each keeper of the largest set.
const LOANS_MAX: usize = 128;

/// The loans of one locker, the oldest first.
#[derive(Default)]
pub struct Loans(Mutex<VecDeque<Loan>>);

struct Loan {
    block: Hash,
    to: PeerId,
    groups_left: usize,
}

impl Loans {
    /// Lets a peer read a block of `len` bytes once.
    pub fn grant(&self, block: Hash, len: u64, to: PeerId) {
        let mut loans = self.0.lock();
        loans.retain(|it| it.groups_left > 0 && (it.block != block || it.to != to));
        if loans.len() == LOANS_MAX {
            loans.pop_front();
        }
        loans.push_back(Loan {
            block,
            to,
            groups_left: block::groups_of(&(0..len)).len(),
        });
    }

    /// Counts a read against its loan. Returns whether there is one that covers it.
    pub fn spend(&self, block: Hash, groups: &Range<u32>, reader: PeerId) -> bool {
        // Even a read of no group gets the list.
        let cost = groups.len().max(1);
        let mut loans = self.0.lock();
        let covers =
            |it: &&mut Loan| it.block == block && it.to == reader && it.groups_left >= cost;
        let Some(loan) = loans.iter_mut().find(covers) else {
            return false;
        };
        loan.groups_left -= cost;
        true
    }
}
