//! Sealed statements: their golden bytes, and the ones that are refused.
//! specs/protocol/settlement.md §2.

use pocketmesh_types::{
    AgreementId, Bytes, Charge, Credits, Fuel, Hash, JobId, Lane, LeaseId, PaymentAck, PeerId,
    PerGib, Price, Receipt, Service, Statement, TaskCharge, Usage, Voucher, VoucherId, limits,
    merkle::Frontier, payment::Invalid,
};
use pocketmesh_wire::{
    Key, Kind, Message, Payment, Signer, Strict,
    cbor::DecodeError,
    statement::{self, OpenError, PAYMENT_BYTES_MAX},
};
use proptest::prelude::*;

fn client() -> Key {
    Key::from_seed(&[42; 32])
}

fn payee() -> Key {
    Key::from_seed(&[43; 32])
}

fn receipt() -> Receipt {
    receipt_for(Charge::Tasks(slice()))
}

fn receipt_for(charge: Charge) -> Receipt {
    Receipt {
        client: client().peer(),
        payee: payee().peer(),
        lane: Lane(0),
        charge,
    }
}

fn receipt_of_usage(agreement: AgreementId, units: std::ops::Range<u64>) -> Statement {
    let usage = Usage {
        service: Service::Relay,
        agreement,
        units,
        price: PerGib(5_000).into(),
    };
    let evidence = Hash::of(b"evidence");
    Statement::Receipt(receipt_for(Charge::Usage { usage, evidence }))
}

fn slice() -> TaskCharge {
    TaskCharge {
        job: JobId(Hash::of(b"job")),
        lease: LeaseId(Hash::of(b"lease")),
        tasks: vec![(0, 7), (9, 10)],
        fuel: Fuel(8_000_000),
        bytes: 0,
        price: Price(950),
        per_gib: PerGib(0),
        fee: Credits(1_000),
        results: Hash::of(b"results"),
    }
}

fn voucher() -> Voucher {
    let id = statement::id(&Statement::Receipt(receipt()));
    Voucher {
        client: client().peer(),
        payee: payee().peer(),
        lane: Lane(0),
        cumulative: receipt().total().expect("small"),
        receipts_root: Frontier::from_iter([id]).root(),
    }
}

/// A receipt for tasks that moved data. The fields for it are left out of other receipts, whose
/// bytes are therefore the same as before data was paid.
fn receipt_of_bytes() -> Receipt {
    receipt_for(Charge::Tasks(TaskCharge {
        bytes: 3 << 20,
        per_gib: PerGib(25_000),
        ..slice()
    }))
}

/// Statements of each kind, with the key that must seal them.
fn samples() -> Vec<(&'static str, Statement, Key)> {
    let ack = PaymentAck {
        voucher: VoucherId(statement::id(&Statement::Voucher(voucher()))),
        client: client().peer(),
        payee: payee().peer(),
        lane: Lane(0),
        cumulative: voucher().cumulative,
    };
    vec![
        ("receipt", Statement::Receipt(receipt()), client()),
        ("voucher", Statement::Voucher(voucher()), client()),
        ("payment-ack", Statement::PaymentAck(ack), payee()),
        ("receipt", Statement::Receipt(receipt_of_bytes()), client()),
        (
            "usage",
            receipt_of_usage(AgreementId(Hash::of(b"agreement")), 1 << 20..3 << 20),
            client(),
        ),
        (
            "receipt",
            receipt_of_usage(AgreementId::UNNAMED, 0..1 << 20),
            client(),
        ),
    ]
}

#[test]
fn every_statement_round_trips_and_its_bytes_are_golden() {
    let mut text = String::new();
    let mut statements = Vec::new();
    for (name, said, key) in samples() {
        let sealed = statement::seal(&said, &key);
        let opened = statement::open(&sealed, &Strict).expect("opens");
        assert_eq!(
            (opened.id, &opened.statement),
            (statement::id(&said), &said)
        );
        text += &format!("{name} {} {}\n", opened.id, hex::encode(&sealed[..]));
        statements.push(sealed);
    }
    let payment = Payment { statements };
    let message = Message::from(payment);
    let bytes = message.encode_body();
    assert_eq!(Message::decode_body(Kind::Payment, &bytes), Ok(message));
    text += &format!("payment - {}\n", hex::encode(bytes));
    crate::golden::assert_golden("statements.txt", &text);
}

#[test]
fn a_changed_byte_anywhere_is_refused() {
    for (name, said, key) in samples() {
        let sealed = statement::seal(&said, &key);
        for at in 0..sealed.len() {
            for bit in 0..8 {
                let mut changed = sealed.to_vec();
                changed[at] ^= 1 << bit;
                assert!(
                    statement::open(&changed, &Strict).is_err(),
                    "{name}: byte {at}, bit {bit}"
                );
            }
        }
        assert!(statement::open(&sealed[..sealed.len() - 1], &Strict).is_err());
    }
}

