//! Suggests a command or a flag in place of one that does not exist.
//!
//! People follow hints without reading the help. So a similar spelling never leads to the opposite
//! act or to a destructive one. Only a word that asks for such an act gets its name.

use clap::Command;

/// Commands that people know from other programs, and ours for the same purpose.
const HABITS: &[(&[&str], &[&str])] = &[
    (&["start", "serve", "up"], &["daemon"]),
    (&["compose", "stack", "service create"], &["job submit"]),
    (&["compose down"], &["job stop"]),
    (&["container", "compose ps"], &["job list"]),
    (&["build"], &["run SCRIPT.py"]),
    (&["restart"], &["job rerun", "daemon"]),
    (&["update"], &["config set", "job resume"]),
    (&["events"], &["job history", "status"]),
    (&["down", "shutdown"], &["stop"]),
    (&["dashboard", "ui"], &["open"]),
    (&["top", "system"], &["status"]),
    (&["stats"], &["status", "storage status"]),
    (&["df", "system df"], &["storage status", "keep list"]),
    (&["whoami", "key list", "key show"], &["id"]),
    (&["key backup", "key save"], &["key export"]),
    (&["key restore", "key recover"], &["key import"]),
    (&["login", "signin"], &["join"]),
    (&["clone"], &["join", "storage get"]),
    (&["swarm"], &["mesh create", "invite", "join"]),
    (&["swarm leave"], &["mesh leave"]),
    (&["remote"], &["bootstrap", "peers"]),
    (&["remote add"], &["invite", "peers connect", "bootstrap"]),
    (&["remote rm", "remote remove", "node rm"], &["mesh remove"]),
    (
        &["node", "nodes", "network"],
        &["mesh members", "peers list"],
    ),
    (&["node update"], &["provide", "mesh rename"]),
    (&["network create"], &["mesh create"]),
    (&["create"], &["mesh create", "model add"]),
    (&["permissions", "access"], &["grants"]),
    (&["revoke"], &["grants revoke"]),
    (&["ls", "list"], &["job list", "model list", "storage ls"]),
    (&["show", "inspect"], &["job describe", "model show"]),
    (
        &["rm", "remove", "delete"],
        &["job rm", "model rm", "storage rm"],
    ),
    (&["rmi", "image rm"], &["model rm"]),
    (&["container rm", "container prune"], &["job rm"]),
    (&["logs", "compose logs"], &["job logs"]),
    (&["log"], &["job logs", "job list", "storage snapshots"]),
    (
        &["job run", "job create", "job start"],
        &["run", "job submit"],
    ),
    (&["wait", "attach", "job wait"], &["job watch"]),
    (&["cancel", "kill", "job cancel", "job kill"], &["job stop"]),
    (&["pause"], &["job pause", "provide never"]),
    (&["resume", "unpause"], &["job resume", "provide auto"]),
    (&["provide pause", "provide stop"], &["provide never"]),
    (&["provide resume", "provide start"], &["provide auto"]),
    (&["image", "images"], &["programs", "model list"]),
    (&["pull", "fetch"], &["model add --from-hub", "storage get"]),
    (&["push"], &["storage put", "model share", "site publish"]),
    (&["cp", "copy"], &["job get", "storage get", "storage put"]),
    (&["add"], &["storage backup", "model add", "invite"]),
    (&["commit"], &["storage backup"]),
    (&["cat", "dump", "checkout"], &["storage get"]),
    (&["volume"], &["storage ls"]),
    (&["backup"], &["storage backup", "data-dir backup"]),
    (
        &["restore"],
        &["storage get --snapshot latest", "data-dir restore"],
    ),
    (&["backups"], &["storage snapshots"]),
    (&["diff", "storage diff"], &["storage snapshots diff"]),
    (&["find", "storage find"], &["storage ls --recursive"]),
    (&["mount", "storage mount"], &["storage ls", "storage get"]),
    (
        &["check", "fsck", "repair", "unlock"],
        &["storage check", "doctor"],
    ),
    (
        &["forget", "storage forget"],
        &["storage snapshots forget", "storage backup --keep COUNTS"],
    ),
    (&["gc", "system prune", "image prune"], &["blob gc"]),
    (&["prune"], &["storage snapshots forget", "blob gc"]),
];

