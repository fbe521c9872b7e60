//! One thing that `doctor` checked.

use crate::format::terminal::one_line;
use console::Style;
use pocketmesh_api::reason;
use serde::Serialize;
use std::fmt;

/// One line of the report.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// What was checked, such as `disk`.
    pub what: &'static str,
    pub verdict: Verdict,
    pub text: String,
    /// What the person can do about it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
}

/// How serious a finding is. Scripts rely on these names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Ok,
    /// Something is missing, but a peer can run without it.
    Lacks,
    Fails,
}

impl Finding {
    /// Everything is as it should be.
    pub fn ok(what: &'static str, text: impl Into<String>) -> Self {
        Self {
            what,
            verdict: Verdict::Ok,
            text: text.into(),
            remedy: None,
        }
    }

    /// Something is missing, but a peer can run without it.
    pub fn lacks(what: &'static str, text: impl Into<String>) -> Self {
        Self {
            verdict: Verdict::Lacks,
            ..Self::ok(what, text)
        }
    }

    /// A peer cannot run like this.
    pub fn fails(what: &'static str, text: impl Into<String>) -> Self {
        Self {
            verdict: Verdict::Fails,
            ..Self::ok(what, text)
        }
    }

    /// Adds what the person can do about it.
    pub fn remedy(self, remedy: impl Into<String>) -> Self {
        Self {
            remedy: Some(remedy.into()),
            ..self
        }
    }
}

/// The style of each word with which a finding begins.
pub const STYLES: [(&str, Style); 3] = [
    ("ok", Style::new().green()),
    ("warn", Style::new().yellow()),
    ("FAILS", Style::new().red().bold()),
];

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = match self.verdict {
            Verdict::Ok => "ok",
            Verdict::Lacks => "warn",
            Verdict::Fails => "FAILS",
        };
        writeln!(
            f,
            "{verdict:<6} {:<18}  {}",
            self.what,
            one_line(&self.text)
        )?;
        match self.remedy.as_ref().filter(|it| *it != reason::NOTHING) {
            Some(remedy) => writeln!(f, "{:<27}{}", "", one_line(remedy)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_and_its_remedy_are_one_line_each() {
        assert_eq!(
            Finding::ok("disk", "1 GiB\nfree").to_string(),
            "ok     disk                1 GiB free\n"
        );
        let lacking = Finding::lacks("daemon", "not running").remedy("start it");
        assert_eq!(
            lacking.to_string(),
            format!(
                "warn   daemon              not running\n{:27}start it\n",
                ""
            )
        );
    }
}
