//! Size budgets: a file fails above 900 lines without its tests, and a function above 80.
//!
//! A file gets a warning above 600 lines, so that it can be split where it has a seam, and not
//! where it hits the limit. Short arms of a `match` do not count towards a function: a flat
//! dispatch reads best in one piece. The ratchet lists exceptions, each with a reason.

use crate::outline::Function;
use crate::ratchet::{self, Exception, Ratchet};
use crate::{Finding, Outline};

/// The longest file. `#[cfg(test)]` modules do not count, and files under `tests/` have no budget.
pub const FILE_LINES_MAX: usize = 900;
/// The longest file without a warning.
pub const FILE_LINES_QUIET: usize = 600;
/// The longest function, including its signature and closing brace.
pub const FUNCTION_LINES_MAX: usize = 80;

/// A file or function that exceeds its budget.
struct Oversize<'a> {
    path: &'a str,
    function: Option<&'a str>,
    line: usize,
    lines: usize,
}

/// Finds files and functions that exceed their budget and the tolerated size, and exceptions that
/// are out of date.
pub fn check(outlines: &[Outline], ratchet: &Ratchet) -> Vec<Finding> {
    let oversizes: Vec<_> = outlines.iter().flat_map(oversizes_of).collect();
    let mut findings: Vec<_> = oversizes
        .iter()
        .filter_map(|oversize| judge(oversize, ratchet))
        .collect();
    findings.extend(
        ratchet
            .exceptions
            .iter()
            .filter_map(|exception| judge_exception(exception, &oversizes)),
    );
    findings
}

/// Finds files that approach their budget.
pub fn warnings(outlines: &[Outline]) -> Vec<Finding> {
    let warn = |outline: &Outline| {
        let lines = outline.lines_without_tests();
        let message = format!("has {lines} lines: look for a part that can own some of the state");
        (lines > FILE_LINES_QUIET && !outline.is_test_file())
            .then(|| Finding::of_file(&outline.path, message))
    };
    outlines.iter().filter_map(warn).collect()
}

fn counted_lines(function: &Function) -> usize {
    function.lines - function.dispatch_lines
}

fn oversizes_of(outline: &Outline) -> Vec<Oversize<'_>> {
    let path = outline.path.as_str();
    let lines = outline.lines_without_tests();
    let file_is_large = lines > FILE_LINES_MAX && !outline.is_test_file();
    let file = file_is_large.then_some(Oversize {
        path,
        function: None,
        line: 1,
        lines,
    });
    let functions = outline
        .functions
        .iter()
        .filter(|function| counted_lines(function) > FUNCTION_LINES_MAX)
        .filter(|function| !outline.is_test_file() && !outline.is_test_line(function.line))
        .map(|function| Oversize {
            path,
            function: Some(&function.name),
            line: function.line,
            lines: counted_lines(function),
        });
    file.into_iter().chain(functions).collect()
}

impl Oversize<'_> {
    fn matches(&self, exception: &Exception) -> bool {
        self.path == exception.path && self.function == exception.function.as_deref()
    }

    fn describe(&self) -> String {
        match self.function {
            Some(name) => format!("`{name}` has {} lines", self.lines),
            None => format!("has {} lines without its tests", self.lines),
        }
    }
}

fn judge(oversize: &Oversize<'_>, ratchet: &Ratchet) -> Option<Finding> {
    let described = oversize.describe();
    let message = match ratchet
        .exceptions
        .iter()
        .find(|exception| oversize.matches(exception))
    {
        Some(exception) if oversize.lines > exception.lines => {
            format!(
                "{described}, but only {} are tolerated: remove what was added",
                exception.lines
            )
        }
        Some(_) => return None,
        None if oversize.function.is_some() => {
            format!(
                "{described}, but the budget is {FUNCTION_LINES_MAX}: split it into named steps"
            )
        }
        None => format!(
            "{described}, but the budget is {FILE_LINES_MAX}: find a part that owns some of the \
             state, and move it into a file of its own"
        ),
    };
    Some(Finding::at(oversize.path, oversize.line, message))
}

