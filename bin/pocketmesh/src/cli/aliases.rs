//! Other names for commands, so that one verb works in every group.
//!
//! An alias replaces only a word that the parser has refused, or that the command has not found as
//! a name. So it cannot change the meaning of a command line that works, and the help lists each
//! command once.

use clap::{Args, Command};
use pocketmesh_cli::args::Global;
use std::ffi::OsString;

const LIST: &[&str] = &["list", "ls", "members"];
const SHOW: &[&str] = &["show", "status", "describe", "inspect", "info", "stat"];
const REMOVE: &[&str] = &["rm", "remove", "delete", "drop"];
const REVOKE: &[&str] = &["revoke", "deny"];

/// Verbs for the same act. A group that has one verb of a row accepts all of that row.
const VERBS: &[&[&str]] = &[
    LIST,
    SHOW,
    REMOVE,
    &["create", "init", "new"],
    &["restore", "recover"],
    &["log", "logs"],
    REVOKE,
];

/// Commands that have no verb for their view, because they show it when they get no arguments.
const VIEWS: &[&str] = &[
    "custody",
    "grants",
    "lend",
    "model share",
    "storage retention",
    "storage schedule",
    "storage snapshots",
    "support",
    "trust",
];

/// The verbs that remove an entry from one of these views, and the command line that they mean.
const REMOVALS: &[(&str, &[&[&str]], &str)] = &[
    ("custody", &[REMOVE, REVOKE], "custody --remove"),
    ("lend", &[REMOVE, REVOKE], "lend --remove"),
    ("model share", &[REMOVE, REVOKE], "model unshare"),
    ("storage schedule", &[REMOVE], "storage unschedule"),
    ("storage snapshots", &[REMOVE], "storage snapshots forget"),
    ("support", &[REMOVE, REVOKE], "support --share 0"),
    ("trust", &[REMOVE, REVOKE], "trust --remove"),
];

/// Aliases that hold in one place only, each with the command line that it stands for.
const SHORTCUTS: &[(&str, &str)] = &[
    ("allow revoke", "allow rm"),
    ("credit", "wallet"),
    ("info", "status"),
    ("jobs", "job list"),
    ("keep disable", "keep leave"),
    ("keep enable", "keep space"),
    ("keep revoke", "keep allow --rm"),
    ("members", "mesh members"),
    ("mesh invite", "invite"),
    ("mesh join", "join"),
    ("model chat", "chat"),
    ("model classify", "classify"),
    ("model embed", "embed"),
    ("model generate", "generate"),
    ("model pull", "model add --from-hub"),
    ("model rerank", "rerank"),
    ("model run", "chat --model"),
    ("models", "model list"),
    ("provide disable", "provide never"),
    ("provide enable", "provide auto"),
    ("provide exit", "exit enable"),
    ("provide sites", "edge enable"),
    ("provide status", "status --why"),
    ("provide storage", "keep space"),
    ("ps", "job list"),
    ("service disable", "service remove"),
    ("service enable", "service install"),
    ("service uninstall", "service remove"),
    ("snapshots", "storage snapshots"),
    ("wallet earnings", "earnings"),
    ("wallet ledger", "ledger"),
    ("wallet receipts", "receipts"),
    ("wallet reputation", "reputation"),
    ("wallet show", "wallet balance"),
    ("wallet status", "wallet balance"),
];

/// Replaces the aliases in a command line, which begins with the program's name.
pub fn resolve(root: &Command, args: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut args = Vec::from_iter(args);
    while let Some(replaced) = replace_first(root, &args) {
        args = replaced;
    }
    args
}

/// `None` unless the first unknown command is an alias.
fn replace_first(root: &Command, args: &[OsString]) -> Option<Vec<OsString>> {
    let mut rest = args.iter().cloned();
    let mut replaced = vec![rest.next()?];
    let mut group = root;
    let mut path = String::new();
    // After a command with arguments of its own, any word may be a value.
    while group.has_subcommands() && group.get_positionals().next().is_none() {
        let word = rest.next()?.into_string().ok()?;
        if word == "--data-dir" {
            replaced.extend([word.into(), rest.next()?]);
        } else if word.starts_with('-') || word == "help" {
            replaced.push(word.into());
        } else if let Some(inner) = group.find_subcommand(&word) {
            path += &format!("{word} ");
            group = inner;
        } else {
            let line = meaning(group, &path, &word)?;
            replaced.extend(line.split(' ').map(OsString::from).chain(rest));
            return Some(replaced);
        }
    }
    None
}

