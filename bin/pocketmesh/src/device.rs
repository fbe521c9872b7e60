//! This device, as several commands describe it.

pub mod reach;
