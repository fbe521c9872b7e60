//! The tables that services add to `config.toml`.

use pocketmesh_protocol::grants::Kind;
use pocketmesh_types::PeerId;
use serde::de::DeserializeOwned;
use std::{any::Any, collections::BTreeSet, fmt::Debug, sync::Arc};
use toml::de::{Error, ValueDeserializer};

/// The values of one table. [`Config::table`](crate::Config::table) finds them by their type.
pub trait Settings: Comparable + Debug + Send + Sync {
    /// Names a value that is out of range, and the range.
    fn check(&self) -> Result<(), &'static str> {
        Ok(())
    }

    /// The settings that are rows of the table of grants.
    fn peer_lists(&self) -> Vec<PeerList<'_>> {
        Vec::new()
    }
}

/// [`PartialEq`] for values whose type is known only at run time.
pub trait Comparable: Any {
    fn equals(&self, other: &dyn Any) -> bool;
}

impl<T: Any + PartialEq> Comparable for T {
    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }
}

impl PartialEq for dyn Settings {
    fn eq(&self, other: &Self) -> bool {
        self.equals(other)
    }
}

/// A setting that gives one kind of grant to each peer in it. specs/protocol/grants.md §2.
pub struct PeerList<'a> {
    pub kind: Kind,
    /// With its table, as in `deny.requesters`.
    pub key: &'static str,
    pub peers: &'a BTreeSet<PeerId>,
}

/// Declares a table.
#[derive(Clone, Copy)]
pub struct Table {
    pub name: &'static str,
    /// The keys of what the device asks for the service. A mesh is free while nobody sets a price.
    pub(crate) prices: &'static [&'static str],
    pub(crate) read: Read,
}

/// Gets `None` if the file lacks the table.
type Read = fn(Option<ValueDeserializer<'_>>) -> Result<Arc<dyn Settings>, Error>;

impl Table {
    pub const fn of<T: Settings + DeserializeOwned + Default>(
        name: &'static str,
        prices: &'static [&'static str],
    ) -> Self {
        Self {
            name,
            prices,
            read: |table| {
                Ok(Arc::new(
                    table.map_or_else(|| Ok(T::default()), T::deserialize)?,
                ))
            },
        }
    }
}