/// Our commands whose names mean something else in other programs, and ours for that purpose. An
/// argument that the command refuses shows the mistake: the one given here, or else any.
const NAMESAKES: &[(&[&str], &[&str])] = &[
    (&["storage recover"], &["storage get"]),
    (&["stop"], &["job stop", "model stop"]),
    (&["init"], &["mesh create", "storage init"]),
    (&["config --global"], &["config set", "mesh rename"]),
    (&["config --list", "config -l"], &["config list"]),
    (
        &["run --rm", "run --volume"],
        &["run SCRIPT.py --input FOLDER"],
    ),
    (
        &["run -d"],
        &["run SCRIPT.py --detach", "run SCRIPT.py -- ARGS"],
    ),
    (
        &["run -e"],
        &["run SCRIPT.py --env NAME=VALUE", "run SCRIPT.py -- ARGS"],
    ),
    (&["run --cpus"], &["run --native --needs cores=N"]),
    (&["run --gpus"], &["run --native --needs label=gpu"]),
    (&["exec bash", "exec sh"], &["job logs", "job describe"]),
];

/// Commands and flags that delete data, end work, give a right or spend tokens, or skip the
/// question before that. No guess leads to one.
const RISKY: &str = "allow appoint bid buy cancel close delete deny disable dismiss down drop \
    finish force forget fresh gc kill leave never now off pause prune recover release remove replace \
    restore rm rmi rollback sell send shutdown stolen stop switch unpin unschedule unset unshare \
    withdraw yes";

/// Prefixes that turn a word into its opposite.
const NEGATIONS: [&str; 3] = ["no", "un", "dis"];

/// The commands for the purpose of `typed`, such as `job wait`. Empty if that is not known.
pub fn by_purpose(root: &Command, typed: &str) -> Vec<String> {
    if let Some(ours) = look_up(HABITS, typed) {
        return ours;
    }
    // The person may have left the group out, as in `publish`.
    root.get_subcommands()
        .filter(|group| group.find_subcommand(typed).is_some())
        .map(|group| format!("{} {typed}", group.get_name()))
        .collect()
}

/// The commands that a person may have meant, if our `command` has refused this argument.
pub fn by_namesake(command: &str, refused: &str) -> Option<Vec<String>> {
    look_up(NAMESAKES, &format!("{command} {refused}")).or_else(|| look_up(NAMESAKES, command))
}

fn look_up(table: &[(&[&str], &[&str])], typed: &str) -> Option<Vec<String>> {
    let (_, ours) = table.iter().find(|(theirs, _)| theirs.contains(&typed))?;
    Some(ours.iter().map(|&it| it.into()).collect())
}

/// The command of `group` that `word` misspells or abbreviates.
pub fn by_spelling<'a>(group: &'a Command, word: &str) -> Option<&'a str> {
    let distance = |name: &str| strsim::damerau_levenshtein(word, name);
    let typos_max = if word.len() > 5 { 2 } else { 1 };
    let visible = group.get_subcommands().filter(|it| !it.is_hide_set());
    visible
        .map(Command::get_name)
        // Opposites differ at the start, as `get` and `set` or `import` and `export` do.
        .filter(|name| name.chars().next() == word.to_lowercase().chars().next())
        .filter(|name| distance(name) <= typos_max || name.starts_with(word))
        .min_by_key(|name| distance(name))
        .filter(|name| is_safe(word, name))
}

/// Whether a command or flag may be suggested only because it looks like the `typed` one.
pub fn is_safe(typed: &str, similar: &str) -> bool {
    !is_risky(similar) && is_negated(typed) == is_negated(similar)
}

fn is_risky(line: &str) -> bool {
    let mut words = line.split([' ', '-']);
    words.any(|word| RISKY.split(' ').any(|it| it == word))
}

fn is_negated(word: &str) -> bool {
    let word = word.trim_start_matches('-');
    NEGATIONS.iter().any(|prefix| word.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;
    use crate::cli::aliases::tests::{assert_exists, resolved, walk};
    use clap::CommandFactory;

    #[test]
    fn a_habit_names_real_commands_and_risky_ones_only_on_request() {
        let mut root = Cli::command();
        for (theirs, ours) in HABITS.iter().chain(NAMESAKES) {
            for line in *ours {
                assert_exists(&mut root, line);
            }
            for typed in *theirs {
                assert_eq!(resolved(&root, typed), *typed, "an alias hides this hint");
                assert!(is_risky(typed) || !is_risky(&ours.join(" ")), "{typed}");
            }
        }
    }

    #[test]
    fn no_command_is_suggested_for_its_negation_and_no_risky_one_for_a_typo() {
        let root = Cli::command();
        let groups = walk(&root).into_iter().map(|(_, it)| it).chain([&root]);
        for group in groups {
            let visible = group.get_subcommands().filter(|it| !it.is_hide_set());
            for name in visible.map(Command::get_name) {
                for prefix in NEGATIONS {
                    assert_ne!(by_spelling(group, &format!("{prefix}{name}")), Some(name));
                }
                let expected = Some(name).filter(|it| !is_risky(it));
                assert_eq!(by_spelling(group, &format!("{name}q")), expected);
            }
        }
    }
}
