//! The services of the daemon beside batch computing.

pub mod chain;
