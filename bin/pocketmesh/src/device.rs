//! This device, as several commands change or describe it: its settings, its data for studies, how
//! others reach it, and whether its sandbox is sealed.

pub mod private_data;
pub mod reach;
pub mod settings;
pub mod unsealed;
