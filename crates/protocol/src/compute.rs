//! The service of batch computing: a requester offers a job, and workers run its tasks.

pub mod auction;
pub mod bidding;
pub mod execution;
mod fuel_clock;
pub mod fuel_mean;
pub mod jobs;
pub mod lottery;
pub mod offers;
pub mod options;
pub mod programs;
pub mod queue_depth;
pub mod standing;
pub mod status;
pub mod turns;
pub mod verification;
