//! No type is sliced over many files: each part of a machine owns its state.
//!
//! The budget for lines does not ensure that: one struct can grow without limit if its methods are
//! spread over many files. A free function that takes the type and uses its private fields is a
//! method in all but form, and counts as one.

use crate::outline::{Function, Parameter, Token, Type, by_crate};
use crate::pattern::matches;
use crate::ratchet::{self, Ratchet, Spread};
use crate::{Finding, Outline};

/// The crates with this rule, and how many files may have methods of one type there. The file that
/// declares the type is one of them.
const FILES_MAX: &[(&str, usize)] = &[
    ("crates/core/protocol", 2),
    ("crates/runtime/home", 3),
    ("crates/runtime/host", 3),
    ("crates/runtime/local", 3),
    ("crates/runtime/network", 3),
    ("crates/runtime/node", 3),
    ("crates/services/*/service", 3),
];

/// A type that has methods in more files than its folder allows.
struct Sliced<'a> {
    path: &'a str,
    item: &'a Type,
    others: Vec<&'a str>,
    files_max: usize,
}

impl Sliced<'_> {
    fn files(&self) -> usize {
        1 + self.others.len()
    }

    fn matches(&self, spread: &Spread) -> bool {
        self.path == spread.path && self.item.name == spread.name
    }
}

/// Finds types that have methods in too many files, and exceptions that are out of date.
pub fn check(outlines: &[Outline], ratchet: &Ratchet) -> Vec<Finding> {
    let sliced = sliced_types(outlines);
    let of_types = sliced.iter().filter_map(|it| judge(it, ratchet));
    let of_exceptions = ratchet
        .spreads
        .iter()
        .filter_map(|it| judge_exception(it, &sliced));
    of_types.chain(of_exceptions).collect()
}

fn judge(sliced: &Sliced<'_>, ratchet: &Ratchet) -> Option<Finding> {
    let exception = ratchet.spreads.iter().find(|it| sliced.matches(it));
    let files_max = exception.map_or(sliced.files_max, |it| it.files);
    if sliced.files() <= files_max {
        return None;
    }
    let message = format!(
        "`{}` has methods, or functions that use its private fields, in more than {files_max} \
         files, also in {}: give a part of its state to a type of its own",
        sliced.item.name,
        sliced.others.join(", ")
    );
    Some(Finding::at(sliced.path, sliced.item.line, message))
}

fn judge_exception(spread: &Spread, sliced: &[Sliced<'_>]) -> Option<Finding> {
    let files = sliced
        .iter()
        .find(|it| it.matches(spread))
        .map(Sliced::files);
    let fault = match files {
        None => "is stale, because the type now fits its budget: delete the entry".to_owned(),
        Some(files) if files < spread.files => format!("is too generous: write `files = {files}`"),
        Some(_) if spread.reason.trim().is_empty() => {
            "has no reason: say why the type may stay spread".to_owned()
        }
        Some(_) => return None,
    };
    let message = format!(
        "the exception for `{}` in {} {fault}",
        spread.name, spread.path
    );
    Some(Finding::of_file(ratchet::PATH, message))
}

fn sliced_types(outlines: &[Outline]) -> Vec<Sliced<'_>> {
    let mut found = Vec::new();
    for (folder, files) in by_crate(outlines) {
        let Some(&(_, files_max)) = FILES_MAX.iter().find(|(crates, _)| matches(crates, folder))
        else {
            continue;
        };
        for &file in &files {
            for item in &file.types {
                let sliced = Sliced {
                    path: &file.path,
                    item,
                    others: extensions(file, item, &files),
                    files_max,
                };
                if sliced.files() > files_max {
                    found.push(sliced);
                }
            }
        }
    }
    found
}

/// The other files with methods of a type that `owner` declares. If several types have
/// its name, as `State` does, a method belongs to the one with the most similar path.
fn extensions<'a>(owner: &Outline, item: &Type, files: &[&'a Outline]) -> Vec<&'a str> {
    let (namesakes, others): (Vec<&Outline>, Vec<&Outline>) = files
        .iter()
        .copied()
        .partition(|file| file.types.iter().any(|other| other.name == item.name));
    others
        .into_iter()
        .filter(|file| {
            let mut functions = file.functions.iter();
            functions.any(|it| is_method(file, it, item) && !file.is_test_line(it.line))
        })
        .filter(|file| {
            let nearest = namesakes.iter().map(|other| nearness(file, other)).max();
            nearest == Some(nearness(file, owner))
        })
        .map(|file| file.path.as_str())
        .collect()
}

