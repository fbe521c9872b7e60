//! Every reason code is declared, and every declaration is used.
//!
//! The constructors of the API's `Finding` take only declared reasons. But its code is a public
//! string, so the compiler accepts any code in a struct expression or a comparison.

use crate::{Finding, Outline};

const DECLARATIONS: &str = "crates/runtime/api/src/reason/";
/// The code that makes or reads the API's findings.
const USERS: [&str; 4] = [
    "bin/pocketmesh/src/",
    "crates/runtime/api/src/",
    "crates/runtime/node/src/",
    "crates/services/models/sharing/src/",
];
/// The test that writes specs/reasons.md.
const PAGE_WRITER: &str = "crates/runtime/node/src/views/reasons/tests.rs";

/// Finds codes that are free strings, and declarations that nothing uses.
pub fn check(outlines: &[Outline]) -> Vec<Finding> {
    let users: Vec<_> = outlines
        .iter()
        .filter(|file| USERS.iter().any(|folder| file.path.starts_with(folder)))
        .filter(|file| !file.is_test_file() || file.path == PAGE_WRITER)
        .collect();
    let mut findings = Vec::new();
    for file in users.iter().filter(|file| !file.is_test_file()) {
        findings.extend(match file.path.strip_prefix(DECLARATIONS) {
            Some(name) => unused(file, name.trim_end_matches(".rs"), &users),
            None => undeclared(file),
        });
    }
    findings
}

fn undeclared(file: &Outline) -> Vec<Finding> {
    let texts = Vec::from_iter(file.tokens.iter().map(|token| token.text.as_str()));
    let message = format!(
        "a reason code as a free string: declare it in {DECLARATIONS}, and use `Reason::finding` \
         or `Finding::is`"
    );
    (0..texts.len())
        .filter(|&at| is_free_code(&texts[at..]))
        .map(|at| file.tokens[at].line)
        .filter(|&line| !file.is_test_line(line))
        .map(|line| Finding::at(&file.path, line, &message))
        .collect()
}

/// Whether `tokens` begin by setting or testing a code without its declaration.
fn is_free_code(tokens: &[&str]) -> bool {
    match tokens {
        ["Finding", "{", "code", ..]
        | [".", "code", ".", "as_str" | "starts_with", ..]
        | ["match", "&", "*", _, ".", "code", ..] => true,
        ["code", "=" | "!", "=", value, ..]
        | ["code", ":", value, ..]
        | [".", "code", "=", value, ..] => value.starts_with('"'),
        _ => false,
    }
}

fn unused(file: &Outline, module: &str, users: &[&Outline]) -> Vec<Finding> {
    let is_used = |name: &str| {
        let path = [module, ":", ":", name];
        users.iter().any(|user| !user.lines_with(&path).is_empty())
    };
    let mut findings = Vec::new();
    if !is_used("ALL") {
        let message = format!(
            "specs/reasons.md lacks these codes: name `{module}::ALL` in the service's \
             `Declaration`, or in {PAGE_WRITER}"
        );
        findings.push(Finding::of_file(&file.path, message));
    }
    for [name, next] in file.tokens.array_windows() {
        if next.text == "=" && !is_used(&name.text) {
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
            ("exit::ALL; exit::OFF", 0),
            ("exit::ALL; relay::OFF", 1),
            ("exit::OFF", 1),
        ] {
            let files = [
                function(
                    "crates/services/exit/service/src/reasons.rs",
                    r#"declare! { OFF = "off": "a", "b"; }"#,
                ),
                function("crates/runtime/node/src/a.rs", body),
            ];
            assert_eq!(check(&files).len(), count, "{body}");
        }
    }
}