/// The command line that `word` stands for. `path` is empty, or names `group` and ends in a space.
fn meaning(group: &Command, path: &str, word: &str) -> Option<String> {
    let typed = format!("{path}{word}");
    if let Some((_, line)) = SHORTCUTS.iter().find(|(alias, _)| *alias == typed) {
        return Some((*line).into());
    }
    // A verb alone does not say what it acts on: `log` must not mean `job logs`.
    if path.is_empty() {
        return None;
    }
    let row = *VERBS.iter().find(|row| row.contains(&word))?;
    // Many groups have only one view, which answers both questions.
    let candidates = if row == LIST || row == SHOW {
        [row, LIST, SHOW].concat()
    } else {
        row.to_vec()
    };
    let command = candidates.iter().find_map(|it| group.find_subcommand(it))?;
    Some(format!("{path}{}", command.get_name()))
}

/// A verb in the place where a command takes a name, as in `trust ls`.
pub struct Verb {
    pub word: String,
    /// The whole command line, if the word is no name.
    pub meant: Vec<OsString>,
}

/// Finds such a verb in a command line, which begins with the program's name.
pub fn verb(root: &Command, args: impl IntoIterator<Item = OsString>) -> Option<Verb> {
    let (mut meant, words) = split_global_flags(resolve(root, args));
    let (command, rest) = VIEWS.iter().find_map(|&command| {
        let names = Vec::from_iter(command.split(' ').map(OsString::from));
        Some((command, words.strip_prefix(names.as_slice())?))
    })?;
    let (word, rest) = rest.split_first()?;
    let word = word.to_str()?;
    // With further arguments the command would act: `trust ls ben` must not trust ben.
    let line = if rest.is_empty() && (LIST.contains(&word) || SHOW.contains(&word)) {
        command
    } else {
        removal(command, word)?
    };
    meant.extend(line.split(' ').map(OsString::from));
    meant.extend_from_slice(rest);
    Some(Verb {
        word: word.into(),
        meant,
    })
}

fn removal(command: &str, word: &str) -> Option<&'static str> {
    let (_, verbs, line) = REMOVALS.iter().find(|(name, ..)| *name == command)?;
    verbs.concat().contains(&word).then_some(*line)
}