/// Whether a function of this file is a method of the type, or counts as one.
fn is_method(file: &Outline, function: &Function, item: &Type) -> bool {
    if let Some((owner, _)) = function.name.split_once("::") {
        return owner == item.name;
    }
    let parameters = function.parameters.iter();
    parameters
        .filter(|parameter| parameter.type_name == item.name)
        .any(|parameter| uses_private_fields(file, function, parameter, item))
}

/// Whether a function names a private field of its parameter, after a dot or in a pattern.
fn uses_private_fields(
    file: &Outline,
    function: &Function,
    parameter: &Parameter,
    item: &Type,
) -> bool {
    // Tokens include the arguments of macros, which the parser leaves alone.
    let tokens = file.tokens_of(function);
    item.private_fields.iter().any(|field| {
        let is_access = |window: &[Token]| {
            parameter.name.as_ref() == Some(&window[0].text)
                && window[1].text == "."
                && window[2].text == *field
                // A method may have the name of a field.
                && window[3].text != "("
        };
        let in_pattern = format!("{}::{field}", item.name);
        function.matched_fields.contains(&in_pattern) || tokens.windows(4).any(is_access)
    })
}

/// The number of modules with which the paths of two files begin alike.
fn nearness(one: &Outline, other: &Outline) -> usize {
    let pairs = one.path.split(['/', '.']).zip(other.path.split(['/', '.']));
    pairs.take_while(|(one, other)| one == other).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DECLARED: &str =
        "struct A { own: u8, pub(super) shared: u8, pub open: u8 } impl A { fn f() {} }";
    const METHODS: &str = "impl A { fn g() {} }";

    fn messages(folder: &str, files: &[(&str, &str)], ratchet: &Ratchet) -> Vec<String> {
        let outlines: Vec<_> = files
            .iter()
            .map(|(name, text)| Outline::of(&format!("{folder}/src/{name}.rs"), text).unwrap())
            .collect();
        check(&outlines, ratchet)
            .iter()
            .map(Finding::to_string)
            .collect()
    }

    fn finds(folder: &str, files: &[(&str, &str)]) -> bool {
        !messages(folder, files, &Ratchet::default()).is_empty()
    }

    fn counts_as_method(function: &str) -> bool {
        finds(
            "crates/core/protocol",
            &[("a", DECLARED), ("b", METHODS), ("c", function)],
        )
    }

    #[test]
    fn a_free_function_that_uses_private_fields_counts_as_a_method() {
        for function in [
            "fn h(a: A) -> u8 { a.own }",
            "fn h(a: &A) -> u8 { a.shared }",
            "fn h(first: u8, a: &mut super::A) {\n a\n.own = first;\n}",
            "fn h(a: &A) { assert!(a.own > 0); }",
            "fn h(a: &A) { let A { own, .. } = a; }",
            "fn h(A { own, .. }: &A) {}",
        ] {
            assert!(counts_as_method(function), "{function}");
        }
    }

    #[test]
    fn a_function_that_uses_a_type_from_outside_is_no_method() {
        for function in [
            "fn h(a: &mut A) { a.f(); a.own(); }",
            "fn h(a: &A) -> u8 { a.open }",
            "fn h(a: &A, b: &B) -> u8 { b.own }",
            "fn h(a: &A) -> &A { let A { open, .. } = a; a }",
            "fn h(a: &A) {}\nfn i(a: &B) -> u8 { a.own }",
        ] {
            assert!(!counts_as_method(function), "{function}");
        }
    }

    #[test]
    fn a_tolerated_type_may_only_shrink() {
        let text = "[[spread]]\npath = 'crates/runtime/network/src/a.rs'\ntype = 'A'\nfiles = 5\nreason = 'IO'";
        let ratchet = Ratchet::parse(text).unwrap();
        let found_with = |count| {
            let mut files = vec![("a", DECLARED)];
            files.resize(count, ("b", METHODS));
            messages("crates/runtime/network", &files, &ratchet).concat()
        };
        assert_eq!(found_with(5), "");
        assert!(found_with(6).contains("in more than 5 files"));
        assert!(found_with(4).contains("write `files = 4`"));
        assert!(found_with(3).contains("is stale"));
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
        let folder = "crates/core/protocol";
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
