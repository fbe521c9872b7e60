//! No type is sliced over many files: each part of a machine owns its state.
//!
//! The budget for lines does not ensure that: one struct can grow without limit if its methods are
//! spread over many files.

use crate::{Finding, Outline};

/// The source folders with this rule, and how many files may have methods of one type there. The
/// file that declares the type is one of them.
const FILES_MAX: &[(&str, usize)] = &[("crates/protocol/src/", 2), ("crates/node/src/", 3)];

/// Finds types that have methods in too many files.
pub fn check(outlines: &[Outline]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for &(folder, files_max) in FILES_MAX {
        let files: Vec<&Outline> = outlines
            .iter()
            .filter(|file| file.path.starts_with(folder) && !file.is_test_file())
            .collect();
        for file in &files {
            for item in &file.types {
                let others = extensions(file, &item.name, &files);
                if 1 + others.len() > files_max {
                    let message = format!(
                        "`{}` has methods in more than {files_max} files, also in {}: give a part \
                         of its state to a type of its own",
                        item.name,
                        others.join(", ")
                    );
                    findings.push(Finding::at(&file.path, item.line, message));
                }
            }
        }
    }
    findings
}

/// The other files with methods of the type `name` that `owner` declares. If several types have
/// that name, as `State` does, a method belongs to the one with the most similar path.
fn extensions<'a>(owner: &Outline, name: &str, files: &[&'a Outline]) -> Vec<&'a str> {
    let prefix = format!("{name}::");
    let (namesakes, others): (Vec<&Outline>, Vec<&Outline>) = files
        .iter()
        .copied()
        .partition(|file| file.types.iter().any(|item| item.name == name));
    others
        .into_iter()
        .filter(|file| {
            let mut methods = file.functions.iter();
            methods
                .any(|method| method.name.starts_with(&prefix) && !file.is_test_line(method.line))
        })
        .filter(|file| {
            let nearest = namesakes.iter().map(|other| nearness(file, other)).max();
            nearest == Some(nearness(file, owner))
        })
        .map(|file| file.path.as_str())
        .collect()
}

/// The number of modules with which the paths of two files begin alike.
fn nearness(one: &Outline, other: &Outline) -> usize {
    let pairs = one.path.split(['/', '.']).zip(other.path.split(['/', '.']));
    pairs.take_while(|(one, other)| one == other).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DECLARED: &str = "struct A; impl A { fn f() {} }";
    const METHODS: &str = "impl A { fn g() {} }";

    fn finds(folder: &str, files: &[(&str, &str)]) -> bool {
        let outlines: Vec<_> = files
            .iter()
            .map(|(name, text)| Outline::of(&format!("{folder}{name}.rs"), text).unwrap())
            .collect();
        !check(&outlines).is_empty()
    }

    #[test]
    fn a_struct_with_methods_in_one_file_too_many_is_found() {
        for &(folder, files_max) in FILES_MAX {
            let mut files = vec![("a", DECLARED)];
            files.resize(files_max, ("b", METHODS));
            assert!(!finds(folder, &files));
            files.push(("c", METHODS));
            assert!(finds(folder, &files));
        }
    }

    #[test]
    fn methods_belong_to_the_nearest_struct_of_their_name() {
        let folder = "crates/protocol/src/";
        let mut files = vec![
            ("a", DECLARED),
            ("a/x", METHODS),
            ("b", DECLARED),
            ("b/x", METHODS),
        ];
        assert!(!finds(folder, &files));
        files.push(("b/y", METHODS));
        assert!(finds(folder, &files));
    }
}
