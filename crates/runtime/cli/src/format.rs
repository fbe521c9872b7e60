//! How values are written for people, and read from what they type.
//!
//! These modules work on strings. They print nothing and ask no daemon, so all others may use them.

pub mod fold;
pub mod local_time;
pub mod names;
pub mod progress;
pub mod quantity;
pub mod spending;
pub mod table;
pub mod terminal;
