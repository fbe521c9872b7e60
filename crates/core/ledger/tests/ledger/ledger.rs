//! The promises of specs/protocol/ledger.md: in whatever order entries arrive, no credit is created
//! or lost, and no assignment is paid twice.

use pocketmesh_ledger::{
    Accounts, Entry,
    accounts::{Applied, Favours, Gift, Wrong},
    books::{Account, Book, Books, Posted, Refused, ReservationId, Series, Transfer},
    channels::Broken,
    record::{Content, Debtor, Opened},
    seats::Taken,
};
use pocketmesh_types::{
    AgreementId, Charge, Credits, Fuel, Hash, JobId, Lane, LeaseId, PaymentAck, PeerId, PerGib,
    Price, Receipt, ReceiptId, Service, TaskCharge, Usage, Voucher, VoucherId, limits,
};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

fn peer(number: u8) -> PeerId {
    PeerId([number; 32])
}

fn with(number: u8, book: Book) -> Account {
    Account::With(peer(number), book)
}

/// The next transfer by which a peer owes us `amount`.
fn transfer(books: &Books, number: u8, amount: u128) -> Transfer {
    Transfer {
        id: books.next_id(peer(number), Series::Received),
        debit: with(number, Book::Receivable),
        credit: Account::Revenue,
        amount: Credits(amount),
    }
}

/// Reserves what a peer will owe us.
fn reserve(books: &mut Books, number: u8, amount: u128) -> Result<ReservationId, Refused> {
    let debit = with(number, Book::Receivable);
    books.reserve(peer(number), debit, Account::Revenue, Credits(amount))
}

#[test]
fn a_transfer_posts_once_and_its_id_cannot_be_reused() {
    let mut books = Books::default();
    let first = transfer(&books, 1, 5);
    assert_eq!(books.post(first), Ok(Posted::Now));
    assert_eq!(books.post(first), Ok(Posted::Before));
    let mut other = first;
    other.amount = Credits(6);
    assert_eq!(books.post(other), Err(Refused::Conflict(0)));
    let mut ahead = first;
    ahead.id.number = 3;
    assert_eq!(
        books.post(ahead),
        Err(Refused::Gap {
            expected: 1,
            found: 3
        })
    );
    for _ in 0..100 {
        books.post(transfer(&books, 1, 1)).unwrap();
    }
    assert_eq!(
        books.post(first),
        Ok(Posted::Before),
        "forgotten long ago, and still not posted again"
    );
    assert_eq!(books.balance(Account::Revenue).credits, Credits(105));
}

#[test]
fn a_reservation_counts_at_once_until_it_is_void() {
    let mut books = Books::default();
    let debit = with(1, Book::Receivable);
    let [first, second] = [10, 20].map(|amount| reserve(&mut books, 1, amount).unwrap());
    assert_eq!(books.balance(debit).debits_reserved, Credits(30));
    assert!(books.void(second) && !books.void(second));
    assert_eq!(books.balance(debit).debits_reserved, Credits(10));
    assert_eq!(
        books.amend(second, Credits(5)),
        Err(Refused::NotReserved),
        "a void reservation cannot be amended"
    );
    assert!(books.void(first));
    let balance = books.balance(debit);
    assert_eq!(
        (balance.debits, balance.debits_reserved),
        (Credits(0), Credits(0))
    );
    assert!(books.are_balanced());
}

#[test]
fn each_reserved_amount_replaces_the_one_before_and_zero_leaves_no_account() {
    let mut accounts = Accounts::new(peer(1));
    for (ours, theirs) in [(5, 0), (7, 3), (2, 9), (0, 1)] {
        accounts.set_under_way(peer(2), Debtor::Us, Credits(ours));
        accounts.set_under_way(peer(2), Debtor::Them, Credits(theirs));
        let standing = accounts.standing(&peer(2));
        assert_eq!(
            (standing.reserved_for_it, standing.reserved_by_us),
            (Credits(ours), Credits(theirs))
        );
        assert_eq!(
            standing.debt(),
            Credits(theirs),
            "what will be owed counts as owed"
        );
        assert!(accounts.books().are_balanced());
    }
    accounts.set_under_way(peer(2), Debtor::Them, Credits(u128::MAX));
    assert_eq!(
        accounts.standing(&peer(2)).reserved_by_us,
        Credits(1),
        "an amount that overflows changes nothing"
    );
    accounts.set_under_way(peer(2), Debtor::Them, Credits(0));
    assert_eq!(accounts.books().peers().count(), 0);
}

