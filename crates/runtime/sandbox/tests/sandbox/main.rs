//! Tests of the sandbox as the daemon uses it. Each file covers one concern; `rig` has what they
//! share.

mod backends;
mod caching;
#[path = "../preview1/calls.rs"]
mod calls;
mod files;
mod files_limits;
mod files_model;
mod files_script;
mod floats;
mod folder;
mod generated;
mod guests;
#[path = "../preview1/kernels.rs"]
mod kernel_calls;
mod kernels;
#[path = "../large_stack/mod.rs"]
mod large_stack;
mod limits;
mod memory;
mod memory_vectors;
mod pool;
#[path = "../preview1/mod.rs"]
mod preview1;
mod programs;
#[path = "../recorded/mod.rs"]
mod recorded;
mod rig;
mod self_test;
mod wasi;
