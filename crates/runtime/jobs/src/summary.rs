//! The lines that say what a whole job was worth: how much sooner it ended, and how sure it is.

pub mod gain;
pub mod retracted;
pub mod trust;
