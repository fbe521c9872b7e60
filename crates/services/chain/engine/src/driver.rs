//! Settles a daemon's debts in the vault. specs/protocol/chain.md §7.
//!
//! What is owed comes from the journal, and what is paid from the chain. Each round compares these
//! two totals. So a crash can repeat a step, but never count one twice.

pub mod book;
mod cashier;
pub mod cashing;
mod deposits;
mod exchange;

use crate::Tokens;
use crate::binding::Binding;
use crate::chain::Chain;
use crate::folder::{Folder, FolderError, Settings};
use crate::key::PaymentKey;
use crate::voucher::{Lane, SignedVoucher, Voucher, lane_number};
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
    /// Why the last round could not write to the folder.
    unsaved: Option<FolderError>,
}

/// What the daemon has to do after a round.
#[derive(Debug, Default)]
pub struct Round {
    /// To be sent. They may be lost.
    pub messages: Vec<(PeerId, Vec<u8>)>,
    /// For the protocol. Peers with which nothing is secured or paid are left out.
    pub backings: BTreeMap<PeerId, Backing>,
}

/// How a driver stands, for its owner.
#[derive(Debug, Clone)]
pub struct Summary {
    /// The last final block that was read, if any was.
    pub block: Option<u64>,
    /// The owner's free funds after that block.
    pub deposited: Tokens,
    /// The vouchers that wait to be cashed, for us or as a tower.
    pub vouchers: usize,
    /// What the chain or the disk has refused. A later round tries again.
    pub problem: Option<String>,
}

impl Driver {
    /// Opens the folder of a peer that has joined `chain`. Asks nothing yet.
    pub fn open(folder: Folder, settings: Settings, chain: Chain) -> Result<Self, FolderError> {
        let key = folder.key()?;
        Ok(Self {
            binding: folder.binding()?,
            book: Book::load(&folder)?,
            cashier: Cashier::new(chain, settings.clone(), key.clone()),
            exchange: Exchange::default(),
            connected: BTreeSet::new(),
            unsaved: None,
            folder,
            settings,
            key,
        })
    }

    /// Those with which it was opened.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// As of the last round.
    pub fn summary(&self) -> Summary {
        let vault = self.cashier.vault();
        let unsaved = self.unsaved.as_ref().map(ToString::to_string);
        Summary {
            block: vault.block().map(|header| header.number.to()),
            deposited: vault.funds(self.key.address()).free,
            vouchers: self.book.vouchers().len(),
            problem: unsaved.or_else(|| self.cashier.problem().map(ToString::to_string)),
        }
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
        if signed.is_valid(self.settings.domain()) {
            self.book.hold(signed, self.cashier.vault(), now);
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
        let _ = self.save(dealings);
        let lanes = self.lanes_in_use(dealings);
        self.cashier.work(&mut self.book, lanes, now);
        let messages = self.messages(dealings, now);
        // Nothing may leave, or count as secured, that a crash would make us forget.
        self.unsaved = self.save(dealings).err();
        if self.unsaved.is_some() {
            return Round {
                messages: Vec::new(),
                backings: self.backings(false),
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
        }
    }

    /// An address is fixed with our first debt, and not only with our first voucher. So a backup
    /// that knows the debt knows the address too, whatever we sign afterwards.
    fn save(&mut self, dealings: &BTreeMap<PeerId, Dealings>) -> Result<(), FolderError> {
        self.book.save(&self.folder)?;
        let mut payees = dealings
            .iter()
            .filter(|(_, with)| with.standing.given.0 > 0);
        payees.try_for_each(|(&peer, _)| self.book.fix(&self.folder, peer))
    }

    /// Both lanes of each peer that is connected or has an open debt. With other peers, there is
    /// nothing to secure, sign or book.
    fn lanes_in_use(&self, dealings: &BTreeMap<PeerId, Dealings>) -> BTreeSet<Lane> {
        let is_open =
            |with: &Dealings| with.standing.owes_us.0 > 0 || with.standing.owed_by_us.0 > 0;
        let peers = self.book.peers().filter(|(peer, _)| {
            self.connected.contains(peer) || dealings.get(peer).is_some_and(is_open)
        });
        peers
            .flat_map(|(peer, address)| {
                [self.lane_from(peer, address), self.lane_to(peer, address)]
            })
            .collect()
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
        let lane = self.lane_to(peer, address);
        let paid = vault.lane(lane).paid;
        // Until the owner deposits, our debts remain credit. A lane in use goes on when the deposit
        // is spent, so that its payee can cash the next one.
        let is_in_use = paid.max(self.book.signed(&peer)) > Tokens(0);
        if !vault.knows(lane) || (vault.cover(lane) == Tokens(0) && !is_in_use) {
            return None;
        }
        let standing = &dealings.standing;
        // The journal has booked more than this lane has paid. So the peer was paid at another
        // address, which this folder has forgotten.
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
        // The state names no transactions, so a payment is booked with the block that shows it.
        let seen_in = |paid: Tokens| {
            let block = vault.block().filter(|_| paid > Tokens(0));
            block.map_or(Hash::default(), |header| Hash(header.hash.0))
        };
        Backing {
            secured: Credits(if is_firm { secured.0 } else { 0 }),
            reserved: Credits(if is_firm { from_peer.reserved.0 } else { 0 }),
            signed_by_us: Credits(self.book.signed(&peer).max(to_peer.paid).0),
            paid_to_us: Credits(from_peer.paid.0),
            paid_by_us: Credits(to_peer.paid.0),
            last_to_us: seen_in(from_peer.paid),
            last_by_us: seen_in(to_peer.paid),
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
