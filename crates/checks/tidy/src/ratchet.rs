//! Exceptions from the budgets for lines and for the files of a type, and from the rule against
//! circles. They may shrink, but never grow.

use serde::Deserialize;

/// The file with the exceptions, relative to the root of the repository.
pub const PATH: &str = "crates/checks/tidy/ratchet.toml";

/// All exceptions, in the order of the file.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ratchet {
    /// The folders of the crates whose files may import each other in a circle.
    #[serde(default)]
    pub circles: Vec<String>,
    #[serde(default, rename = "exception")]
    pub exceptions: Vec<Exception>,
    #[serde(default, rename = "spread")]
    pub spreads: Vec<Spread>,
}

/// One file or function that may exceed its budget.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Exception {
    /// Relative to the root of the repository.
    pub path: String,
    /// `name` or `Type::name`. Absent if the exception is for the whole file.
    pub function: Option<String>,
    /// The largest size that is tolerated: the size when this entry was last changed.
    pub lines: usize,
    /// Why the file or function may be this large.
    pub reason: String,
}

/// One type that may have methods in more files than its crate allows.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Spread {
    /// The file that declares the type, relative to the root of the repository.
    pub path: String,
    #[serde(rename = "type")]
    pub name: String,
    /// The most files that are tolerated: their number when this entry was last changed.
    pub files: usize,
    /// Why the type may be spread this far.
    pub reason: String,
}

/// The file with the exceptions cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("{PATH} must list `circles`, `[[exception]]` and `[[spread]]` as its comments show: {0}")]
pub struct RatchetError(#[from] toml::de::Error);

impl Ratchet {
    /// Parses the file with the exceptions.
    ///
    /// # Errors
    /// Fails if the text is not TOML, or has unknown fields.
    pub fn parse(text: &str) -> Result<Self, RatchetError> {
        Ok(toml::from_str(text)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exception_without_a_reason_cannot_be_read() {
        let error = Ratchet::parse("[[exception]]\npath = \"a.rs\"\nlines = 501\n").unwrap_err();
        assert!(error.to_string().contains("reason"), "{error}");
    }

    #[test]
    fn an_empty_file_has_no_exceptions() {
        assert!(Ratchet::parse("# nothing\n").unwrap().exceptions.is_empty());
    }
}
