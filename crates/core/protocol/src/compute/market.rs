//! The first stage of a job: its requester finds workers, and agrees on prices with them.
//!
//! | step | the requester | a worker |
//! | --- | --- | --- |
//! | offer | [`hiring`] decides who is wanted, [`demand`] offers the job, in its [`turns`] | [`offers`] passes the offer on |
//! | bid | [`refusals`] notes why peers do not bid | [`bidding`] bids when the [`lottery`] lets it |
//! | lease | the [`auction`] names the winners, and [`hiring`] grants their leases | |
//!
//! Without an auction, a job hires by [`inquiries`], among [`debtors`] and the [`sources`] of its
//! files, and by the [`standing`] award of an earlier job.

pub mod auction;
pub mod bidding;
pub mod debtors;
pub mod demand;
pub(crate) mod file_queries;
pub mod fuel_mean;
pub mod hiring;
pub mod inquiries;
pub mod lottery;
pub mod offers;
pub mod refusals;
pub mod sources;
pub mod standing;
pub mod turns;
mod winner;