#[test]
fn each_statement_can_be_signed_by_one_party_only() {
    for (name, said, key) in samples() {
        let other = if key.peer() == client().peer() {
            payee()
        } else {
            client()
        };
        assert_eq!(
            statement::open(&statement::seal(&said, &other), &Strict),
            Err(OpenError::Signer),
            "{name}"
        );
    }
}

fn refused(change: impl FnOnce(&mut TaskCharge)) -> Option<OpenError> {
    let mut slice = slice();
    change(&mut slice);
    refusal_of(&Statement::Receipt(receipt_for(Charge::Tasks(slice))))
}

fn refusal_of(said: &Statement) -> Option<OpenError> {
    statement::open(&statement::seal(said, &client()), &Strict).err()
}

#[test]
fn receipts_out_of_bounds_are_refused() {
    let tasks = Some(OpenError::Invalid(Invalid::Tasks));
    assert_eq!(refused(|_| {}), None);
    let last = limits::TASKS_PER_JOB_MAX;
    for (ranges, why) in [
        (vec![], "no range"),
        (vec![(3, 3)], "an empty range"),
        (vec![(5, 6), (1, 2)], "out of order"),
        (
            vec![(1, 2), (2, 3)],
            "a range can be written in one way only",
        ),
        (vec![(0, limits::SLICE_TASKS_MAX + 1)], "too many tasks"),
        (vec![(last, last + 1)], "beyond any job"),
    ] {
        assert_eq!(refused(|receipt| receipt.tasks = ranges), tasks, "{why}");
    }
    let too_much = Some(OpenError::Invalid(Invalid::TooMuch));
    assert_eq!(
        refused(|receipt| receipt.fee = Credits(u128::MAX)),
        too_much
    );
    let expensive = |receipt: &mut TaskCharge| {
        receipt.bytes = u64::MAX;
        receipt.per_gib = PerGib(u64::MAX);
    };
    assert_eq!(refused(expensive), too_much);
    assert_eq!(
        refusal_of(&Statement::Receipt(Receipt {
            payee: client().peer(),
            ..receipt()
        })),
        Some(OpenError::Invalid(Invalid::Oneself))
    );
    assert_eq!(
        refusal_of(&receipt_of_usage(AgreementId(Hash::of(b"agreement")), 7..7)),
        Some(OpenError::Invalid(Invalid::Units))
    );
}

#[test]
fn the_longest_receipt_fits_and_a_longer_list_does_not() {
    let last = limits::TASKS_PER_JOB_MAX;
    let ranges = |count: u32| {
        (0..count)
            .map(|at| (last - 3 * (count - at), last - 3 * (count - at) + 1))
            .collect()
    };
    let max = limits::SLICE_TASKS_MAX;
    let longest = |receipt: &mut TaskCharge| {
        receipt.bytes = 1 << 40;
        receipt.per_gib = PerGib(1 << 40);
        receipt.tasks = ranges(max);
    };
    assert_eq!(refused(|receipt| receipt.tasks = ranges(max)), None);
    assert_eq!(refused(longest), None);
    assert_eq!(
        refused(|receipt| receipt.tasks = ranges(max + 1)),
        Some(OpenError::Invalid(Invalid::Tasks))
    );
}

#[test]
fn a_payment_is_bounded_in_number_and_length() {
    let of = |count: usize, len: usize| {
        Message::from(Payment {
            statements: vec![Bytes(vec![7; len]); count],
        })
    };
    let most = limits::RECEIPTS_PER_VOUCHER_MAX + 1;
    let full = of(most, limits::STATEMENT_BYTES_MAX);
    assert!(full.encode_body().len() <= PAYMENT_BYTES_MAX && full.check().is_ok());
    assert!(of(most + 1, 1).check().is_err());
    assert!(of(1, limits::STATEMENT_BYTES_MAX + 1).check().is_err());
    let longer = of(most + 1, limits::STATEMENT_BYTES_MAX).encode_body();
    assert!(matches!(
        Message::decode_body(Kind::Payment, &longer),
        Err(DecodeError::TooLong { .. })
    ));
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..600)) {
        prop_assert!(statement::open(&bytes, &Strict).is_err());
        let _ = Message::decode_body(Kind::Payment, &bytes);
    }

    /// With a verifier that accepts every signature, only the form and the bounds protect the
    /// receiver.
    #[test]
    fn statements_with_forged_signatures_are_still_in_bounds(
        cuts in proptest::collection::vec((any::<u16>(), any::<u8>()), 1..4),
    ) {
        struct Credulous;
        impl pocketmesh_wire::Verifier for Credulous {
            fn verify(&self, _: &PeerId, _: &[u8], _: &[u8; 64]) -> bool {
                true
            }
        }
        let mut bytes = statement::seal(&Statement::Receipt(receipt()), &client()).to_vec();
        for (at, value) in cuts {
            let at = usize::from(at) % bytes.len();
            bytes[at] = value;
        }
        if let Ok(opened) = statement::open(&bytes, &Credulous) {
            prop_assert_eq!(opened.statement.check(), Ok(()));
        }
    }
}
