//! What goes into the journal: the facts that a restart must not lose, each with the machine that
//! owns it. specs/protocol/journal.md.

use alloc::string::String;
use core::fmt;
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{
        DeserializeSeed, EnumAccess, VariantAccess, Visitor,
        value::{EnumAccessDeserializer, StrDeserializer},
    },
};

/// Declares the owners of records besides computing, each with the type of its records.
macro_rules! owners {
    ($($owner:ident($record:ty),)*) => {
        /// One fact in the journal.
        ///
        /// A peer emits a record as [`Effect::Store`](crate::Effect::Store), and returns nothing
        /// that relies on it before the record is on disk. After a restart,
        /// [`Peer::restore`](crate::Peer::restore) replays the records in their order.
        ///
        /// A record is encoded under the name of its owner. Those of computing are the exception:
        /// released journals have them without that name.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize)]
        #[expect(
            clippy::large_enum_variant,
            reason = "records are written one by one, and not kept in memory"
        )]
        pub enum Record {
            $($owner($record),)*
            #[serde(untagged)]
            Compute(crate::compute::Record),
        }

        /// A machine that writes records.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Owner {
            Compute,
            $($owner,)*
        }

        impl Owner {
            const ALL: &[Self] = &[Self::Compute, $(Self::$owner,)*];
        }

        impl Record {
            /// The machine that has written this record, and replays it.
            pub fn owner(&self) -> Owner {
                match self {
                    Self::Compute(_) => Owner::Compute,
                    $(Self::$owner(_) => Owner::$owner,)*
                }
            }

            fn read<'de, A: VariantAccess<'de>>(named: Named<A>) -> Result<Self, A::Error> {
                match named.name.as_str() {
                    $(stringify!($owner) => named.content.newtype_variant().map(Self::$owner),)*
                    _ => Deserialize::deserialize(EnumAccessDeserializer::new(named))
                        .map(Self::Compute),
                }
            }
        }
    };
}

owners! {
    Fleet(crate::fleet::Record),
    Storage(crate::services::storage::Record),
    Sites(crate::services::sites::Record),
    Studies(crate::services::studies::Record),
    Membership(crate::membership::Record),
}

impl Record {
    /// The record itself, if it is about computing.
    pub fn as_compute(&self) -> Option<&crate::compute::Record> {
        match self {
            Self::Compute(record) => Some(record),
            _ => None,
        }
    }
}

/// Identifies a record that is being written to the journal, and names its owner. A driver only
/// hands the number back. Its highest bit is never set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordId(pub u64);

impl RecordId {
    const OWNERS: u64 = Owner::ALL.len() as u64;

    /// The id of the peer's record with this number. Ids have the order of their numbers.
    pub fn new(owner: Owner, number: u64) -> Self {
        Self(number * Self::OWNERS + owner as u64)
    }

    /// The machine that waits for the record.
    pub fn owner(self) -> Owner {
        Owner::ALL[(self.0 % Self::OWNERS) as usize]
    }
}

// Derived, `untagged` would buffer the content, and ids would then expect their form for people.
impl<'de> Deserialize<'de> for Record {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_enum("Record", &[], RecordVisitor)
    }
}

struct RecordVisitor;

impl<'de> Visitor<'de> for RecordVisitor {
    type Value = Record;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a record")
    }

    fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<Record, A::Error> {
        let (name, content) = data.variant()?;
        Record::read(Named { name, content })
    }
}

/// A variant of which only the name was read. Another enum can read it from the start.
struct Named<A> {
    name: String,
    content: A,
}

impl<'de, A: VariantAccess<'de>> EnumAccess<'de> for Named<A> {
    type Error = A::Error;
    type Variant = A;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, A), A::Error> {
        let variant = seed.deserialize(StrDeserializer::<A::Error>::new(&self.name))?;
        Ok((variant, self.content))
    }
}
