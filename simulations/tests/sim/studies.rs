//! Studies in virtual time, with the real holders, coordinator, budgets and payments.
//! specs/studies.md §7.

mod bills;
mod budgets;
mod dropouts;
mod hosts;
mod kills;
mod liars;
mod outages;
