//! Signatures, messages and statements: their exact bytes, and those that are refused.

mod cbor;
mod ed25519;
mod golden;
mod messages;
mod scan;
mod statement;
