//! A job on this side of the daemon: its file, program and inputs before it is submitted, and its
//! result and reports afterwards.
//!
//! [`run`] is the whole of that. `program` builds on `script` and `inputs`, those on `input_files`, and that on `sources`.
//! Commands that upload other data, such as `blob put`, use `sources` too.

pub mod args;
pub mod attempts;
pub mod custody;
pub mod failed;
pub mod input_files;
pub mod inputs;
pub mod job_files;
pub mod layout;
pub mod origins;
pub mod program;
pub mod result_folder;
pub mod run;
pub mod script;
pub mod sources;
pub mod staged;
pub mod summary;
