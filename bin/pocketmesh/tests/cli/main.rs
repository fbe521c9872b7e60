//! Tests of the command line without a mesh: help, wrong usage, bad input, and commands that need
//! no daemon.

mod bootstrap;
mod credit;
mod doctor;
mod exec;
mod files;
mod identity;
mod input;
mod interrupted;
mod no_daemon;
mod program;
mod usage;
