//! Double-entry books: every amount debited to one account is credited to another.
//! specs/protocol/ledger.md §2.
//!
//! Each entry is between two accounts of one counterparty. An amount is either *posted*, or only
//! *reserved* because it will be posted later. A posted transfer carries an id, and the same id
//! never posts twice.
//!
//! After each entry the sum of all debits equals the sum of all credits. An entry that would break
//! this, or that would overflow a sum, is refused and changes nothing. No amount is rounded.

mod account;
mod balance;
mod opening;
mod refused;
mod series;

pub use account::{Account, Book};
pub use balance::Balance;
pub use opening::Sums;
pub use refused::Refused;
pub use series::{Series, Transfer, TransferId};

use alloc::collections::{BTreeMap, BTreeSet};
use balance::{Side, Totals};
use pocketmesh_types::{Credits, PeerId, limits};
use series::{Progress, Seen};

/// Names a reservation. Ids are not reused, and no reservation outlives a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReservationId(u64);

/// An amount that is not posted yet, but already counts against the limits of both accounts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Reservation {
    peer: PeerId,
    debit: Account,
    credit: Account,
    amount: Credits,
}

/// Whether a call posted its transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Posted {
    Now,
    /// The transfer had been posted before; nothing changed.
    Before,
}

/// The accounts with one counterparty. Their size is bounded.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Counterparty {
    /// By [`Book`].
    balances: [Balance; 4],
    /// By [`Series`].
    series: [Progress; Series::COUNT],
    reservations: BTreeSet<ReservationId>,
    /// The value of [`Books::posts`] after the last transfer with this peer.
    last_post: u64,
}

impl Counterparty {
    fn is_blank(&self) -> bool {
        *self == Self::default()
    }
}

/// The books of one peer, with all its counterparties.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Books {
    revenue: Balance,
    expense: Balance,
    counterparties: BTreeMap<PeerId, Counterparty>,
    reservations: BTreeMap<ReservationId, Reservation>,
    next_reservation: u64,
    /// The number of transfers posted so far.
    posts: u64,
    totals: Totals,
}

/// How an entry changes the two balances that it touches.
#[derive(Debug, Clone, Copy)]
enum Change {
    Reserve,
    Release,
    Post,
}

impl Books {
    /// The balance of an account. It is zero for an account that was never used.
    pub fn balance(&self, account: Account) -> Balance {
        match account {
            Account::Revenue => self.revenue,
            Account::Expense => self.expense,
            Account::With(peer, book) => self
                .counterparties
                .get(&peer)
                .map(|counterparty| counterparty.balances[book as usize])
                .unwrap_or_default(),
        }
    }

    /// All counterparties.
    pub fn peers(&self) -> impl Iterator<Item = &PeerId> {
        self.counterparties.keys()
    }

    /// The id for the next transfer of this series.
    pub fn next_id(&self, peer: PeerId, series: Series) -> TransferId {
        let number = self.counterparties.get(&peer).map_or(0, |counterparty| {
            counterparty.series[series as usize].next()
        });
        TransferId {
            peer,
            series,
            number,
        }
    }

    /// Posts a transfer. Posting the same transfer again changes nothing.
    pub fn post(&mut self, transfer: Transfer) -> Result<Posted, Refused> {
        if self.is_posted(&transfer)? {
            return Ok(Posted::Before);
        }
        self.enter(
            transfer.id.peer,
            transfer.debit,
            transfer.credit,
            transfer.amount,
            Change::Post,
        )?;
        self.record_post(&transfer);
        Ok(Posted::Now)
    }

    fn is_posted(&self, transfer: &Transfer) -> Result<bool, Refused> {
        let TransferId {
            peer,
            series,
            number,
        } = transfer.id;
        let progress = self
            .counterparties
            .get(&peer)
            .map(|counterparty| &counterparty.series[series as usize]);
        match progress.map_or(Seen::of_none(number), |progress| {
            progress.seen(number, transfer)
        }) {
            Seen::Next => Ok(false),
            Seen::Before => Ok(true),
            Seen::Conflict => Err(Refused::Conflict(number)),
            Seen::Gap(expected) => Err(Refused::Gap {
                expected,
                found: number,
            }),
        }
    }

    fn record_post(&mut self, transfer: &Transfer) {
        self.posts += 1;
        let counterparty = self
            .counterparties
            .get_mut(&transfer.id.peer)
            .expect("an entry creates its counterparty");
        counterparty.last_post = self.posts;
        counterparty.series[transfer.id.series as usize].record(transfer);
    }

    /// Reserves an amount that will be posted later. It counts against the limits of both accounts
    /// until it is [void](Self::void).
    pub fn reserve(
        &mut self,
        peer: PeerId,
        debit: Account,
        credit: Account,
        amount: Credits,
    ) -> Result<ReservationId, Refused> {
        let open = self
            .counterparties
            .get(&peer)
            .map_or(0, |counterparty| counterparty.reservations.len());
        if open >= limits::RESERVATIONS_PER_PEER_MAX {
            return Err(Refused::TooManyReservations);
        }
        self.enter(peer, debit, credit, amount, Change::Reserve)?;
        let id = ReservationId(self.next_reservation);
        self.next_reservation += 1;
        self.reservations.insert(
            id,
            Reservation {
                peer,
                debit,
                credit,
                amount,
            },
        );
        self.counterparties
            .get_mut(&peer)
            .expect("an entry creates its counterparty")
            .reservations
            .insert(id);
        Ok(id)
    }

