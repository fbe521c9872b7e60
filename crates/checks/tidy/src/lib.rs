//! Rules of architecture and style, as tests, so that reviewers need not remember them.
//!
//! Each rule is a pure function from a model of the repository to a list of [`Finding`]s. Only
//! [`workspace`] reads the disk. `tests/tidy.rs` applies the rules to this repository. Beside each
//! rule, unit tests show that it finds a bad example.
//!
//! Nothing here changes a file. A finding says what to change, and a person decides.

pub mod arrows;
pub mod bans;
pub mod budgets;
pub mod circles;
pub mod errors;
pub mod features;
pub mod finding;
pub mod heaps;
mod imports;
pub mod layers;
pub mod layout;
pub mod machines;
pub mod manifests;
pub mod openings;
pub mod outline;
mod pattern;
pub mod programs;
pub mod purity;
pub mod ratchet;
pub mod reasons;
pub mod services;
pub mod wording;
pub mod workspace;

pub use finding::Finding;
pub use outline::Outline;
pub use workspace::Workspace;
