//! `cbor::decode` accepts exactly the canonical bytes that serde_cbor's own decoder accepts.

use pocketmesh_wire::{cbor, scan::scan};
use proptest::{collection, option, prelude::*, sample::Index};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use std::collections::BTreeMap;

/// Every shape of serde's data model that the wire format can hold.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Shape {
    Unit,
    Scalars(bool, u8, u64, i64, char, ()),
    Wide(i128),
    Bytes(ByteBuf),
    Structs(Empty, Newtype, Pair),
    Tagged(Tagged),
    List(Vec<Shape>),
    Map(BTreeMap<u8, Shape>),
    Fields {
        nullable: Option<Box<Shape>>,
        #[serde(default, skip_serializing_if = "String::is_empty")]
        omitted: String,
    },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Empty;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Newtype([u8; 2]);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Pair(u8, i8);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "tag")]
enum Tagged {
    Only { number: u16 },
}

fn shapes() -> impl Strategy<Value = Shape> {
    let leaf = prop_oneof![
        Just(Shape::Unit),
        any::<(bool, u8, u64, i64, char)>().prop_map(|(a, b, c, d, e)| Shape::Scalars(
            a,
            b,
            c,
            d,
            e,
            ()
        )),
        (-(1i128 << 64)..1 << 64).prop_map(Shape::Wide),
        any::<Vec<u8>>().prop_map(|bytes| Shape::Bytes(bytes.into())),
        any::<([u8; 2], u8, i8)>().prop_map(|(a, b, c)| Shape::Structs(
            Empty,
            Newtype(a),
            Pair(b, c)
        )),
        any::<u16>().prop_map(|number| Shape::Tagged(Tagged::Only { number })),
    ];
    leaf.prop_recursive(2, 16, 4, |inner| {
        prop_oneof![
            collection::vec(inner.clone(), 0..4).prop_map(Shape::List),
            collection::btree_map(any::<u8>(), inner.clone(), 0..4).prop_map(Shape::Map),
            (option::of(inner.prop_map(Box::new)), ".{0,2}")
                .prop_map(|(nullable, omitted)| Shape::Fields { nullable, omitted }),
        ]
    })
}

fn reference(bytes: &[u8]) -> Option<Shape> {
    scan(bytes).ok()?;
    let shape = serde_cbor::from_slice(bytes).ok()?;
    (cbor::encode(&shape) == bytes).then_some(shape)
}

proptest! {
    #[test]
    fn every_shape_is_decoded_as_it_was_encoded(shape in shapes()) {
        prop_assert_eq!(cbor::decode(&cbor::encode(&shape), usize::MAX), Ok(shape));
    }

    #[test]
    fn a_changed_byte_is_judged_as_serde_cbor_judges_it(shape in shapes(), place: Index) {
        let mut bytes = cbor::encode(&shape);
        for byte in 0..=u8::MAX {
            *place.get_mut(&mut bytes) = byte;
            prop_assert_eq!(cbor::decode(&bytes, usize::MAX).ok(), reference(&bytes));
        }
    }
}

#[test]
fn a_surplus_item_does_not_pass_for_the_next_value() {
    let bytes = cbor::encode(&([1, 2, 3], 4));
    let decoded = cbor::decode::<([u8; 2], u8)>(&bytes, usize::MAX);
    assert_eq!(decoded, Err(cbor::DecodeError::Type));
}