fn judge_exception(exception: &Exception, oversizes: &[Oversize<'_>]) -> Option<Finding> {
    let subject = match &exception.function {
        Some(function) => format!("the exception for `{function}` in {}", exception.path),
        None => format!("the exception for {}", exception.path),
    };
    // Functions with the same name in one file share an exception. It must fit the largest.
    let lines = oversizes
        .iter()
        .filter(|oversize| oversize.matches(exception))
        .map(|oversize| oversize.lines)
        .max();
    let message = match lines {
        None => {
            format!("{subject} is stale, because the code now fits its budget: delete the entry")
        }
        Some(lines) if lines < exception.lines => {
            format!("{subject} is too generous: write `lines = {lines}`")
        }
        Some(_) if exception.reason.trim().is_empty() => {
            format!("{subject} has no reason: say why the code may stay this large")
        }
        Some(_) => return None,
    };
    Some(Finding::of_file(ratchet::PATH, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outline::ARM_LINES_MAX;

    fn function_of(lines: usize) -> Outline {
        let body = "    call();\n".repeat(lines - 2);
        Outline::of(
            "crates/x/src/a.rs",
            &format!("//! A.\nimpl A {{\nfn long() {{\n{body}}}\n}}\n"),
        )
        .unwrap()
    }

    fn file_of(lines: usize, path: &str) -> Outline {
        Outline::of(path, &"//! Line.\n".repeat(lines)).unwrap()
    }

    fn tolerating(function: Option<&str>, lines: usize) -> Ratchet {
        let exception = Exception {
            path: "crates/x/src/a.rs".to_owned(),
            function: function.map(str::to_owned),
            lines,
            reason: "measured: faster in one piece".to_owned(),
        };
        Ratchet {
            exceptions: vec![exception],
            ..Ratchet::default()
        }
    }

    fn messages(outline: Outline, ratchet: &Ratchet) -> Vec<String> {
        check(&[outline], ratchet)
            .into_iter()
            .map(|finding| finding.to_string())
            .collect()
    }

    #[test]
    fn a_function_over_budget_is_found_at_its_line() {
        let found = messages(function_of(81), &Ratchet::default());
        assert_eq!(found.len(), 1);
        assert!(
            found[0]
                .starts_with("crates/x/src/a.rs:3: `A::long` has 81 lines, but the budget is 80"),
            "{found:?}"
        );
        assert!(messages(function_of(80), &Ratchet::default()).is_empty());
    }

    #[test]
    fn a_file_over_budget_is_found_unless_it_is_a_test() {
        let found = messages(file_of(901, "crates/x/src/a.rs"), &Ratchet::default());
        assert!(
            found[0].contains("has 901 lines without its tests, but the budget is 900"),
            "{found:?}"
        );
        assert!(messages(file_of(900, "crates/x/src/a.rs"), &Ratchet::default()).is_empty());
        assert!(messages(file_of(901, "crates/x/tests/a.rs"), &Ratchet::default()).is_empty());
    }

    #[test]
    fn a_file_gets_a_warning_long_before_it_fails() {
        assert!(warnings(&[file_of(600, "crates/x/src/a.rs")]).is_empty());
        assert_eq!(warnings(&[file_of(601, "crates/x/src/a.rs")]).len(), 1);
        assert!(warnings(&[file_of(601, "crates/x/tests/a.rs")]).is_empty());
    }

    #[test]
    fn only_the_long_arms_of_a_match_count() {
        let with_arms_of = |lines: usize| {
            let arm = format!("A => {{\n{}}}\n", "call();\n".repeat(lines - 2));
            let text = format!("fn f() {{\nmatch a {{\n{}}}\n}}\n", arm.repeat(20));
            messages(Outline::of("a.rs", &text).unwrap(), &Ratchet::default())
        };
        assert!(with_arms_of(ARM_LINES_MAX).is_empty());
        assert_eq!(with_arms_of(ARM_LINES_MAX + 1).len(), 1);
    }

    #[test]
    fn test_modules_do_not_count_towards_the_file() {
        let text = format!(
            "//! A.\n#[cfg(test)]\nmod tests {{\n{}}}\n",
            "    // claim\n".repeat(1000)
        );
        assert!(
            messages(
                Outline::of("crates/x/src/a.rs", &text).unwrap(),
                &Ratchet::default()
            )
            .is_empty()
        );
    }

    #[test]
    fn a_tolerated_function_may_stay_but_not_grow() {
        assert!(messages(function_of(90), &tolerating(Some("A::long"), 90)).is_empty());
        let found = messages(function_of(91), &tolerating(Some("A::long"), 90));
        assert!(
            found[0].contains("has 91 lines, but only 90 are tolerated"),
            "{found:?}"
        );
    }

    #[test]
    fn a_smaller_size_must_be_written_down() {
        let found = messages(function_of(85), &tolerating(Some("A::long"), 90));
        assert!(
            found[0].starts_with(ratchet::PATH) && found[0].contains("write `lines = 85`"),
            "{found:?}"
        );
    }

    #[test]
    fn a_stale_exception_is_found() {
        let found = messages(function_of(80), &tolerating(Some("A::long"), 90));
        assert!(found[0].contains("is stale"), "{found:?}");
        let found = messages(file_of(10, "crates/x/src/a.rs"), &tolerating(None, 700));
        assert!(found[0].contains("is stale"), "{found:?}");
    }
}
