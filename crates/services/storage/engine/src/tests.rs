//! Real lockers and keepers on a simulated line, in virtual time.

mod compression;
mod healing;
mod passing;
mod scene;
mod transfers;
mod waiting;