/// The program's name with the flags that every command accepts, and all other words.
fn split_global_flags(args: Vec<OsString>) -> (Vec<OsString>, Vec<OsString>) {
    let mut global = Global::augment_args(Command::new("pocketmesh")).no_binary_name(true);
    let mut args = args.into_iter();
    let mut flags = Vec::from_iter(args.next());
    let mut words = Vec::new();
    while let Some(arg) = args.next() {
        if arg == "--" {
            words.push(arg);
            words.extend(args.by_ref());
        } else if arg == "--data-dir" {
            flags.push(arg);
            flags.extend(args.next());
        } else if global.try_get_matches_from_mut([&arg]).is_ok() {
            flags.push(arg);
        } else {
            words.push(arg);
        }
    }
    (flags, words)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::cli::Cli;
    use clap::{Arg, CommandFactory, error::ErrorKind};
    use std::{any::TypeId, path::PathBuf};

    /// Commands that can do without their argument, but then act instead of showing a view.
    const ACTS: &[&str] = &[
        "bench compare",
        "chat",
        "classify",
        "embed",
        "exec",
        "generate",
        "invite",
        "ledger audit",
        "model add",
        "model stop",
        "storage snapshots accept",
        "storage with",
    ];

    /// All commands below `group`, each with its whole name.
    pub fn walk(group: &Command) -> Vec<(String, &Command)> {
        let mut all = Vec::new();
        for command in group.get_subcommands() {
            let name = command.get_name();
            all.push((name.to_owned(), command));
            let inner = walk(command).into_iter();
            all.extend(inner.map(|(path, it)| (format!("{name} {path}"), it)));
        }
        all
    }

    /// The line may lack arguments, but its commands and flags must exist.
    pub fn assert_exists(root: &mut Command, line: &str) {
        let words = ["pocketmesh"].into_iter().chain(line.split(' '));
        if let Err(error) = root.try_get_matches_from_mut(words) {
            let unknown = [ErrorKind::InvalidSubcommand, ErrorKind::UnknownArgument];
            assert!(!unknown.contains(&error.kind()), "{line}: {error}");
        }
    }

    pub fn resolved(root: &Command, line: &str) -> String {
        let words = ["pocketmesh"].into_iter().chain(line.split(' '));
        let words = resolve(root, words.map(OsString::from));
        Vec::from_iter(words[1..].iter().map(|it| it.to_string_lossy())).join(" ")
    }

    #[test]
    fn every_command_keeps_its_name_and_answers_to_all_verbs_of_its_act() {
        let root = Cli::command();
        for (path, _) in walk(&root) {
            assert_eq!(resolved(&root, &path), path);
            let Some((group, name)) = path.rsplit_once(' ') else {
                continue;
            };
            let row = VERBS.iter().find(|row| row.contains(&name));
            for verb in row.copied().unwrap_or_default() {
                assert_eq!(resolved(&root, &format!("{group} {verb}")), path);
            }
        }
    }

    /// What the line means if its verb is no name.
    fn with_verb(root: &Command, line: &str) -> Option<String> {
        let words = ["pocketmesh"].into_iter().chain(line.split(' '));
        let words = verb(root, words.map(OsString::from))?.meant;
        Some(Vec::from_iter(words[1..].iter().map(|it| it.to_string_lossy())).join(" "))
    }

    /// Whether the parser takes any word after the command for a name, and also accepts none.
    fn may_take_name(command: &Command) -> bool {
        let is_text = |arg: &Arg| {
            let kind = arg.get_value_parser().type_id();
            kind == TypeId::of::<String>() || kind == TypeId::of::<PathBuf>()
        };
        command.get_positionals().any(is_text)
            && !command.get_positionals().any(Arg::is_required_set)
    }

    #[test]
    fn every_command_that_lists_or_takes_a_name_answers_to_the_verbs() {
        let root = Cli::command();
        for (path, command) in walk(&root) {
            let is_verb = VERBS.concat().contains(&command.get_name());
            if !may_take_name(command) || is_verb || ACTS.contains(&path.as_str()) {
                continue;
            }
            for word in [LIST, SHOW].concat() {
                let meant = with_verb(&root, &format!("{path} {word}"));
                assert_eq!(meant.as_ref(), Some(&path), "add it to VIEWS or ACTS");
                assert_eq!(with_verb(&root, &format!("{path} {word} ben")), None);
            }
            for word in REMOVE {
                let meant = with_verb(&root, &format!("{path} {word} ben"));
                let meant = meant.unwrap_or_else(|| panic!("add `{path}` to REMOVALS"));
                let words = ["pocketmesh"].into_iter().chain(meant.split(' '));
                Cli::of_args(words.map(OsString::from).collect()).expect(&meant);
            }
        }
    }

    #[test]
    fn a_verb_directly_follows_its_command_and_never_grants() {
        let root = Cli::command();
        for (typed, meant) in [
            ("trust --json ls -vv", Some("--json -vv trust")),
            ("lend --data-dir rm ls", Some("--data-dir rm lend")),
            ("lend revoke --all -q", Some("-q lend --remove --all")),
            ("snapshots ls", Some("storage snapshots")),
            ("storage snapshots deny 4bba", None),
            ("trust ls --all", None),
            ("trust --all ls", None),
            ("trust ben revoke", None),
            ("trust -- ls", None),
            ("lend --label rm ben", None),
        ] {
            assert_eq!(with_verb(&root, typed).as_deref(), meant, "{typed}");
        }
    }

    #[test]
    fn every_shortcut_leads_to_a_command() {
        let mut root = Cli::command();
        for (alias, line) in SHORTCUTS {
            assert_eq!(resolved(&root, alias), *line);
            assert_exists(&mut root, line);
        }
    }

    #[test]
    fn flags_and_values_stay_as_they_are() {
        let root = Cli::command();
        for line in ["trust ls", "storage snapshots ls", "run ps", "recover"] {
            assert_eq!(resolved(&root, line), line);
        }
        for (typed, meant) in [
            ("--data-dir ps job -q ls", "--data-dir ps -q job list"),
            ("storage list list", "storage ls list"),
            ("credit receipts ls", "receipts list"),
            ("help study list", "help study status"),
        ] {
            assert_eq!(resolved(&root, typed), meant);
        }
    }
}
