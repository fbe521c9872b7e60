//! Tests of the command line without a mesh: help, wrong usage, bad input, and commands that need
//! no other peer or start their own.

mod api;
mod background;
mod backup;
pub mod batch;
mod bench;
mod bootstrap;
mod builtins;
mod closed;
mod config;
mod credit;
mod damage;
mod doctor;
mod endings;
mod exec;
mod files;
mod folder;
mod guesses;
mod history;
mod identity;
mod input;
mod interrupted;
mod jobs;
mod joining;
mod keeping;
mod limits;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod many;
mod merging;
mod no_daemon;
mod other_release;
mod packs;
mod repairs;
mod restore;
pub mod saved_text;
pub mod scripts;
mod small_jobs;
mod splitting;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub mod unsealed;
mod usage;
mod wrong_uses;
