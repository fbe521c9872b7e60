//! `statements`: receipts, vouchers and acknowledgements.

use crate::targets::{
    any_signer::{AnySigner, open},
    vectors,
};
use pocketmesh_types::{PaymentAck, Signed, Statement, TaskCharge, Voucher, limits};
use pocketmesh_wire::{
    cbor,
    statement::{
        self,
        receipt::{Body, TasksBody, UsageBody},
    },
};
use serde::{Serialize, de::DeserializeOwned};

/// The first byte selects what the rest is: the body of a receipt, voucher or acknowledgement, or a
/// sealed statement.
pub fn run(bytes: &[u8]) {
    let Some((&what, rest)) = bytes.split_first() else {
        return;
    };
    match what {
        0 => take_body(rest, |body: TasksBody| Statement::Receipt(body.into())),
        1 => take_body(rest, Statement::Voucher),
        2 => take_body(rest, Statement::PaymentAck),
        3 => take_body(rest, |body: UsageBody| Statement::Receipt(body.into())),
        _ => {
            if let Ok(signed) = open(rest) {
                check(&signed);
            }
        }
    }
}

fn take_body<T: Serialize + DeserializeOwned>(bytes: &[u8], of: fn(T) -> Statement) {
    let Ok(content) = cbor::decode(bytes, limits::STATEMENT_BYTES_MAX) else {
        return;
    };
    let statement = of(content);
    let sealed = statement::seal(&statement, &AnySigner(statement.signer()));
    match open(&sealed) {
        Ok(signed) => {
            assert_eq!(signed.statement, statement);
            check(&signed);
        }
        // The body may fit while the sealed statement is too long.
        Err(_) => assert!(statement.check().is_err() || sealed.len() > limits::STATEMENT_BYTES_MAX),
    }
}

fn check(signed: &Signed) {
    assert_eq!(
        signed.id,
        statement::id(&signed.statement),
        "every peer computes the same id"
    );
    assert!(
        signed.statement.check().is_ok(),
        "an opened statement is within its bounds"
    );
    if let Statement::Receipt(receipt) = &signed.statement {
        assert!(
            receipt.tasks().map_or(0, TaskCharge::count) <= u64::from(limits::SLICE_TASKS_MAX),
            "a receipt covers one slice at most"
        );
        assert!(
            receipt
                .total()
                .is_some_and(|total| total.0 <= limits::BALANCE_MAX),
            "the total of a receipt can be computed"
        );
    }
}

/// The vectors, as sealed statements and as bodies.
pub fn seeds() -> Vec<Vec<u8>> {
    let of_sealed = |bytes: Vec<u8>| {
        let body = open(&bytes).ok().map(|signed| match signed.statement {
            Statement::Receipt(receipt) => match receipt.into() {
                Body::Tasks(tasks) => body(0, &tasks),
                Body::Usage(usage) => body(3, &usage),
            },
            Statement::Voucher(voucher) => body::<Voucher>(1, &voucher),
            Statement::PaymentAck(ack) => body::<PaymentAck>(2, &ack),
        });
        [Some([&[u8::MAX], &bytes[..]].concat()), body]
            .into_iter()
            .flatten()
    };
    vectors::bytes_of(vectors::STATEMENTS)
        .flat_map(of_sealed)
        .collect()
}

fn body<T: Serialize>(what: u8, content: &T) -> Vec<u8> {
    [vec![what], cbor::encode(content)].concat()
}
