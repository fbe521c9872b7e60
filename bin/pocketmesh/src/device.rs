//! This device, as several commands describe it.

pub mod private_data;
pub mod reach;