#[test]
fn a_void_reservation_leaves_no_account_behind() {
    let mut books = Books::default();
    let id = reserve(&mut books, 1, 1).unwrap();
    assert_eq!(books.peers().count(), 1);
    books.void(id);
    assert_eq!(books.peers().count(), 0);
}

#[test]
fn reservations_with_one_peer_are_bounded() {
    let mut books = Books::default();
    for _ in 0..limits::RESERVATIONS_PER_PEER_MAX {
        reserve(&mut books, 1, 1).unwrap();
    }
    assert_eq!(reserve(&mut books, 1, 1), Err(Refused::TooManyReservations));
    assert!(reserve(&mut books, 2, 1).is_ok());
}

#[test]
fn an_overflow_is_refused_and_changes_nothing() {
    let mut books = Books::default();
    books
        .post(transfer(&books, 1, limits::BALANCE_MAX))
        .unwrap();
    let before = books.clone();
    for amount in [1, u128::MAX] {
        assert_eq!(
            books.post(transfer(&books, 1, amount)),
            Err(Refused::Overflow)
        );
        assert_eq!(books, before);
    }
    let other = books.post(transfer(&books, 2, 1));
    assert_eq!(other, Ok(Posted::Now), "other peers are not affected");
}

#[test]
fn no_debt_is_negative_and_accounts_of_two_peers_do_not_mix() {
    let mut books = Books::default();
    books.post(transfer(&books, 1, 5)).unwrap();
    let id = books.next_id(peer(1), Series::Closing);
    let off = Transfer {
        id,
        debit: with(1, Book::WrittenOff),
        credit: with(1, Book::Receivable),
        amount: Credits(6),
    };
    assert_eq!(
        books.post(off),
        Err(Refused::Short {
            held: Credits(5),
            asked: Credits(6)
        })
    );
    for credit in [with(2, Book::Receivable), off.debit] {
        let mixed = Transfer { credit, ..off };
        assert_eq!(books.post(mixed), Err(Refused::Accounts), "{credit:?}");
    }
}

#[derive(Debug, Clone)]
enum Step {
    Post {
        peer: u8,
        kind: u8,
        amount: u128,
        again: bool,
    },
    Reserve {
        peer: u8,
        kind: u8,
        amount: u128,
    },
    Amend {
        which: usize,
        amount: u128,
    },
    Void {
        which: usize,
    },
}

fn amounts() -> impl Strategy<Value = u128> {
    let max = limits::BALANCE_MAX;
    prop_oneof![
        6 => 0..1_000_u128,
        2 => (max - 50)..=(max + 50),
        1 => Just(max / 2),
        1 => (u128::MAX - 50)..=u128::MAX,
    ]
}

fn steps() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (0..3_u8, 0..6_u8, amounts(), any::<bool>())
            .prop_map(|(peer, kind, amount, again)| Step::Post { peer, kind, amount, again }),
        3 => (0..3_u8, 0..6_u8, amounts())
            .prop_map(|(peer, kind, amount)| Step::Reserve { peer, kind, amount }),
        2 => (0..40_usize, amounts()).prop_map(|(which, amount)| Step::Amend { which, amount }),
        1 => (0..40_usize).prop_map(|which| Step::Void { which }),
    ]
}

/// Every kind of entry that the accounts make: its series, its debit and its credit.
fn entry_of(number: u8, kind: u8) -> (Series, Account, Account) {
    let receivable = with(number, Book::Receivable);
    let payable = with(number, Book::Payable);
    match kind {
        0 => (Series::Received, receivable, Account::Revenue),
        1 => (Series::Given, Account::Expense, payable),
        2 => (Series::Netting, payable, receivable),
        3 => (Series::Closing, with(number, Book::WrittenOff), receivable),
        4 => (Series::Closing, with(number, Book::Settled), receivable),
        _ => (Series::Closing, payable, with(number, Book::Settled)),
    }
}

