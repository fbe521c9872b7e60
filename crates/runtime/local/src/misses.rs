//! Finds out whether a sandboxed task has looked for something which its owner has, and did not send.
//! specs/protocol/working-folder.md §3.
//!
//! [`rules`] decides, and [`folder`] reads the owner's disk for it. The daemon asks them as each result
//! arrives. So does the command line, for `exec` and where the daemon cannot see the folder.

pub mod folder;
pub mod rules;
