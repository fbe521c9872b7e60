//! The third stage of a job: the requester decides which results are right.
//! specs/protocol/verification.md.
//!
//! The job's [`plan`] says how it is checked. Its [`tally`] has a [`task_state`] for each task under
//! way, from which a [`rule`] decides the outcome. Then the result is checked in one of three ways:
//!
//! | module | checks by |
//! | --- | --- |
//! | [`audit`] | a sample of each worker's results, which runs again or is given to a checking program |
//! | [`cross_checks`] | other workers' runs, with one tolerance for the whole job |
//! | [`trust_reruns`] | this device's runs of some [`trust_samples`], for trusted workers |
//!
//! [`second_runs`] confirm a refutation, and [`reliance`] knows which final results it affects.

pub mod audit;
pub mod cross_checks;
pub(crate) mod fuel_clock;
pub mod groups;
pub mod outputs;
pub mod plan;
pub mod reliance;
pub mod rule;
pub mod second_runs;
pub mod tally;
pub mod task_state;
pub mod trust_reruns;
pub mod trust_samples;
