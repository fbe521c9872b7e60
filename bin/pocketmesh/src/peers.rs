//! A mesh of peers on this machine.

pub mod mesh;
