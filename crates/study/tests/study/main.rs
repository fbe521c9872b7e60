//! The methods of studies, and their privacy.

mod methods;
mod privacy;
mod sample;
