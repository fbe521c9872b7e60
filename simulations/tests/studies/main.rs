//! Studies in virtual time, with the real holders, coordinator, budgets and payments.
//! specs/studies.md §7.

mod dropouts;
mod kills;
mod liars;
mod world;
