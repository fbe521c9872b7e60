//! The messages between peers, and their bytes. specs/protocol/wire.md.
//!
//! Every message is a [`Message`] in an [`Envelope`]. A receiver checks the signature first, over
//! the bytes as received, and then decodes them. Every value has exactly one encoding, and any
//! other is refused.
//!
//! ```
//! use pocketmesh_wire::{Envelope, Key, Message, Signer, Strict, message::Heartbeat};
//!
//! let key = Key::from_seed(&[1; 32]);
//! let message = Message::from(Heartbeat { leases: vec![] });
//! let bytes = Envelope::seal(&message, vec![], &key).encode();
//!
//! let opened = Envelope::decode(&bytes)?.open_direct(key.peer(), &Strict)?;
//! assert_eq!(opened.content, message);
//! # Ok::<(), pocketmesh_wire::OpenError>(())
//! ```
//!
//! This crate never sends anything, and never decides what a message means.
#![no_std]
extern crate alloc;

pub mod cbor;
pub mod envelope;
pub mod fleet;
pub mod invitation;
pub mod membership;
pub mod message;
pub mod scan;
pub mod sign;
mod signed;
pub mod statement;
pub mod task_receipt;

pub use envelope::{Envelope, OpenError, Unverified, Verified};
pub use message::{Kind, Message};
pub use sign::{Key, Signer, Strict, Verifier};
pub use signed::{Signable, Signed};
pub use statement::Payment;
