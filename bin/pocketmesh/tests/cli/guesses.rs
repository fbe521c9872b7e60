//! What a newcomer types before reading any help.

use crate::lone::LoneDaemon;
use crate::program::{Place, typed};

/// Habits from docker, git, restic and ollama. Each works, or its error names the command here.
const GUESSES: [(&str, Option<&str>); 30] = [
    ("ps", None),
    ("ls", Some("job list")),
    ("info", None),
    ("version", None),
    ("logs", Some("job logs")),
    ("login", Some("join")),
    ("stats", Some("status")),
    ("inspect", Some("job describe")),
    ("kill", Some("job stop")),
    ("exec", Some("exec --help")),
    ("images", Some("programs")),
    ("system prune", Some("blob gc")),
    ("clone", Some("join")),
    ("remote add", Some("bootstrap")),
    ("config list", None),
    ("log", Some("job logs")),
    ("backup .", Some("storage backup")),
    ("snapshots", None),
    ("restore latest", Some("storage get")),
    ("check", Some("storage check")),
    ("forget", Some("storage snapshots forget")),
    ("key list", Some("id")),
    ("pull llama3", Some("model add")),
    ("run llama3", Some("chat --model")),
    ("list", Some("model list")),
    ("serve", Some("daemon")),
    ("show llama3", Some("model show")),
    ("rm llama3", Some("model rm")),
    ("model ls", None),
    ("job rm", Some("job rm --help")),
];

#[test]
fn a_guessed_command_works_or_names_the_right_one() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    place.ok(&["--json", "storage", "init"]);
    for (guess, right) in GUESSES {
        let ended = place.run(&typed(guess, &[]));
        match right {
            None => assert_eq!(ended.code, 0, "{guess}: {ended:?}"),
            Some(right) => ended.fails(2, &[&format!(" {right}")]),
        }
    }
}

#[test]
fn no_hint_names_the_opposite_or_a_destructive_act() {
    let place = Place::new();
    for (line, harmful) in [
        ("keep lease", "leave"),
        ("service deinstall", "`install"),
        ("mesh remote", "remove"),
        ("site cancel", "job stop"),
        ("storage put a --no-delete", "`--delete"),
        ("blob add a --keep", "--no-keep"),
    ] {
        let ended = place.run(&typed(line, &[]));
        ended.fails(2, &["--help"]);
        assert!(!ended.stderr.contains(harmful), "{ended:?}");
    }
}

#[test]
fn the_short_help_has_twelve_commands() {
    let help = Place::new().ok(&["-h"]);
    let (commands, _) = help.split_once("Options:").expect("options");
    let entries = commands.lines().filter_map(|line| line.strip_prefix("  "));
    assert_eq!(
        entries.filter(|it| !it.starts_with(' ')).count(),
        12,
        "{help}"
    );
}
