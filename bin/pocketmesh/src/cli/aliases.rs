//! Other names for commands, so that one verb works in every group.
//!
//! An alias replaces only a word that the parser has refused. So it cannot change the meaning of a
//! valid command line, and the help lists each command once.

use clap::Command;
use std::ffi::OsString;

const LIST: &[&str] = &["list", "ls", "members"];
const SHOW: &[&str] = &["show", "status", "describe", "inspect", "info", "stat"];

/// Verbs for the same act. A group that has one verb of a row accepts all of that row.
const VERBS: &[&[&str]] = &[
    LIST,
    SHOW,
    &["rm", "remove", "delete", "drop"],
    &["create", "init", "new"],
    &["restore", "recover"],
    &["log", "logs"],
    &["revoke", "deny"],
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
    // A verb alone does not say what it acts on: `recover` must not mean `restore`.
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

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::cli::Cli;
    use clap::{CommandFactory, error::ErrorKind};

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
