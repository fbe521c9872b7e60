//! Tells embedding models apart by the vector that they give for one text.
//!
//! Only Ollama has a digest of a model's weights. For other servers, a model that was trained
//! further has the same name and the same sizes.

use serde::{Deserialize, Serialize};

pub const TEXT: &str = "On Monday, 12 boats carried salt and old maps down the river.";
/// As a share of the vector's length. A server's rounding depends on its processor, and on the
/// other texts in its batch. *Guess*.
const DISTANCE_MAX: f32 = 0.05;

/// The vector of [`TEXT`]. It holds the bits of the numbers, which every format keeps exactly.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample(Vec<u32>);

impl Sample {
    pub(super) fn new(vector: &[f32]) -> Self {
        Self(vector.iter().copied().map(f32::to_bits).collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn bytes(&self) -> impl Iterator<Item = u8> {
        self.0.iter().copied().flat_map(u32::to_le_bytes)
    }

    /// Whether the same model has given this vector.
    pub(super) fn is_near(&self, vector: &[f32]) -> bool {
        let own = || self.0.iter().copied().map(f32::from_bits);
        let differences = own().zip(vector).map(|(own, other)| own - other);
        self.0.len() == vector.len() && length(differences) <= DISTANCE_MAX * length(own())
    }
}

fn length(vector: impl Iterator<Item = f32>) -> f32 {
    vector.map(|it| it * it).sum::<f32>().sqrt()
}
