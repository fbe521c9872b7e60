//! What a newcomer types before reading any help.

use crate::lone::LoneDaemon;
use crate::program::{Place, typed};

/// Habits from docker, git, restic and ollama. Each works, or its error names the command here.
const GUESSES: &[(&str, Option<&str>)] = &[
    ("ps", None),
    ("ls", Some("job list")),
    ("ps -a", None),
    ("container ls", Some("job list")),
    ("info", None),
    ("version", None),
    ("-v", Some("version` shows")),
    ("logs -f 3f2a9c", Some("job logs")),
    ("login", Some("join")),
    ("stats", Some("status")),
    ("inspect", Some("job describe")),
    ("kill", Some("job stop")),
    ("exec", Some("exec --help")),
    ("stop 3f2a9c", Some("job stop")),
    ("run -d alpine", Some("run SCRIPT.py --detach")),
    ("run task.py -d", Some("-- ARGS")),
    ("run task.py -e", Some("-- ARGS")),
    ("run --cpus 4 alpine", Some("run --native --needs")),
    (
        "run --rm -v ./data:/data python:3.12",
        Some("run SCRIPT.py"),
    ),
    ("exec -it 3f2a9c bash", Some("job logs")),
    ("cp 3f2a9c:/out/results.csv .", Some("job get")),
    ("images", Some("programs")),
    ("system prune", Some("blob gc")),
    ("system df", Some("storage status")),
    ("compose up -d", Some("job submit")),
    ("swarm join-token worker", Some("invite")),
    ("node ls", Some("mesh members")),
    ("node update --availability drain", Some("provide")),
    ("init", None),
    ("init family", Some("mesh create")),
    ("status", None),
    ("status -s", Some("status --help")),
    ("clone", Some("join")),
    ("clone bob:photos", Some("storage get")),
    ("remote -v", Some("peers")),
    ("remote add", Some("bootstrap")),
    ("remote add bob 192.168.1.42", Some("invite")),
    ("remote remove bob", Some("mesh remove")),
    ("config list", None),
    ("config --list", Some("config list")),
    ("config --global user.name Anna", Some("mesh rename")),
    ("log --oneline", Some("job logs")),
    ("add Documents", Some("storage backup")),
    ("commit -m upgrade", Some("storage backup")),
    ("fetch --all", Some("storage get")),
    ("push bob thesis", Some("storage put")),
    ("backup .", Some("storage backup")),
    ("backup Documents --exclude *.tmp", Some("storage backup")),
    ("backups", Some("storage snapshots")),
    ("snapshots", None),
    ("snapshots --host laptop", Some("storage snapshots --help")),
    ("backup copy", Some("data-dir backup")),
    ("restore copy", Some("data-dir restore")),
    ("storage restore photos", Some("storage get")),
    ("restore latest", Some("storage get")),
    ("restore latest --target restored", Some("storage get")),
    ("check", Some("storage check")),
    (
        "forget --keep-daily 7 --prune",
        Some("storage snapshots forget"),
    ),
    ("ls latest", Some("storage ls")),
    ("forget --keep-weekly 4", Some("storage backup --keep")),
    ("prune --dry-run", Some("storage snapshots forget")),
    ("dump latest notes.txt", Some("storage get")),
    ("diff 4bba301e 79766175", Some("storage snapshots diff")),
    ("find budget*.xlsx", Some("storage ls")),
    ("mount mnt", Some("storage get")),
    ("stats", Some("storage status")),
    ("key list", Some("id")),
    ("key backup", Some("key export")),
    ("key restore", Some("key import")),
    ("serve", Some("daemon")),
    ("pull llama3.2", Some("model add")),
    ("run llama3.2", Some("chat --model")),
    ("run llama3.2 {}", Some("chat --model")),
    ("list", Some("model list")),
    ("show llama3.2", Some("model show")),
    ("create helper -f Modelfile", Some("model add")),
    ("push llama3.2", Some("model share")),
    ("stop llama3.2", Some("model stop")),
    ("rm llama3.2", Some("model rm")),
    ("model ls", None),
    ("model share ls", None),
    ("grants ls", None),
    ("trust ls", None),
    ("lend status", None),
    ("support ls", None),
    ("storage schedule ls", None),
    ("storage snapshots ls", None),
    ("job rm", Some("job rm --help")),
];

#[test]
fn a_guessed_command_works_or_names_the_right_one() {
    let place = Place::new();
    let _daemon = LoneDaemon::start(&place);
    place.ok(&["--json", "storage", "init"]);
    for (guess, right) in GUESSES {
        let ended = place.run(&typed(guess, &["Why is the sky blue?"]));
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

#[test]
fn the_short_help_of_run_has_fifteen_flags() {
    let help = Place::new().ok(&["run", "-h"]);
    let (_, options) = help.split_once("Options:").expect("options");
    let starts = ["  -", "      --"];
    let is_flag = |line: &&str| starts.iter().any(|it| line.starts_with(it));
    assert_eq!(options.lines().filter(is_flag).count(), 15, "{help}");
}
