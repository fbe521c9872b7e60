//! The only messages that concern native jobs. specs/native.md.

use super::{BoundError, Check, Lease, bounded};
use serde::{Deserialize, Serialize};

/// A member says whether it runs the native tasks of the receiver. That holds until they
/// disconnect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeConsent {
    pub is_given: bool,
}

impl Check for NativeConsent {
    fn check(&self) -> Result<(), BoundError> {
        Ok(())
    }
}

/// The lease of a native job. No other message can carry such a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeLease(pub Lease);

impl Check for NativeLease {
    fn check(&self) -> Result<(), BoundError> {
        bounded("the kind of job", self.0.job.is_native())?;
        self.0.check_terms()
    }
}