fn sums(books: &Books) -> [u128; 4] {
    let every = [
        Book::Receivable,
        Book::Payable,
        Book::WrittenOff,
        Book::Settled,
    ];
    let accounts = (0..3).flat_map(|number| every.map(|book| with(number, book)));
    let all = accounts
        .chain([Account::Revenue, Account::Expense])
        .map(|account| books.balance(account));
    all.fold([0; 4], |[a, b, c, d], balance| {
        [
            a + balance.debits.0,
            b + balance.credits.0,
            c + balance.debits_reserved.0,
            d + balance.credits_reserved.0,
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    /// Debits equal credits after every step, whether it was accepted or refused. A refused step
    /// changes nothing, and no debt is negative.
    #[test]
    fn nothing_is_created_or_lost(steps in prop::collection::vec(steps(), 1..60)) {
        let mut books = Books::default();
        let mut reserved: Vec<ReservationId> = Vec::new();
        for step in steps {
            let before = books.clone();
            let refused = match step {
                Step::Post { peer: number, kind, amount, again } => {
                    let (series, debit, credit) = entry_of(number, kind);
                    let id = books.next_id(peer(number), series);
                    let transfer = Transfer { id, debit, credit, amount: Credits(amount) };
                    let posted = books.post(transfer);
                    if again && posted.is_ok() {
                        let after = books.clone();
                        prop_assert_eq!(books.post(transfer), Ok(Posted::Before));
                        prop_assert_eq!(&books, &after);
                    }
                    posted.is_err()
                }
                Step::Reserve { peer: number, kind, amount } => {
                    let (_, debit, credit) = entry_of(number, kind);
                    let id = books.reserve(peer(number), debit, credit, Credits(amount));
                    reserved.extend(id);
                    id.is_err()
                }
                Step::Amend { which, amount } => reserved
                    .get(which)
                    .is_some_and(|id| books.amend(*id, Credits(amount)).is_err()),
                Step::Void { which } => reserved.get(which).is_some_and(|id| !books.void(*id)),
            };
            if refused {
                prop_assert_eq!(&books, &before);
            }
            let [debits, credits, debits_reserved, credits_reserved] = sums(&books);
            prop_assert_eq!((debits, debits_reserved), (credits, credits_reserved));
            prop_assert!(books.are_balanced());
            for number in 0..3 {
                let owed = books.balance(with(number, Book::Receivable));
                let due = books.balance(with(number, Book::Payable));
                prop_assert!(owed.credits <= owed.debits && due.debits <= due.credits);
            }
        }
    }
}

fn job(number: u8) -> JobId {
    JobId(Hash::of(&[number]))
}

fn receipt(client: u8, payee: u8, of: u8, tasks: Vec<(u32, u32)>, fuel: u64) -> Receipt {
    receipt_in(job(of), client, payee, tasks, fuel)
}

fn receipt_in(job: JobId, client: u8, payee: u8, tasks: Vec<(u32, u32)>, fuel: u64) -> Receipt {
    Receipt {
        client: peer(client),
        payee: peer(payee),
        lane: Lane(0),
        charge: Charge::Tasks(TaskCharge {
            job,
            lease: LeaseId(Hash::of(&[client, payee])),
            tasks,
            fuel: Fuel(fuel),
            price: Price(3),
            results: Hash::of(b"results"),
            ..TaskCharge::default()
        }),
    }
}

fn id_of(receipt: &Receipt) -> ReceiptId {
    ReceiptId(Hash::of(format!("{receipt:?}").as_bytes()))
}

/// The payment that `payer` makes for these receipts.
fn payment(payer: &Accounts, receipts: Vec<Receipt>) -> Opened {
    let client = payer.me();
    let payee = receipts[0].payee;
    let receipts: Vec<_> = receipts
        .into_iter()
        .map(|receipt| (id_of(&receipt), receipt))
        .collect();
    let totals = receipts
        .iter()
        .map(|(id, receipt)| (*id, receipt.total().unwrap()));
    let next = payer.given(&payee, Lane(0)).0.with(totals).unwrap();
    let voucher = Voucher {
        client,
        payee,
        lane: Lane(0),
        cumulative: next.cumulative(),
        receipts_root: next.root(),
    };
    Opened { receipts, voucher }
}

/// A receipt of peer 1 to peer 2 over 300 atto-credits, for a range of tasks of a job.
fn for_tasks(of: u8, start: u32, end: u32) -> Receipt {
    receipt(1, 2, of, vec![(start, end)], 100)
}

/// Enters the payment for these receipts at the payer.
fn pay(payer: &mut Accounts, receipts: Vec<Receipt>) -> Result<Applied, Wrong> {
    payer.apply(&Entry::Paid(payment(payer, receipts)))
}

/// The refusal of the receipt `at`, for a range of job 0 with an assignment that is taken.
fn taken_before(at: usize, start: u32, end: u32) -> Wrong {
    let job = job(0);
    let source = Taken::Before { job, start, end };
    Wrong::Seat { at, source }
}

#[test]
fn mutual_debts_are_set_off_on_both_sides_alike() {
    let mut a = Accounts::new(peer(1));
    let mut b = Accounts::new(peer(2));
    let by_a = payment(&a, vec![for_tasks(0, 0, 5)]);
    a.apply(&Entry::Paid(by_a.clone())).unwrap();
    b.apply(&Entry::Received(by_a)).unwrap();
    assert_eq!(a.standing(&peer(2)).owed_by_us, Credits(300));
    assert_eq!(b.standing(&peer(1)).owes_us, Credits(300));
    let by_b = payment(&b, vec![receipt(2, 1, 1, vec![(0, 1)], 120)]);
    b.apply(&Entry::Paid(by_b.clone())).unwrap();
    a.apply(&Entry::Received(by_b)).unwrap();
    let of_b = a.standing(&peer(2));
    let of_a = b.standing(&peer(1));
    assert_eq!((of_b.owes_us, of_b.owed_by_us), (Credits(60), Credits(0)));
    assert_eq!((of_a.owes_us, of_a.owed_by_us), (Credits(0), Credits(60)));
    let write_off = |amount| Entry::WrittenOff(peer(2), Credits(amount));
    let settle = |number, debtor, amount| Entry::Settled(peer(number), debtor, Credits(amount));
    assert_eq!(a.apply(&write_off(20)), Ok(Applied::Now));
    assert_eq!(a.apply(&settle(2, Debtor::Them, 40)), Ok(Applied::Now));
    assert_eq!(a.standing(&peer(2)).owes_us, Credits(0));
    let beyond = a.apply(&write_off(1));
    assert!(matches!(beyond, Err(Wrong::Books(Refused::Short { .. }))));
    assert_eq!(b.apply(&settle(1, Debtor::Us, 60)), Ok(Applied::Now));
    assert!(a.books().are_balanced() && b.books().are_balanced());
}

/// Peer 1 pays peer 2 for this fuel, or the other way round. Returns the favours at peer 1.
fn work(both: &mut [Accounts; 2], client: usize, task: u32, fuel: u64) -> [u64; 2] {
    let [from, to] = [1 + client as u8, 2 - client as u8];
    let paid = payment(
        &both[client],
        vec![receipt(from, to, from, vec![(task, task + 1)], fuel)],
    );
    both[client].apply(&Entry::Paid(paid.clone())).unwrap();
    both[1 - client].apply(&Entry::Received(paid)).unwrap();
    let [ours, theirs] = [both[0].favours(&peer(2)), both[1].favours(&peer(1))];
    assert_eq!(
        [ours.owed_by_us, ours.owes_us],
        [theirs.owes_us, theirs.owed_by_us]
    );
    assert_eq!(checkpointed(&both[0]).favours(&peer(2)), ours);
    [ours.owed_by_us.0, ours.owes_us.0]
}

#[test]
fn work_earns_four_times_its_fuel_as_a_favour_and_uses_up_the_clients() {
    let both = &mut [1, 2].map(|number| Accounts::new(peer(number)));
    assert_eq!(work(both, 0, 0, 1_000), [4_000, 0]);
    assert_eq!(work(both, 1, 0, 100), [3_900, 400]);
    assert_eq!(work(both, 1, 1, 9_900), [0, 40_000]);

    // What tokens have paid earns nothing more.
    let half = Credits(both[0].standing(&peer(2)).owes_us.0 / 2);
    both[0]
        .apply(&Entry::Settled(peer(2), Debtor::Them, half))
        .unwrap();
    assert_eq!(both[0].favours(&peer(2)).owes_us, Fuel(20_000));
}

#[test]
fn the_favours_of_an_older_checkpoint_follow_from_its_balance() {
    let both = &mut [1, 2].map(|number| Accounts::new(peer(number)));
    work(both, 0, 0, 1_000);
    let Some(Content::Opening(mut opening)) = both[0].openings().into_iter().next() else {
        panic!("a checkpoint begins with the accounts");
    };
    opening.favours = None;
    let mut restored = Accounts::new(peer(1));
    restored.apply(&Entry::Opening(opening)).unwrap();
    assert_eq!(restored.standing(&peer(2)), both[0].standing(&peer(2)));
    // 3,000 atto-credits buy 30 units of fuel at the default price.
    let owed_by_us = Fuel(120);
    assert_eq!(
        restored.favours(&peer(2)),
        Favours {
            owed_by_us,
            ..Favours::default()
        }
    );
}

/// Asserts that a second payment is refused after this change, and for which reason.
#[track_caller]
fn is_refused(reason: impl Into<Wrong>, change: impl FnOnce(&mut Opened)) {
    let mut payer = Accounts::new(peer(1));
    pay(&mut payer, vec![for_tasks(0, 0, 5)]).unwrap();
    let mut second = payment(&payer, vec![for_tasks(0, 5, 9)]);
    change(&mut second);
    let before = format!("{payer:?}");
    assert_eq!(payer.apply(&Entry::Paid(second)), Err(reason.into()));
    let after = format!("{payer:?}");
    assert_eq!(after, before, "a refused payment changed something");
}

#[test]
fn a_payment_that_does_not_follow_is_refused_with_its_reason() {
    let before = Credits(300);
    let found = Credits(299);
    is_refused(Broken::NotMonotone { before, found }, |payment| {
        payment.voucher.cumulative = found
    });
    let expected = Credits(600);
    let found = Credits(601);
    is_refused(Broken::Sum { expected, found }, |payment| {
        payment.voucher.cumulative = found
    });
    is_refused(Broken::Root, |payment| {
        payment.voucher.receipts_root = Hash::default()
    });
    is_refused(Broken::NoReceipts, |payment| payment.receipts.clear());
    is_refused(Wrong::Parties, |payment| payment.voucher.payee = peer(1));
    is_refused(Wrong::OtherLane(0), |payment| {
        payment.receipts[0].1.payee = peer(3)
    });
    is_refused(Wrong::OtherLane(0), |payment| {
        payment.receipts[0].1.lane = Lane(1)
    });
    is_refused(taken_before(0, 4, 9), |payment| {
        payment.receipts[0].1 = for_tasks(0, 4, 9)
    });
}

#[test]
fn two_receipts_of_one_voucher_may_not_share_a_seat() {
    let mut payer = Accounts::new(peer(1));
    let shared = vec![for_tasks(0, 0, 5), for_tasks(0, 4, 6)];
    assert_eq!(pay(&mut payer, shared), Err(taken_before(1, 4, 6)));
    let other_job = vec![for_tasks(0, 0, 5), for_tasks(1, 4, 6)];
    assert_eq!(pay(&mut payer, other_job), Ok(Applied::Now));
}

#[test]
fn forfeited_seats_and_those_of_an_ended_job_are_never_paid() {
    let mut payer = Accounts::new(peer(1));
    let forfeited = |tasks: &[(u32, u32)]| Entry::Forfeited {
        job: job(0),
        client: peer(1),
        payee: peer(2),
        tasks: tasks.to_vec(),
    };
    payer.apply(&forfeited(&[(3, 6), (8, 9)])).unwrap();
    for wrong in [(8, 9), (9, u32::MAX)] {
        assert_eq!(payer.apply(&forfeited(&[wrong])), Err(Wrong::Forfeit));
    }
    let late = pay(&mut payer, vec![for_tasks(0, 0, 4)]).unwrap_err();
    let Wrong::Seat { source, .. } = late else {
        panic!("{late}")
    };
    assert!(matches!(source, Taken::Before { .. }));
    pay(&mut payer, vec![for_tasks(0, 0, 3)]).unwrap();
    assert_eq!(
        payer.apply(&forfeited(&[(2, 3)])),
        Err(Wrong::Forfeit),
        "a paid seat cannot be forfeited"
    );
    payer.apply(&Entry::Closed(job(0))).unwrap();
    let after = pay(&mut payer, vec![for_tasks(0, 20, 21)]);
    let source = Taken::Over(job(0));
    assert_eq!(after, Err(Wrong::Seat { at: 0, source }));
}

#[test]
fn an_ack_for_more_than_was_given_is_refused() {
    let mut payer = Accounts::new(peer(1));
    pay(&mut payer, vec![for_tasks(0, 0, 5)]).unwrap();
    let ack = |sum| {
        let voucher = VoucherId(Hash::of(b"voucher"));
        Entry::Acknowledged(PaymentAck {
            voucher,
            client: peer(1),
            payee: peer(2),
            lane: Lane(0),
            cumulative: Credits(sum),
        })
    };
    assert_eq!(
        payer.apply(&ack(301)),
        Err(Wrong::PaymentAck {
            given: Credits(300),
            found: Credits(301)
        })
    );
    assert_eq!(payer.apply(&ack(300)), Ok(Applied::Now));
    assert_eq!(
        payer.apply(&ack(200)),
        Ok(Applied::Before),
        "an older acknowledgement takes nothing back"
    );
    assert_eq!(payer.given(&peer(2), Lane(0)).1, Credits(300));
}

#[test]
fn a_failed_journal_stops_every_change_and_the_balances_can_be_read() {
    let mut accounts = Accounts::new(peer(1));
    let given = payment(&accounts, vec![for_tasks(0, 0, 5)]);
    accounts.apply(&Entry::Paid(given.clone())).unwrap();
    accounts.halt("journal record 7 at byte 900 is damaged".into());
    for entry in [Entry::Paid(given), Entry::WrittenOff(peer(2), Credits(1))] {
        let error = accounts.apply(&entry).unwrap_err().to_string();
        assert!(error.contains("journal record 7 at byte 900"), "{error}");
    }
    assert_eq!(
        accounts.standing(&peer(2)).owed_by_us,
        Credits(300),
        "the balance can still be read"
    );
}

#[test]
fn a_client_of_many_jobs_is_never_refused_and_ended_jobs_make_room_at_the_client() {
    let mut payer = Accounts::new(peer(1));
    let mut payee = Accounts::new(peer(2));
    let of = |number: usize| JobId(Hash::of(&number.to_le_bytes()));
    let first_task = |number| vec![receipt_in(of(number), 1, 2, vec![(0, 1)], 1)];
    for number in 0..3 * limits::JOBS_PER_PEER_MAX {
        let paid = payment(&payer, first_task(number));
        let given = payer.apply(&Entry::Paid(paid.clone()));
        assert_eq!(given, Ok(Applied::Now), "job {number}");
        assert!(payer.is_seat_taken(&peer(2), of(number), 0));
        assert!(!payer.is_seat_taken(&peer(2), of(number), 1));
        let received = payee.apply(&Entry::Received(paid));
        assert_eq!(received, Ok(Applied::Now), "job {number}");
        payer.apply(&Entry::Closed(of(number))).unwrap();
        assert!(
            payer.is_seat_taken(&peer(2), of(number), 1),
            "no seat of an ended job is paid"
        );
    }
    let source = Taken::TooManyJobs;
    let too_many = Err(Wrong::Seat { at: 0, source });
    let last = (9_000..10_000).find(|&number| pay(&mut payer, first_task(number)) == too_many);
    assert_eq!(last, Some(9_000 + limits::JOBS_PER_PEER_MAX));
}

/// A mesh of three peers that pay each other. The network loses no message forever, but keeps no
/// order and repeats messages.
#[derive(Debug, Clone)]
enum Move {
    /// Pays a range of tasks of a job, perhaps one that was paid before.
    Pay {
        from: u8,
        to: u8,
        job: u8,
        start: u32,
        len: u32,
        fuel: u64,
    },
    /// A message arrives, and may arrive again.
    Arrive {
        which: usize,
    },
    Forfeit {
        from: u8,
        to: u8,
        job: u8,
        start: u32,
    },
    Close {
        who: u8,
        job: u8,
    },
}

fn moves() -> impl Strategy<Value = Move> {
    let pair = (0..3_u8, 1..3_u8).prop_map(|(from, by)| (from, (from + by) % 3));
    prop_oneof![
        6 => (pair.clone(), 0..3_u8, 0..40_u32, 1..12_u32, 0..1_000_u64).prop_map(
            |((from, to), job, start, len, fuel)| Move::Pay { from, to, job, start, len, fuel }
        ),
        8 => (0..80_usize).prop_map(|which| Move::Arrive { which }),
        1 => (pair, 0..3_u8, 0..40_u32)
            .prop_map(|((from, to), job, start)| Move::Forfeit { from, to, job, start }),
        1 => (0..3_u8, 0..3_u8).prop_map(|(who, job)| Move::Close { who, job }),
    ]
}

#[derive(Default)]
struct Watch {
    /// Paid or forfeited assignments, as (payer, job, payee, task).
    seats: BTreeSet<(u8, u8, u8, u32)>,
    newest: BTreeMap<(bool, PeerId, PeerId), Credits>,
}

impl Watch {
    fn promised(&mut self, given: bool, voucher: &Voucher) {
        let newest = self
            .newest
            .entry((given, voucher.client, voucher.payee))
            .or_default();
        assert!(
            voucher.cumulative >= *newest,
            "a voucher fell from {newest} to {}",
            voucher.cumulative
        );
        *newest = voucher.cumulative;
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_500))]

    #[test]
    fn in_any_order_seats_are_paid_once_and_vouchers_never_decrease(
        moves in prop::collection::vec(moves(), 1..80),
    ) {
        let mut mesh: Vec<Accounts> = (0..3).map(|number| Accounts::new(peer(number))).collect();
        let mut under_way: Vec<(u8, Opened)> = Vec::new();
        let mut watch = Watch::default();
        for step in moves {
            match step {
                Move::Pay { from, to, job, start, len, fuel } => {
                    let receipt = receipt(from, to, job, vec![(start, start + len)], fuel);
                    let sent = payment(&mesh[from as usize], vec![receipt]);
                    let paid = mesh[from as usize].apply(&Entry::Paid(sent.clone()));
                    let is_new = (start..start + len)
                        .all(|task| !watch.seats.contains(&(from, job, to, task)));
                    if paid == Ok(Applied::Now) {
                        prop_assert!(is_new, "a seat was paid twice");
                        watch.seats.extend((start..start + len).map(|task| (from, job, to, task)));
                        watch.promised(true, &sent.voucher);
                        under_way.push((to, sent));
                    }
                }
                Move::Arrive { which } => {
                    let Some((to, sent)) = under_way.get(which) else { continue };
                    let received = mesh[*to as usize].apply(&Entry::Received(sent.clone()));
                    if received == Ok(Applied::Now) {
                        watch.promised(false, &sent.voucher);
                    }
                }
                Move::Forfeit { from, to, job: of, start } => {
                    let entry = Entry::Forfeited {
                        job: job(of),
                        client: peer(from),
                        payee: peer(to),
                        tasks: vec![(start, start + 2)],
                    };
                    if mesh[from as usize].apply(&entry).is_ok() {
                        watch.seats.extend([start, start + 1].map(|task| (from, of, to, task)));
                    }
                }
                Move::Close { who, job: of } => {
                    mesh[who as usize].apply(&Entry::Closed(job(of))).unwrap();
                    let others = (0..3).filter(|&other| other != who);
                    watch.seats.extend(
                        others.flat_map(|other| (0..60).map(move |task| (who, of, other, task))),
                    );
                }
            }
            for accounts in &mesh {
                prop_assert!(accounts.books().are_balanced());
            }
        }
        for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
            let given = mesh[from].standing(&peer(to as u8)).given;
            let received = mesh[to].standing(&peer(from as u8)).received;
            prop_assert!(received <= given, "{received} received of {given} given");
        }
    }
}

