//! Settles a daemon's debts in the vault. specs/chain.md §7.
//!
//! What is owed comes from the journal, and what is paid from the chain. Each round compares these
//! two totals. So a crash can repeat a step, but never count one twice.

pub mod book;
mod cashier;
pub mod cashing;
mod exchange;
mod reader;

use crate::Tokens;
use crate::binding::Binding;
use crate::chain::Chain;
use crate::folder::{Folder, FolderError, Settings};
use crate::key::PaymentKey;
use crate::voucher::{Lane, SignedVoucher, Voucher, lane_number};
use crate::wallet::WalletError;
use alloy_primitives::Address;
use book::Book;
use cashier::Cashier;
use exchange::{Exchange, Message};
use pocketmesh_ledger::driver::{Backing, Dealings};
use pocketmesh_types::{Credits, Hash, PeerId};
use std::collections::{BTreeMap, BTreeSet};

/// The work that counts as secured before its client has signed for it: a reserve pays nobody
/// without a voucher. This is a tenth of what a stranger may owe. *Guess*.
pub const ADVANCE: Tokens = Tokens(360_000_000_000_000);
/// The most vouchers for one tower in a round. It would drop more.
const PER_TOWER_MAX: usize = 8;

/// The chain's side of one daemon.
///
/// Pass it the messages of other peers with [`on_message`](Self::on_message), and call
/// [`round`](Self::round) about once a second. It never signs for more than the journal says we
/// owe, and never reports anything that is not in a final block.
pub struct Driver {
    folder: Folder,
    settings: Settings,
    key: PaymentKey,
    binding: Binding,
    book: Book,
    cashier: Cashier,
    exchange: Exchange,
    /// As of the last round.
    connected: BTreeSet<PeerId>,
}

/// What the daemon has to do after a round.
#[derive(Debug, Default)]
pub struct Round {
    /// To be sent. They may be lost.
    pub messages: Vec<(PeerId, Vec<u8>)>,
    /// For the protocol. Peers with which nothing is secured or paid are left out.
    pub backings: BTreeMap<PeerId, Backing>,
    /// What the chain or the disk has refused. A later round tries again.
    pub problem: Option<WalletError>,
}

impl Driver {
    /// Opens the folder of a peer that has joined `chain`. Asks nothing yet.
    pub fn open(folder: Folder, settings: Settings, chain: Chain) -> Result<Self, FolderError> {
        let key = folder.key()?;
        Ok(Self {
            binding: folder.binding()?,
            book: Book::load(&folder)?,
            cashier: Cashier::open(&folder, chain, settings.clone(), key.clone()),
            exchange: Exchange::default(),
            connected: BTreeSet::new(),
            folder,
            settings,
            key,
        })
    }

    /// Those with which it was opened.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The peers whose [`Dealings`] the next round needs.
    pub fn peers(&self) -> Vec<PeerId> {
        self.book.peers().map(|(peer, _)| peer).collect()
    }

    /// Handles a message. One that is invalid, or of no use, is ignored.
    pub fn on_message(&mut self, from: PeerId, bytes: &[u8], now: u64) {
        match serde_json::from_slice(bytes) {
            Ok(Message::Hello(binding)) => {
                if self.bind(from, &binding) {
                    self.exchange.on_hello(from);
                }
            }
            Ok(Message::Welcome(binding)) => drop(self.bind(from, &binding)),
            Ok(Message::Pay(signed)) => {
                let client = self.book.address_of(&from);
                let lane = client.map(|client| self.lane_from(from, client));
                if lane == Some(signed.lane()) {
                    self.hold(signed, now);
                }
            }
            Ok(Message::Watch(signed)) => {
                if self.settings.watch_for.contains(&from) {
                    self.hold(signed, now);
                }
            }
            Err(error) => tracing::debug!(%from, %error, "ignored a message about the chain"),
        }
    }

    fn bind(&mut self, from: PeerId, binding: &Binding) -> bool {
        let is_valid = binding.peer == from && binding.is_valid(self.settings.domain());
        if is_valid {
            self.book.bind(from, binding.address, &self.connected);
        }
        is_valid
    }

    fn hold(&mut self, signed: SignedVoucher, now: u64) {
        let vault = self.cashier.vault();
        // If we have only not seen the deposit yet, the client sends the voucher again.
        let has_deposited = vault.funds(signed.voucher.client).is_some();
        if has_deposited && signed.is_valid(self.settings.domain()) {
            self.book.hold(signed, vault, now);
        }
    }