    /// Changes the amount of an open reservation.
    pub fn amend(&mut self, id: ReservationId, amount: Credits) -> Result<(), Refused> {
        let Some(reservation) = self.reservations.get(&id) else {
            return Err(Refused::NotReserved);
        };
        let Reservation {
            peer,
            debit,
            credit,
            amount: before,
        } = *reservation;
        match amount.checked_sub(before) {
            Some(more) => self.enter(peer, debit, credit, more, Change::Reserve)?,
            None => self.enter(
                peer,
                debit,
                credit,
                before.checked_sub(amount).unwrap_or_default(),
                Change::Release,
            )?,
        }
        self.reservations.insert(
            id,
            Reservation {
                peer,
                debit,
                credit,
                amount,
            },
        );
        Ok(())
    }

    /// Releases a reservation. Returns whether it was open.
    pub fn void(&mut self, id: ReservationId) -> bool {
        let Some(&reservation) = self.reservations.get(&id) else {
            return false;
        };
        let Reservation {
            peer,
            debit,
            credit,
            amount,
        } = reservation;
        self.enter(peer, debit, credit, amount, Change::Release)
            .expect("a reserved amount can be released");
        self.reservations.remove(&id);
        if let Some(counterparty) = self.counterparties.get_mut(&peer) {
            counterparty.reservations.remove(&id);
            if counterparty.is_blank() {
                self.counterparties.remove(&peer);
            }
        }
        true
    }

    /// Makes one entry. Both new balances and the totals are checked first, so that a refused entry
    /// leaves no trace.
    fn enter(
        &mut self,
        peer: PeerId,
        debit: Account,
        credit: Account,
        amount: Credits,
        change: Change,
    ) -> Result<(), Refused> {
        let is_with_peer = |account| !matches!(account, Account::With(other, _) if other != peer);
        if debit == credit || !is_with_peer(debit) || !is_with_peer(credit) {
            return Err(Refused::Accounts);
        }
        if !self.has_room_for(&peer, 0) {
            return Err(Refused::TooManyPeers);
        }
        let old_debit = self.balance(debit);
        let old_credit = self.balance(credit);
        let new_debit = change.apply(old_debit, Side::Debit, amount)?;
        let new_credit = change.apply(old_credit, Side::Credit, amount)?;
        check_limits(debit, new_debit, amount)?;
        check_limits(credit, new_credit, amount)?;
        let totals = self
            .totals
            .with(old_debit, new_debit)?
            .with(old_credit, new_credit)?;
        if !totals.are_balanced() {
            return Err(Refused::Unbalanced);
        }
        self.counterparties.entry(peer).or_default();
        self.write(debit, new_debit);
        self.write(credit, new_credit);
        self.totals = totals;
        Ok(())
    }

    fn write(&mut self, account: Account, balance: Balance) {
        match account {
            Account::Revenue => self.revenue = balance,
            Account::Expense => self.expense = balance,
            Account::With(peer, book) => {
                self.counterparties.entry(peer).or_default().balances[book as usize] = balance
            }
        }
    }

    /// Sums up every account again, and returns whether debits equal credits, posted and reserved,
    /// and match the running totals.
    pub fn are_balanced(&self) -> bool {
        let own = [self.revenue, self.expense];
        let all = own.iter().chain(
            self.counterparties
                .values()
                .flat_map(|counterparty| &counterparty.balances),
        );
        let sum = all.copied().try_fold(Totals::default(), |sum, balance| {
            sum.with(Balance::default(), balance)
        });
        sum.is_ok_and(|sum| sum == self.totals && sum.are_balanced())
    }
}

impl Change {
    fn apply(self, balance: Balance, side: Side, amount: Credits) -> Result<Balance, Refused> {
        match self {
            Self::Reserve => balance.reserve(side, amount),
            Self::Release => balance.release(side, amount),
            Self::Post => balance.post(side, amount),
        }
    }
}

/// Checks the new balance of an account.
///
/// - Nobody can owe less than nothing. So no more may leave a receivable or payable account than it
///   holds, reservations included.
/// - Each account with a peer has a limit, so that the sums over all accounts cannot overflow.
///   Otherwise one peer could block the books with an absurd promise.
fn check_limits(account: Account, new: Balance, asked: Credits) -> Result<(), Refused> {
    if matches!(account, Account::With(..)) && new.exceeds(limits::BALANCE_MAX) {
        return Err(Refused::Overflow);
    }
    let (into, out) = match account {
        Account::With(_, Book::Receivable) => {
            (new.debits, new.credits.checked_add(new.credits_reserved))
        }
        Account::With(_, Book::Payable) => {
            (new.credits, new.debits.checked_add(new.debits_reserved))
        }
        Account::Revenue
        | Account::Expense
        | Account::With(_, Book::WrittenOff | Book::Settled) => return Ok(()),
    };
    let out = out.ok_or(Refused::Overflow)?;
    if out <= into {
        return Ok(());
    }
    let held = into
        .checked_add(asked)
        .and_then(|sum| sum.checked_sub(out))
        .unwrap_or_default();
    Err(Refused::Short { held, asked })
}
