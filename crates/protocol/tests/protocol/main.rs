//! The protocol in virtual time: whole meshes of peers, and one peer alone.
#![expect(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod admission;
mod auction;
mod auditing;
mod bidding;
mod checking;
mod clocks;
mod content;
mod ending;
mod execution;
mod fleet;
mod given;
mod jobs;
mod keeping;
mod leases;
mod local;
mod lottery;
mod members;
mod meters;
mod native;
mod offers;
mod parts;
mod payment;
mod peer;
mod records;
mod reduction;
mod releasing;
mod restoring;
mod settlement;
mod sharing;
mod standing;
mod steps;
mod verification;
mod waiting;
mod world;