/// A receipt of peer 1 to peer 2 for units of a service.
fn usage(agreement: usize, units: std::ops::Range<u64>) -> Receipt {
    let usage = Usage {
        service: Service::Relay,
        agreement: AgreementId(Hash::of(&agreement.to_le_bytes())),
        units,
        price: PerGib(1 << 30).into(),
    };
    let evidence = Hash::default();
    Receipt {
        charge: Charge::Usage { usage, evidence },
        ..receipt(1, 2, 0, Vec::new(), 0)
    }
}

/// The accounts as a restart restores them from a checkpoint.
fn checkpointed(accounts: &Accounts) -> Accounts {
    let mut restored = Accounts::new(accounts.me());
    for content in accounts.openings() {
        let no_statement = |_: &[u8]| Err(String::new());
        let entry = pocketmesh_ledger::Record::new(content).open(&no_statement);
        restored.apply(&entry.unwrap()).unwrap();
    }
    restored
}

#[test]
fn a_unit_is_paid_once_on_both_sides_and_across_a_checkpoint() {
    let mut client = Accounts::new(peer(1));
    let mut payee = Accounts::new(peer(2));
    let paid = payment(&client, vec![usage(0, 0..10), usage(0, 10..15)]);
    client.apply(&Entry::Paid(paid.clone())).unwrap();
    payee.apply(&Entry::Received(paid)).unwrap();
    assert_eq!(payee.standing(&peer(1)).owes_us.0, 15 * Credits::NANO.0);
    for side in [checkpointed(&client), checkpointed(&payee), payee] {
        let check = |receipts| side.check_payment(&payment(&client, receipts));
        assert_eq!(
            check(vec![usage(0, 14..20)]),
            Err(Wrong::Units { at: 0, next: 15 })
        );
        assert_eq!(
            check(vec![usage(0, 15..20), usage(0, 19..30)]),
            Err(Wrong::Units { at: 1, next: 20 })
        );
        assert_eq!(
            check(vec![usage(0, 15..20), usage(1, 0..20)]),
            Ok(Applied::Now)
        );
    }
}

