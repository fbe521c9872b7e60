//! Closed meshes: scenarios, and random histories with a checker and planted bugs.
//! specs/protocol/membership.md.

mod checker;
mod fleets;
mod guide;
mod histories;
mod scenarios;
mod world;
