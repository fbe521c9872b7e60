//! Closed meshes: scenarios, and random histories with a checker and planted bugs.
//! specs/protocol/membership.md.

mod checker;
mod fleets;
mod grants;
mod guide;
mod histories;
mod owners;
mod scenarios;
mod world;