#[test]
fn the_agreement_that_was_not_paid_for_the_longest_time_is_forgotten() {
    let mut client = Accounts::new(peer(1));
    for other in 1..=limits::AGREEMENTS_PER_PEER_MAX {
        let unit = other as u64;
        let paid = payment(&client, vec![usage(0, unit..unit + 1), usage(other, 0..1)]);
        client.apply(&Entry::Paid(paid)).unwrap();
    }
    let is_remembered = |agreement| {
        let again = payment(&client, vec![usage(agreement, 0..1)]);
        client.check_payment(&again).is_err()
    };
    assert_eq!([0, 1, 2].map(is_remembered), [true, false, true]);
}

fn gift(number: u8, debtor: Debtor, amount: u128) -> Entry {
    let total = Gift {
        amount: Credits(amount),
        time_ms: 1_000,
    };
    Entry::Gift(peer(number), debtor, total)
}

#[test]
fn a_gift_leaves_no_debt_and_uses_up_no_credit_in_whatever_order() {
    let mut project = Accounts::new(peer(1));
    let mut giver = Accounts::new(peer(2));
    let by_project = payment(&project, vec![for_tasks(0, 0, 5)]);
    let by_giver = payment(&giver, vec![receipt(2, 1, 1, vec![(0, 1)], 40)]);
    // The giver sets the two payments off first, and the project hears of the gift first.
    for entry in [
        Entry::Paid(by_giver.clone()),
        Entry::Received(by_project.clone()),
        gift(1, Debtor::Them, 300),
    ] {
        giver.apply(&entry).unwrap();
    }
    for entry in [
        Entry::Paid(by_project),
        gift(2, Debtor::Us, 300),
        Entry::Received(by_giver),
    ] {
        project.apply(&entry).unwrap();
    }
    let of_project = checkpointed(&giver).standing(&peer(1));
    let of_giver = checkpointed(&project).standing(&peer(2));
    assert_eq!([of_project.owed_by_us, of_giver.owes_us], [Credits(120); 2]);
    assert_eq!([of_project.given, of_giver.received], [Credits(120); 2]);
    assert_eq!([of_project.received, of_giver.given], [Credits(300); 2]);
    assert!(project.books().are_balanced() && giver.books().are_balanced());
    for amount in [299, 301] {
        let refused = project.apply(&gift(2, Debtor::Us, amount));
        assert_eq!(refused, Err(Wrong::Gift));
    }
}

#[test]
fn work_repays_the_debt_for_a_service_first_and_a_gift_does_not() {
    let mut client = Accounts::new(peer(1));
    let mut payee = Accounts::new(peer(2));
    let paid = payment(&client, vec![usage(0, 0..1), for_tasks(0, 0, 5)]);
    client.apply(&Entry::Paid(paid.clone())).unwrap();
    payee.apply(&Entry::Received(paid)).unwrap();
    let owed = |accounts: &Accounts| {
        [Some(Service::Relay), Some(Service::Exit), None]
            .map(|service| checkpointed(accounts).owed_for(&peer(1), service).0)
    };
    let relayed = Credits::NANO.0;
    assert_eq!(owed(&payee), [relayed, 0, 300]);
    pay(&mut payee, vec![receipt(2, 1, 1, vec![(0, 1)], 40)]).unwrap();
    assert_eq!(owed(&payee), [relayed - 120, 0, 300]);
    payee.apply(&gift(1, Debtor::Them, 300)).unwrap();
    assert_eq!(owed(&payee), [relayed - 120, 0, 0]);
}
