//! The commands with their flags and arguments, as their help shows them.

use super::{REQUIRES, assert_kept, breaks};
use crate::program::Place;
use serde_json::{Value, json};

/// The help, with one line for each entry.
fn help(place: &Place, path: &str) -> String {
    // For these two, `-h` lists only what a newcomer needs.
    let is_shortened = matches!(path, "pocketmesh" | "pocketmesh run");
    let flag = if is_shortened { "--help" } else { "-h" };
    let words = Vec::from_iter(path.split(' ').skip(1).chain([flag]));
    let output = place.command(&words).env("COLUMNS", "10000").output();
    let text = String::from_utf8(output.expect("it runs").stdout).expect("text");
    // The long help has each entry's paragraphs below it.
    let indent = " ".repeat(10);
    text.replace(&format!("\n\n{indent}"), "  ")
        .replace(&format!("\n{indent}"), "  ")
}

/// Describes one command, and names those below it.
fn describe(help: &str) -> (Value, Vec<&str>) {
    let (_, help) = help.split_once("Usage:").expect("a usage");
    let (usage, entries) = help.split_once("\n\n").expect("entries");
    let mut required = Vec::from_iter(
        usage
            .split(' ')
            .filter(|word| word.starts_with("--"))
            .map(String::from),
    );
    let mut command = json!({});
    let mut inner = Vec::new();
    let mut position = 0;
    for line in entries.lines().filter(|line| line.starts_with("  ")) {
        let (entry, text) = line.trim().split_once("  ").unwrap_or((line.trim(), ""));
        let mut words = entry.split([' ', ',', '.']);
        let takes = if entry.contains(['<', '[']) {
            "value"
        } else {
            "switch"
        };
        let mut facts = vec![takes];
        facts.extend(entry.ends_with("...").then_some("repeated"));
        if let Some((_, values)) = text.split_once("[possible values: ") {
            facts.extend(values.trim_end_matches(']').split(", "));
        }
        if entry.starts_with('-') {
            facts.extend(entry.split_once(", ").map(|(short, _)| short));
            command[words.find(|word| word.starts_with("--")).unwrap_or(entry)] = json!(facts);
        } else if entry.starts_with(['<', '[']) {
            position += 1;
            command[position.to_string()] = json!(facts);
            required.extend(entry.starts_with('<').then(|| position.to_string()));
        } else if entry != "help" {
            inner.push(entry);
        }
    }
    command[REQUIRES] = json!(required);
    (command, inner)
}

#[test]
fn no_command_or_flag_of_a_release_is_lost() {
    let place = Place::new();
    let mut all = json!({});
    let mut paths = vec![String::from("pocketmesh")];
    while let Some(path) = paths.pop() {
        let help = help(&place, &path);
        let (command, inner) = describe(&help);
        paths.extend(inner.iter().map(|name| format!("{path} {name}")));
        all[path] = command;
    }
    assert_kept("commands", &all);
    if cfg!(feature = "chain") {
        assert_kept("commands-chain", &all);
    }
}

#[test]
fn a_planted_change_of_a_flag_is_found_unless_it_only_adds() {
    let place = Place::new();
    for (command, old, new, found) in [
        ("run", "--header ", "--head ", Some("--header > is gone")),
        ("run", "-o, --output", "--output", Some("\"-o\" has")),
        (
            "run",
            "--mesh  ",
            "--mesh <N>  ",
            Some("\"switch\" has become \"value\""),
        ),
        (
            "run",
            "--range <A..B>",
            "--range",
            Some("\"value\" has become \"switch\""),
        ),
        (
            "run",
            "[OPTIONS]",
            "[OPTIONS] --budget <X>",
            Some("has grown"),
        ),
        ("run", "  [ARGS]...", "  <ARGS>...", Some("has grown")),
        ("completions", ", zsh", "", Some("\"zsh\" has")),
        ("completions", ", zsh", ", zsh, nu", None),
        ("run", "  --mesh", "  --new\n  -m, --mesh", None),
    ] {
        let help = help(&place, &format!("pocketmesh {command}"));
        assert!(help.contains(old), "{old}");
        let broken = breaks(&describe(&help).0, &describe(&help.replace(old, new)).0);
        super::assert_finds(&broken, found);
    }
}
