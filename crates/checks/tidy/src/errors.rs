//! The errors of services are types. A caller cannot match on a `String`, and it loses the cause.

use crate::{Finding, Outline, outline::Token, pattern::matches_any, services::SERVICES};

const REMEDY: &str =
    "this error is a `String`: declare an enum with `thiserror` beside the operation";

/// Finds each `Result<_, String>` of a service outside tests.
pub fn check(outlines: &[Outline]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in outlines.iter().filter(|file| is_covered(file)) {
        for (at, token) in file.tokens.iter().enumerate() {
            let is_untyped = token.text == "Result" && has_string_second(&file.tokens[at + 1..]);
            if is_untyped && !file.is_test_line(token.line) {
                findings.push(Finding::at(&file.path, token.line, REMEDY));
            }
        }
    }
    findings
}

fn is_covered(file: &Outline) -> bool {
    !file.is_test_file() && matches_any(SERVICES, &file.path)
}

/// Whether `tokens` begin with type arguments of which the second is `String`.
fn has_string_second(tokens: &[Token]) -> bool {
    let mut depth = 0;
    for pair in tokens.windows(2) {
        match pair[0].text.as_str() {
            "<" => depth += 1,
            _ if depth == 0 => break,
            "(" => depth += 1,
            ">" | ")" => depth -= 1,
            "," if depth == 1 => return pair[1].text == "String",
            _ => {}
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_string_is_found_only_as_the_error_of_a_result() {
        for (written, count) in [
            ("Result<(), String>", 1),
            ("Option<Result<Map<u8, (u8, u8)>, String>>", 1),
            ("Result<String, Error>", 0),
            ("Result<(u8, String)>", 0),
            ("Result<Map<String, String>>", 0),
            ("(Result<u8>, String)", 0),
        ] {
            let file = Outline::of(
                "crates/services/sites/engine/src/edge.rs",
                &format!("type A = {written};"),
            );
            assert_eq!(check(&[file.unwrap()]).len(), count, "{written}");
        }
    }
}
