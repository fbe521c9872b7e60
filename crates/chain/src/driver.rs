//! Settles a daemon's debts in the vault. specs/chain.md §7.
//!
//! The driver keeps no totals of its own. What is owed comes from the journal, what is paid from
//! the chain, and each round compares the two. So a crash can repeat a step, but never count one
//! twice.

pub mod book;
pub mod cashing;
mod exchange;
mod reader;

use crate::Tokens;
use crate::binding::Binding;
use crate::chain::{Chain, ChainError, DEVNET};
use crate::folder::{Folder, FolderError, Settings};
use crate::key::PaymentKey;
use crate::vault::Vault;
use crate::voucher::{Lane, SignedVoucher, Voucher, lane_number};
use alloy_primitives::Address;
use book::Book;
use cashing::Batch;
use exchange::{Exchange, Message};
use pocketmesh_ledger::driver::{Backing, Dealings};
use pocketmesh_types::{Credits, Hash, PeerId};
use reader::Reader;
use std::collections::{BTreeMap, BTreeSet};

/// The work that counts as secured before its client has signed for it: a reserve pays nobody
/// without a voucher. This is a tenth of what a stranger may owe. *Guess*.
pub const ADVANCE: Tokens = Tokens(360_000_000_000_000);
/// The seconds between two readings of a public chain. A devnet is read in every round.
const READ_EVERY: u64 = 15;
/// The seconds after a transaction, or a failure to send one, before the next.
const CASH_EVERY: u64 = 30;
/// The same while the endpoints disagree, when one of them may be wasting our gas.
const CASH_ALONE_EVERY: u64 = 600;

/// The chain's side of one daemon.
///
/// Pass it the messages of other peers with [`on_message`](Self::on_message), and call
/// [`round`](Self::round) about once a second. It never signs for more than the journal says we
/// owe, and never reports anything that is not in a final block.
pub struct Driver {
    folder: Folder,
    settings: Settings,
    chain: Chain,
    key: PaymentKey,
    binding: Binding,
    book: Book,
    reader: Reader,
    exchange: Exchange,
    read_at: u64,
    cash_at: u64,
}

/// What the daemon has to do after a round.
#[derive(Debug, Default)]
pub struct Round {
    /// To be sent. They may be lost.
    pub messages: Vec<(PeerId, Vec<u8>)>,
    /// For the protocol. Peers with which nothing is secured or paid are left out.
    pub backings: BTreeMap<PeerId, Backing>,
    /// Why the chain could not be read, or vouchers not be cashed. A later round tries again.
    pub problem: Option<ChainError>,
}

