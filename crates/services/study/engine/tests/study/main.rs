//! The methods of studies, and their privacy.

mod methods;
mod precision;
mod privacy;
mod programs;
mod sample;
