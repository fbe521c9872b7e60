//! Every reason code is declared, and every declaration is used.
//!
//! The constructors of the API's `Finding` take only declared reasons. But its code is a public
//! string, so the compiler accepts any code in a struct expression or a comparison.

use crate::{Finding, Outline, pattern::matches_any};

/// The code that makes or reads the API's findings.
const USERS: &[&str] = &[
    "bin/pocketmesh/src/*",
    "crates/runtime/*/src/*",
    "crates/services/*/service/src/*",
    "crates/services/models/sharing/src/*",
];
/// Has `declare!`, which alone may call `Reason::declared`.
const MACRO: &str = "crates/runtime/api/src/reason.rs";
/// The test that writes specs/reasons.md.
const PAGE_WRITER: &str = "bin/pocketmesh/tests/stories/declarations.rs";

/// Finds codes that are free strings, and declarations that nothing uses.
pub fn check(outlines: &[Outline]) -> Vec<Finding> {
    let users: Vec<_> = outlines
        .iter()
        .filter(|file| {
            (matches_any(USERS, &file.path) && !file.is_test_file()) || file.path == PAGE_WRITER
        })
        .collect();
    let mut findings = Vec::new();
    for file in &users {
        if !file.lines_with(&["declare", "!"]).is_empty() {
            findings.extend(unused(file, &users));
        } else if ![MACRO, PAGE_WRITER].contains(&file.path.as_str()) {
            findings.extend(undeclared(file));
        }
    }
    findings
}

fn undeclared(file: &Outline) -> Vec<Finding> {
    let texts = Vec::from_iter(file.tokens.iter().map(|token| token.text.as_str()));
    let message = "a reason code as a free string: put it in a `declare!`, and use \
                   `Reason::finding` or `Finding::is`";
    (0..texts.len())
        .filter(|&at| is_free_code(&texts[at..]))
        .map(|at| file.tokens[at].line)
        .filter(|&line| !file.is_test_line(line))
        .map(|line| Finding::at(&file.path, line, message))
        .collect()
}

/// Whether `tokens` begin by setting or testing a code without its declaration.
fn is_free_code(tokens: &[&str]) -> bool {
    match tokens {
        ["Finding", "{", "code", ..]
        | ["Reason", ":", ":", "declared", ..]
        | [".", "code", ".", "as_str" | "starts_with", ..]
        | ["match", "&", "*", _, ".", "code", ..] => true,
        ["code", "=" | "!", "=", value, ..]
        | ["code", ":", value, ..]
        | [".", "code", "=", value, ..] => value.starts_with('"'),
        _ => false,
    }
}

fn unused(file: &Outline, users: &[&Outline]) -> Vec<Finding> {
    let (folder, module) = file.module().unwrap_or_default();
    let module = module.last().copied().unwrap_or_default();
    // All services give this module the same name, so only a use in its own crate counts.
    let scope = if module == "reasons" { folder } else { "" };
    let is_used = |name: &str| {
        let path = [module, ":", ":", name];
        let mut users = users.iter().filter(|user| user.path.starts_with(scope));
        users.any(|user| !user.lines_with(&path).is_empty())
    };
    let mut findings = Vec::new();
    if !is_used("ALL") {
        let message = format!(
            "specs/reasons.md lacks these codes: name `{module}::ALL` in the service's \
             `Declaration`, or in {PAGE_WRITER}"
        );
        findings.push(Finding::of_file(&file.path, message));
    }
    for [name, next, _, colon] in file.tokens.array_windows() {
        if next.text == "=" && colon.text == ":" && !is_used(&name.text) {
            let message = format!(
                "nothing names `{module}::{}`: report it, or delete it",
                name.text
            );
            findings.push(Finding::at(&file.path, name.line, message));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn function(path: &str, body: &str) -> Outline {
        Outline::of(path, &format!("fn f() {{ {body}; }}")).unwrap()
    }

    #[test]
    fn an_undeclared_code_is_found_outside_tests() {
        for body in [
            "Finding { code, text, remedy }",
            r#"Finding { text, code: "new".into(), remedy }"#,
            r#"it.code = "new".into()"#,
            r#"it.code == "new""#,
            r#"it.code != "new""#,
            r#"it.code.starts_with("new")"#,
            r#"Reason::declared("new", "a", "b")"#,
            "match it.code.as_str() {}",
            "match &*it.code {}",
        ] {
            let count = |path| check(&[function(path, body)]).len();
            assert_eq!(count("crates/runtime/node/src/a.rs"), 1, "{body}");
            assert_eq!(count("crates/runtime/node/src/a/tests.rs"), 0, "{body}");
        }
    }

    #[test]
    fn declared_reasons_and_other_codes_pass() {
        let body = "it.is(exit::OFF); Finding { text, ..it }; failure.code == Code::Busy";
        assert_eq!(check(&[function("crates/runtime/node/src/a.rs", body)]), []);
    }

    #[test]
    fn a_declaration_must_be_used_and_listed() {
        for (body, count) in [
            ("reasons::ALL; reasons::OFF", 0),
            ("reasons::ALL; relay::OFF", 1),
            ("reasons::OFF", 1),
        ] {
            let files = [
                function(
                    "crates/services/exit/service/src/reasons.rs",
                    r#"declare! { OFF = "off": "a", "b"; }"#,
                ),
                function("crates/services/exit/service/src/a.rs", body),
                function("crates/services/sites/service/src/a.rs", "reasons::OFF"),
            ];
            assert_eq!(check(&files).len(), count, "{body}");
        }
    }
}
