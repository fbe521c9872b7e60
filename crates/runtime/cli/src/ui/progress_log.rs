//! Progress in a file or a pipe, where a line cannot be replaced.

use pocketmesh_types::text::span;
use std::time::{Duration, Instant};

/// A line that has not changed only shows that the command is alive. Its pause doubles.
const PAUSE_FIRST: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// Keeps a long wait from filling a log with copies of one line.
#[derive(Default)]
pub struct ProgressLog(Option<Printed>);

struct Printed {
    line: String,
    since: Instant,
    due: Instant,
}

impl ProgressLog {
    /// Prints a new line on standard error. An old one appears ever more rarely, with its age.
    pub fn note(&mut self, line: String) {
        if let Some(text) = self.text(line, Instant::now()) {
            crate::output::note(text);
        }
    }

    fn text(&mut self, line: String, now: Instant) -> Option<String> {
        let Some(last) = self.0.as_mut().filter(|last| last.line == line) else {
            self.0 = Some(Printed {
                line: line.clone(),
                since: now,
                due: now + PAUSE_FIRST,
            });
            return Some(line);
        };
        if now < last.due {
            return None;
        }
        let age = now - last.since;
        last.due = now + age.min(PAUSE_MAX);
        Some(format!("{line} (for {})", span(age)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unchanged_line_appears_ever_more_rarely_and_with_its_age() {
        let mut log = ProgressLog::default();
        let start = Instant::now();
        let printed = (0..90).step_by(5).filter_map(|second| {
            let line = if second < 10 { "sending" } else { "offline" };
            log.text(line.into(), start + Duration::from_secs(second))
        });
        let expected = [
            "sending",
            "offline",
            "offline (for 10 s)",
            "offline (for 20 s)",
            "offline (for 40 s)",
        ];
        assert_eq!(Vec::from_iter(printed), expected);
    }
}
