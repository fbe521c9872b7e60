//! `cbor`: the scan of CBOR bytes, and serde_cbor behind it.

use crate::targets::vectors;
use pocketmesh_types::{Bytes, limits};
use pocketmesh_wire::{cbor, scan::scan};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Any value that the wire format allows, nested to any allowed depth. It reaches more of
/// serde_cbor than our own message types do.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Item {
    Flag(bool),
    Number(u64),
    Negative(i64),
    Text(String),
    Bytes(Bytes),
    List(Vec<Item>),
    Map(BTreeMap<String, Item>),
    Nothing(()),
}

/// Treats the input as one CBOR item.
pub fn run(bytes: &[u8]) {
    let passes = scan(bytes).is_ok();
    if let Ok(item) = cbor::decode::<Item>(bytes, limits::MESSAGE_BYTES_MAX) {
        assert!(passes, "only scanned bytes are decoded");
        assert!(
            depth(&item) <= limits::CBOR_DEPTH_MAX,
            "no item is nested too deeply"
        );
    }
    if passes {
        assert!(
            scan(&[bytes, &[0]].concat()).is_err(),
            "no item continues after its end"
        );
        assert!(
            scan(&bytes[..bytes.len() - 1]).is_err(),
            "no item is a prefix of another"
        );
    }
}

fn depth(item: &Item) -> usize {
    match item {
        Item::List(items) => items.iter().map(|item| 1 + depth(item)).max().unwrap_or(0),
        Item::Map(items) => items
            .values()
            .map(|item| 1 + depth(item))
            .max()
            .unwrap_or(0),
        _ => 0,
    }
}

/// Messages, statements, and the deepest nesting that is allowed.
pub fn seeds() -> Vec<Vec<u8>> {
    let nested = |head: &[u8]| [head.repeat(limits::CBOR_DEPTH_MAX), vec![0]].concat();
    let deep = [nested(&[0x81]), nested(&[0xa1, 0x61, b'a'])];
    vectors::bytes_of(vectors::MESSAGES)
        .chain(vectors::bytes_of(vectors::STATEMENTS))
        .chain(deep)
        .collect()
}
