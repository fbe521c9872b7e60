//! What peers on a chain tell each other, and when they repeat it. specs/protocol/chain.md §7.

use crate::binding::Binding;
use crate::voucher::{Lane, SignedVoucher};
use pocketmesh_types::PeerId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// No message is acknowledged. So a voucher is sent again after this many seconds, until it is
/// paid.
const RESEND_VOUCHER: u64 = 30;
/// A peer without an address is greeted again after this many seconds. Most have no chain.
const GREET_AGAIN: u64 = 600;

/// One message, as JSON.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// The sender's address. It asks for ours, and for every voucher that we have for it.
    Hello(Binding),
    /// The answer to that.
    Welcome(Binding),
    /// From a client to its payee.
    Pay(SignedVoucher),
    /// From a payee to its tower.
    Watch(SignedVoucher),
}

/// What was sent to the peers that are connected now.
#[derive(Debug, Default)]
pub struct Exchange {
    greeted: BTreeMap<PeerId, u64>,
    /// The total that was last sent to a peer for a lane, and when.
    sent: BTreeMap<(PeerId, Lane), (u128, u64)>,
    /// Peers that wait for our answer.
    to_welcome: BTreeSet<PeerId>,
}

impl Exchange {
    /// A peer has started or reconnected, and may have lost what we sent.
    pub fn on_hello(&mut self, peer: PeerId) {
        self.to_welcome.insert(peer);
        self.sent.retain(|(to, _), _| *to != peer);
    }

    /// The greetings that are due. `is_bound` says whether we know the address of a peer.
    pub fn greetings(
        &mut self,
        ours: &Binding,
        connected: &BTreeSet<PeerId>,
        is_bound: impl Fn(&PeerId) -> bool,
        now: u64,
    ) -> Vec<(PeerId, Message)> {
        self.sent.retain(|(peer, _), _| connected.contains(peer));
        self.greeted.retain(|peer, at| {
            connected.contains(peer) && (is_bound(peer) || now.abs_diff(*at) < GREET_AGAIN)
        });
        let welcomed = std::mem::take(&mut self.to_welcome).into_iter();
        let mut messages: Vec<_> = welcomed
            .map(|peer| (peer, Message::Welcome(ours.clone())))
            .collect();
        for &peer in connected {
            self.greeted.entry(peer).or_insert_with(|| {
                messages.push((peer, Message::Hello(ours.clone())));
                now
            });
        }
        messages
    }

    /// Whether to send a voucher with this total now. If so, it counts as sent.
    pub fn should_send(&mut self, to: PeerId, lane: Lane, cumulative: u128, now: u64) -> bool {
        let is_recent =
            |&(sent, at): &(u128, u64)| sent >= cumulative && now.abs_diff(at) < RESEND_VOUCHER;
        let is_due = !self.sent.get(&(to, lane)).is_some_and(is_recent);
        if is_due {
            self.sent.insert((to, lane), (cumulative, now));
        }
        is_due
    }
}