impl Driver {
    /// Opens the folder of a peer that has joined `chain`. Asks nothing yet.
    pub fn open(folder: Folder, settings: Settings, chain: Chain) -> Result<Self, FolderError> {
        Ok(Self {
            key: folder.key()?,
            binding: folder.binding()?,
            book: Book::load(&folder)?,
            reader: Reader::open(&folder, &settings.contracts),
            exchange: Exchange::default(),
            read_at: 0,
            cash_at: 0,
            folder,
            settings,
            chain,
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
                if lane == Some(signed.lane()) && self.hold(signed, now) {
                    self.book.fix(&from);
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
            self.book.bind(from, binding.address);
        }
        is_valid
    }

    fn hold(&mut self, signed: SignedVoucher, now: u64) -> bool {
        let vault = self.reader.vault();
        // A signature costs nothing, but using the vault costs gas. So nobody fills our book for
        // free. If we have only not seen the deposit yet, the client sends the voucher again.
        let is_good =
            vault.funds(signed.voucher.client).is_some() && signed.is_valid(self.settings.domain());
        if is_good {
            self.book.hold(signed, vault, now);
        }
        is_good
    }

    /// Reads the chain, cashes what is due, and signs for what we owe. `dealings` must come from
    /// records that are on disk. `now` is in seconds since 1970.
    pub fn round(
        &mut self,
        connected: &BTreeSet<PeerId>,
        dealings: &BTreeMap<PeerId, Dealings>,
        now: u64,
    ) -> Result<Round, FolderError> {
        // The chain may take long to answer, and new vouchers must not wait for that.
        self.book.save(&self.folder)?;
        let problem = self.follow_chain(now).err();
        let is_bound = |peer: &PeerId| self.book.address_of(peer).is_some();
        let mut messages = self
            .exchange
            .greetings(&self.binding, connected, is_bound, now);
        for (&peer, dealings) in dealings.iter().filter(|(peer, _)| connected.contains(peer)) {
            messages.extend(
                self.pay(peer, dealings, now)
                    .map(|signed| (peer, Message::Pay(signed))),
            );
        }
        messages.extend(self.for_towers(connected, now));
        // An address must be fixed on disk before a voucher for it leaves.
        self.book.save(&self.folder)?;
        let encode =
            |message| serde_json::to_vec(&message).expect("a message has only plain fields");
        Ok(Round {
            messages: messages
                .into_iter()
                .map(|(to, message)| (to, encode(message)))
                .collect(),
            backings: self.backings(),
            problem,
        })
    }

    fn follow_chain(&mut self, now: u64) -> Result<(), ChainError> {
        // Differences, so that a clock which is put back delays nothing.
        if self.chain.id() != DEVNET && now.abs_diff(self.read_at) < READ_EVERY {
            return Ok(());
        }
        self.read_at = now;
        let waited = now.abs_diff(self.cash_at);
        let contracts = self.settings.contracts;
        let read = self.reader.read(&self.chain, &contracts, &self.folder);
        self.book.on_cashed(self.reader.vault(), now);
        if read.is_ok() && waited >= CASH_EVERY {
            let cashed = self.cash(&self.chain, self.reader.vault(), now);
            if !matches!(cashed, Ok(false)) {
                self.cash_at = now;
            }
            cashed?;
        } else if read.is_err() && waited >= CASH_ALONE_EVERY && !self.book.vouchers().is_empty() {
            // One endpoint that lies or is down must not keep us from cashing before a thaw ends.
            self.cash_at = now;
            for alone in self.chain.each_alone() {
                let vault = self.reader.hearsay(&alone, &contracts);
                if let Err(error) = vault.and_then(|vault| self.cash(&alone, &vault, now)) {
                    tracing::debug!(%error, "failed to cash through one endpoint");
                }
            }
        }
        read
    }

    /// Returns whether it has sent a transaction.
    fn cash(&self, chain: &Chain, vault: &Vault, now: u64) -> Result<bool, ChainError> {
        if self.book.vouchers().is_empty() {
            return Ok(false);
        }
        let gas = cashing::gas_cost(chain, &self.settings)?;
        let due = cashing::due(self.book.vouchers(), vault, gas, now);
        if due.is_empty() {
            return Ok(false);
        }
        let address = self.settings.contracts.vault;
        let batch = Batch::of(due, gas, &chain.head()?, address)?;
        let sent = batch.send(chain, &self.key, address)?;
        if let Some(sent) = &sent {
            let vouchers = batch.vouchers.len();
            tracing::info!(transaction = %sent.hash, vouchers, "cashing vouchers");
        }
        Ok(sent.is_some())
    }

    /// The voucher for a peer, if one is due.
    fn pay(&mut self, peer: PeerId, dealings: &Dealings, now: u64) -> Option<SignedVoucher> {
        let address = self.book.address_of(&peer)?;
        let vault = self.reader.vault();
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
        self.book.fix(&peer);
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

    fn for_towers(&mut self, connected: &BTreeSet<PeerId>, now: u64) -> Vec<(PeerId, Message)> {
        let mut messages = Vec::new();
        let vouchers = self.book.vouchers().iter().map(|held| &held.signed);
        for signed in vouchers.filter(|signed| signed.voucher.payee == self.key.address()) {
            for &tower in self
                .settings
                .towers
                .iter()
                .filter(|tower| connected.contains(tower))
            {
                if self
                    .exchange
                    .should_send(tower, signed.lane(), signed.voucher.cumulative, now)
                {
                    messages.push((tower, Message::Watch(signed.clone())));
                }
            }
        }
        messages
    }

    fn backings(&self) -> BTreeMap<PeerId, Backing> {
        let peers = self.book.peers();
        let backings = peers.map(|(peer, address)| (peer, self.backing(peer, address)));
        backings
            .filter(|(_, backing)| *backing != Backing::default())
            .collect()
    }

    fn backing(&self, peer: PeerId, address: Address) -> Backing {
        let vault = self.reader.vault();
        let lane = self.lane_from(peer, address);
        let from_peer = vault.lane(lane);
        let to_peer = vault.lane(self.lane_to(peer, address));
        // Free funds secure nothing: the client can promise them to any number of payees.
        let is_firm = self.reader.is_current() && from_peer.release_at.is_none();
        let signed = self
            .book
            .voucher(lane)
            .map_or(Tokens(0), |signed| vault.unpaid(signed));
        let secured = from_peer.reserved.min([signed, ADVANCE].into_iter().sum());
        Backing {
            secured: Credits(if is_firm { secured.0 } else { 0 }),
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
