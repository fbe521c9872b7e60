//! A finding of a rule: the place, what is wrong, and the remedy, in one sentence.

use std::fmt;

/// One violation of one rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    /// Relative to the root of the repository, with `/` between names.
    pub path: String,
    /// Counted from 1. `None` if the finding concerns the whole file.
    pub line: Option<usize>,
    /// What is wrong, a colon, and the remedy.
    pub message: String,
}

impl Finding {
    /// A finding about a whole file.
    pub fn of_file(path: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            path: path.into(),
            line: None,
            message: message.into(),
        }
    }

    /// A finding about one line of a file.
    pub fn at(path: impl Into<String>, line: usize, message: impl Into<String>) -> Self {
        Self {
            path: path.into(),
            line: Some(line),
            message: message.into(),
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}: {}", self.path, self.message),
            None => write!(f, "{}: {}", self.path, self.message),
        }
    }
}

/// All findings as one text, sorted by path and line. Failing tests print it.
pub fn report(findings: &[Finding]) -> String {
    let mut sorted: Vec<_> = findings.iter().collect();
    sorted.sort();
    sorted
        .iter()
        .map(|finding| format!("  {finding}\n"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_sorted_and_names_file_and_line() {
        let findings = [
            Finding::at("b.rs", 2, "x: do y"),
            Finding::of_file("a.rs", "z: do w"),
        ];
        assert_eq!(report(&findings), "  a.rs: z: do w\n  b.rs:2: x: do y\n");
    }
}
