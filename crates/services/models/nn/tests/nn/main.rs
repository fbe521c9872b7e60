//! Tests that need no model. Those with models are in `crates/services/models/engine`.

mod math;
