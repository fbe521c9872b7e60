//! Signatures, messages and statements: their exact bytes, and those that are refused.

mod ed25519;
mod messages;
mod statement;