    /// Reads the chain, cashes what is due, and signs for what we owe. `dealings` must come from
    /// records that are on disk. `now` is in seconds since 1970.
    pub fn round(
        &mut self,
        connected: BTreeSet<PeerId>,
        dealings: &BTreeMap<PeerId, Dealings>,
        now: u64,
    ) -> Round {
        self.connected = connected;
        // The chain may take long to answer, and new vouchers must not wait for that. If this
        // fails, so does the next save.
        let _ = self.book.save(&self.folder);
        let worked = self.cashier.work(&mut self.book, &self.folder, now);
        let messages = self.messages(dealings, now);
        // Nothing may leave, or count as secured, that a crash would make us forget.
        if let Err(error) = self.book.save(&self.folder) {
            return Round {
                messages: Vec::new(),
                backings: self.backings(false),
                problem: Some(error.into()),
            };
        }
        let encode = |(to, message)| {
            (
                to,
                serde_json::to_vec(&message).expect("its keys are texts"),
            )
        };
        Round {
            messages: messages.into_iter().map(encode).collect(),
            backings: self.backings(self.cashier.is_watching()),
            problem: worked.err().map(Into::into),
        }
    }

    fn messages(
        &mut self,
        dealings: &BTreeMap<PeerId, Dealings>,
        now: u64,
    ) -> Vec<(PeerId, Message)> {
        let is_bound = |peer: &PeerId| self.book.address_of(peer).is_some();
        let mut messages = self
            .exchange
            .greetings(&self.binding, &self.connected, is_bound, now);
        for (&peer, dealings) in dealings {
            messages.extend(
                self.pay(peer, dealings, now)
                    .map(|signed| (peer, Message::Pay(signed))),
            );
        }
        let me = self.key.address();
        for &tower in self
            .settings
            .towers
            .iter()
            .filter(|tower| self.connected.contains(tower))
        {
            let vouchers = self.book.vouchers().iter().map(|held| &held.signed);
            let due = vouchers.filter(|signed| {
                let total = signed.voucher.cumulative;
                signed.voucher.payee == me
                    && self.exchange.should_send(tower, signed.lane(), total, now)
            });
            messages.extend(
                due.take(PER_TOWER_MAX)
                    .map(|signed| (tower, Message::Watch(signed.clone()))),
            );
        }
        messages
    }

    /// The voucher for a peer, if one is due.
    fn pay(&mut self, peer: PeerId, dealings: &Dealings, now: u64) -> Option<SignedVoucher> {
        let address = self
            .book
            .address_of(&peer)
            .filter(|_| self.connected.contains(&peer))?;
        let vault = self.cashier.vault();
        // Until the owner deposits, our debts remain credit.
        vault.funds(self.key.address())?;
        let lane = self.lane_to(peer, address);
        let paid = vault.lane(lane).paid;
        let standing = &dealings.standing;
        // The journal has booked more than this lane has paid. So the peer was paid at another
        // address, which a lost book has forgotten.
        if standing.settled_by_us.0 > paid.0 {
            return None;
        }
        // The peer's debt to us is set off, except for the part that it has paid in tokens.
        let cashed = vault.lane(self.lane_from(peer, address)).paid;
        let cumulative = standing
            .given
            .0
            .saturating_sub(standing.received.0.saturating_sub(cashed.0));
        if cumulative <= paid.0 || !self.exchange.should_send(peer, lane, cumulative, now) {
            return None;
        }
        self.book.on_signed(&peer, Tokens(cumulative));
        let voucher = Voucher {
            client: lane.client,
            payee: lane.payee,
            lane: lane.number,
            cumulative,
            receiptsRoot: dealings.receipts_root.0.into(),
        };
        Some(SignedVoucher::new(
            voucher,
            self.settings.domain(),
            &self.key,
        ))
    }

    fn backings(&self, is_watching: bool) -> BTreeMap<PeerId, Backing> {
        let peers = self.book.peers();
        let backings =
            peers.map(|(peer, address)| (peer, self.backing(peer, address, is_watching)));
        backings
            .filter(|(_, backing)| *backing != Backing::default())
            .collect()
    }

    fn backing(&self, peer: PeerId, address: Address, is_watching: bool) -> Backing {
        let vault = self.cashier.vault();
        let lane = self.lane_from(peer, address);
        let from_peer = vault.lane(lane);
        let to_peer = vault.lane(self.lane_to(peer, address));
        // Free funds secure nothing: the client can promise them to any number of payees.
        let is_firm = is_watching && from_peer.release_at.is_none();
        let signed = self
            .book
            .voucher(lane)
            .map_or(Tokens(0), |signed| vault.unpaid(signed));
        let secured = from_peer.reserved.min([signed, ADVANCE].into_iter().sum());
        Backing {
            secured: Credits(if is_firm { secured.0 } else { 0 }),
            signed_by_us: Credits(self.book.signed(&peer).max(to_peer.paid).0),
            paid_to_us: Credits(from_peer.paid.0),
            paid_by_us: Credits(to_peer.paid.0),
            last_to_us: Hash(from_peer.last_cashed.0),
            last_by_us: Hash(to_peer.last_cashed.0),
        }
    }

    fn lane_from(&self, peer: PeerId, client: Address) -> Lane {
        Lane {
            client,
            payee: self.key.address(),
            number: lane_number(&peer, &self.binding.peer),
        }
    }

    fn lane_to(&self, peer: PeerId, payee: Address) -> Lane {
        Lane {
            client: self.key.address(),
            payee,
            number: lane_number(&self.binding.peer, &peer),
        }
    }
}
