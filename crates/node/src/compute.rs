//! Batch computing in the daemon: the inputs, executions, results and proofs of tasks.

pub mod checks;
pub mod input_names;
pub mod job_blobs;
pub mod local;
pub mod models;
pub mod parts;
pub mod pins;
pub mod proofs;
pub mod provisional;
pub mod reduce;
pub mod results;
pub mod retention;
pub mod runner;
pub mod sandbox;
pub mod split;
