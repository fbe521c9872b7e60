//! The columns that a study reads.

use super::TermsError;
use crate::table::folded;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Column {
    pub name: String,
    pub kind: Kind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
}

/// What the extended form of the terms asks about a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Its empty and clamped cells are counted.
    Counted,
    /// The same, and the model with this target is fitted by Newton's method.
    Outcome,
}

/// The values of a column. Bounds and categories come from the terms, never from the data.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Number { min: f64, max: f64 },
    Category(Vec<String>),
    Text,
}

impl Kind {
    /// Maps a number from its bounds to the range from 0 to 1.
    pub(crate) fn scaled(&self, cell: f64) -> f64 {
        let Self::Number { min, max } = self else {
            return cell;
        };
        ((cell - min) / (max - min)).clamp(0.0, 1.0)
    }

    pub(crate) fn unscaled(&self, share: f64) -> f64 {
        let Self::Number { min, max } = self else {
            return share;
        };
        min + share.clamp(0.0, 1.0) * (max - min)
    }

    /// The greatest absolute value within its bounds.
    pub(crate) fn magnitude(&self) -> f64 {
        self.unscaled(0.0).abs().max(self.unscaled(1.0).abs())
    }

    /// How far a computed border can be from the cell that means the same, as 3 × 0.1 is from 0.3.
    pub(crate) fn rounding(&self) -> f64 {
        4.0 * f64::EPSILON * self.magnitude()
    }

    /// The distance between its bounds.
    pub(crate) fn span(&self) -> f64 {
        self.unscaled(1.0) - self.unscaled(0.0)
    }
}

impl Column {
    pub(super) fn check(&self) -> Result<(), TermsError> {
        let require = |holds: bool, rule| {
            holds.ok_or_else(|| TermsError::Column {
                name: self.name.clone(),
                rule,
            })
        };
        let is_name =
            |text: &String| (1..=100).contains(&text.len()) && !text.contains(char::is_control);
        require(is_name(&self.name), "use a name of up to 100 bytes")?;
        match &self.kind {
            Kind::Number { min, max } => require(
                min < max && min.abs().max(max.abs()) < 1e30,
                "min must be below max",
            ),
            Kind::Category(all) => {
                let distinct = BTreeSet::from_iter(
                    all.iter()
                        .filter(|category| is_name(category))
                        .map(|category| folded(category)),
                );
                require(
                    distinct.len() == all.len() && (2..=1000).contains(&all.len()),
                    "name 2 to 1000 categories, each once",
                )
            }
            Kind::Text => Ok(()),
        }
    }
}
