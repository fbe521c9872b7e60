//! What the owner is shown: jobs, balances, reasons and the log. A view decides nothing.

pub mod answer;
pub mod cost;
pub mod detail;
pub mod earnings;
pub mod estimate;
pub mod event_log;
pub mod facts;
pub mod grants;
pub mod health;
pub mod job_log;
pub mod job_transfer;
pub mod members;
pub mod needs;
pub mod owner_log;
pub mod promise;
pub mod reasons;
pub mod report;
pub mod reputation;
pub mod support;
pub mod trust;
pub mod wallet;
pub mod warnings;
pub mod why;
pub mod workers;
