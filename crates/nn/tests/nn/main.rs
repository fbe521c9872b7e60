//! Tests that need no model. Those with models are in `crates/models`.

mod math;
