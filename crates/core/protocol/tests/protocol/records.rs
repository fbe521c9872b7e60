//! The bytes of records, which released journals hold. specs/protocol/journal.md.

use pocketmesh_protocol::{Record, RecordId, record::Owner};
use pocketmesh_wire::cbor;

/// Records as release 997cdf6e encodes them, one a line: its name, and its CBOR in hex.
const RELEASED: &str = include_str!("records.txt");

#[test]
fn every_released_record_keeps_its_bytes_and_finds_its_owner() {
    assert_eq!(RELEASED.lines().count(), 19);
    for line in RELEASED.lines() {
        let (name, bytes) = line.split_once(' ').unwrap();
        let bytes = hex::decode(bytes).unwrap();
        let record: Record = cbor::decode(&bytes, bytes.len()).expect(name);
        assert_eq!(cbor::encode(&record), bytes, "{name}");
        let owner = match name {
            "Fleet" => Owner::Fleet,
            _ => Owner::Compute,
        };
        assert_eq!(record.owner(), owner, "{name}");
    }
}

#[test]
fn a_record_of_an_unknown_owner_is_refused() {
    let decoded = cbor::decode::<Record>(b"\xa1\x67Unknown\xa0", 100);
    assert_eq!(decoded, Err(cbor::DecodeError::Type));
}

#[test]
fn ids_name_their_owner_and_keep_the_order_of_their_numbers() {
    let owners = [Owner::Fleet, Owner::Compute, Owner::Compute, Owner::Fleet];
    let ids: Vec<_> = (1..)
        .zip(owners)
        .map(|(number, owner)| RecordId::new(owner, number))
        .collect();
    assert!(ids.is_sorted_by(|earlier, later| earlier < later));
    assert!(ids.into_iter().map(RecordId::owner).eq(owners));
}
