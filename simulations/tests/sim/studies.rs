//! Studies in virtual time, with the real holders, coordinator, budgets and payments.
//! specs/protocol/studies.md §7.

mod bills;
mod budgets;
mod dropouts;
mod hosts;
mod kills;
mod liars;
mod outages;
