//! Real lockers and keepers on a simulated line, in virtual time.

mod healing;
mod scene;
mod transfers;
