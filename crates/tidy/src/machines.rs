//! The protocol stays composed of small machines, each of which owns its state.
//!
//! The budget for lines does not ensure that: one struct can grow without limit if its methods are
//! spread over many files. The rules here limit the struct itself.

use crate::{Finding, Outline, outline::Struct};

const PROTOCOL: &str = "crates/protocol/src/";
const JOBS: &str = "crates/protocol/src/compute/jobs";
const FIELDS_MAX: usize = 16;
/// The files that may contain methods of one struct.
const FILES_MAX: usize = 2;

/// Finds structs of the protocol that are too large, and public fields in its jobs.
pub fn check(outlines: &[Outline]) -> Vec<Finding> {
    let is_protocol = |file: &&Outline| file.path.starts_with(PROTOCOL);
    let files: Vec<&Outline> = outlines.iter().filter(is_protocol).collect();
    let mut findings = Vec::new();
    for file in &files {
        for item in &file.structs {
            let others = files.iter().filter(|other| extends(other, item)).count();
            let fault = if item.fields > FIELDS_MAX {
                format!("has more than {FIELDS_MAX} fields: give some to a machine of their own")
            } else if 1 + others > FILES_MAX {
                format!("has methods in more than {FILES_MAX} files: split the struct instead")
            } else if item.has_public_field && file.path.starts_with(JOBS) {
                "has a public field: values that a driver reads belong in `status.rs`".to_owned()
            } else {
                continue;
            };
            let message = format!("`{}` {fault}", item.name);
            findings.push(Finding::at(&file.path, item.line, message));
        }
    }
    findings
}

/// Whether a file adds methods to a struct that it does not declare.
fn extends(file: &Outline, item: &Struct) -> bool {
    let prefix = format!("{}::", item.name);
    let mut functions = file.functions.iter();
    functions.any(|function| function.name.starts_with(&prefix))
        && file.structs.iter().all(|own| own.name != item.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finds(files: &[&str]) -> bool {
        let outline = |text: &&str| Outline::of(&format!("{JOBS}/a.rs"), text).unwrap();
        !check(&files.iter().map(outline).collect::<Vec<_>>()).is_empty()
    }

    #[test]
    fn a_struct_with_too_many_fields_is_found() {
        let with = |fields| format!("struct A({});", "u8,".repeat(fields));
        assert!(!finds(&[&with(FIELDS_MAX)]));
        assert!(finds(&[&with(FIELDS_MAX + 1)]));
    }

    #[test]
    fn a_struct_with_methods_in_three_files_is_found() {
        let methods = "impl A { fn f() {} }";
        let declared = format!("struct A; {methods}");
        assert!(!finds(&[&declared, methods]));
        assert!(finds(&[&declared, methods, methods]));
    }

    #[test]
    fn a_public_field_in_jobs_is_found() {
        assert!(!finds(&["pub struct A { pub(super) a: u8 }"]));
        assert!(finds(&["pub struct A { pub a: u8 }"]));
    }
}
