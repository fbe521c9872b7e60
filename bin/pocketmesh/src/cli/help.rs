//! The parts of the help that clap cannot write: the groups of commands, and the examples.

use clap::{Arg, Command};
use pocketmesh_cli::format::fold;
use std::{ffi::OsString, io};

/// A title, and the names of its commands.
type Group = (&'static str, &'static [&'static str]);

/// What `-h` shows, in the order in which a newcomer needs it.
const FIRST_STEPS: &[Group] = &[
    (
        "Compute on the open mesh",
        &["demo", "testnet", "join", "run", "job"],
    ),
    (
        "Share with people you know",
        &["mesh", "invite", "storage", "chat"],
    ),
    ("Look after this device", &["status", "grants", "doctor"]),
];

const AFTER_FIRST_STEPS: &str = "`pocketmesh --help` lists all commands.";
const AFTER_GROUPS: &str = "\
Common verbs are interchangeable: list and ls, show and status, rm and remove.
New here? `pocketmesh -h` lists the commands to start with.";

/// The commands by what a person wants. The most used groups and commands come first.
const GROUPS: &[Group] = &[
    ("Run programs", &["run", "job", "exec", "programs", "blob"]),
    (
        "Start and watch your peer",
        &["daemon", "status", "open", "stop", "config", "doctor"],
    ),
    ("Store and publish files", &["storage", "site"]),
    ("Learn from private data", &["study", "data"]),
    ("Try a mesh", &["demo", "testnet", "bench"]),
    (
        "Use AI models",
        &[
            "chat", "model", "generate", "embed", "rerank", "classify", "api",
        ],
    ),
    (
        "Share this device",
        &[
            "provide", "grants", "support", "lend", "keep", "edge", "exit", "allow", "deny",
            "native", "custody",
        ],
    ),
    (
        "Connect to others",
        &[
            "join",
            "invite",
            "mesh",
            "peers",
            "fleet",
            "trust",
            "proxy",
            "bootstrap",
            "id",
        ],
    ),
    (
        "Check credit and trust",
        &["earnings", "wallet", "receipts", "reputation", "ledger"],
    ),
    #[cfg(feature = "chain")]
    (
        "Settle in tokens",
        &["chain", "price", "invest", "refer", "positions", "economy"],
    ),
    (
        "Set up and upgrade",
        &[
            "init",
            "service",
            "key",
            "data-dir",
            "upgrade",
            "version",
            "completions",
            "man",
        ],
    ),
];

/// The examples are `after_help`, because the manual page shows only that. This moves them up.
pub const EXAMPLES_FIRST: &str = "{about}{after-help}\n\n{usage-heading} {usage}\n\n{all-args}";

/// A test runs each of these. They fit 80 columns, so that a terminal does not break them.
pub const RUN_EXAMPLES: &str = "\
\x1b[1;4mExamples:\x1b[0m
  # A Python script, of which each task reads 50 lines
  pocketmesh run task.py -i book.txt --split lines=50

  # Ten tasks, each of which gets its number for {index}
  pocketmesh run builtin:primes --range 0..10 -- '{index}' 0 1000 --text

  # A task for every 1,000 lines, and a program that merges their outputs
  pocketmesh run builtin:wordcount -i book.txt --split lines=1000 \\
      --reduce builtin:wordmerge

  # A task for each file in a folder, with the results in a new folder
  pocketmesh run builtin:wordcount -i letters -o counts

  # In the background, and only on your own devices
  pocketmesh run builtin:wordcount -i book.txt --detach --fleet-only

They need a daemon, and offer to start one.
`pocketmesh run --help` lists all flags.";

/// The flags that `run -h` shows, besides those of every command.
const USUAL_RUN_FLAGS: &[&str] = &[
    "input", "split", "range", "rows", "reduce", "send", "return", "output", "native", "detach",
];

/// Leaves a flag of `run` to the long help, unless a first job may need it.
pub fn hide_unusual(arg: Arg) -> Arg {
    let long = arg.get_long();
    let is_unusual = long.is_some_and(|it| !USUAL_RUN_FLAGS.contains(&it));
    arg.hide_short_help(is_unusual)
}

/// Makes the help of `root` list commands in groups: all of them if `args` ask for the long help.
pub fn overview(root: Command, args: &[OsString]) -> Command {
    if args.iter().any(|arg| arg == "--help" || arg == "help") {
        grouped(root, GROUPS, AFTER_GROUPS)
    } else {
        grouped(root, FIRST_STEPS, AFTER_FIRST_STEPS)
    }
}

fn grouped(root: Command, groups: &[Group], footer: &str) -> Command {
    let heading = *root.get_styles().get_header();
    let literal = *root.get_styles().get_literal();
    let mut list = String::new();
    for (title, names) in groups {
        list += &format!("{heading}{title}:{heading:#}\n");
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let name = command.get_name();
            let about = command.get_about().cloned().unwrap_or_default();
            list += &format!("  {literal}{name:11}{literal:#}  {about}\n");
        }
        list += "\n";
    }
    let list = fold::for_stream(io::stdout(), &list);
    root.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{list}{heading}Options:{heading:#}\n\
         {{options}}\n\n{footer}\n\
         `pocketmesh COMMAND --help` explains a command."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;
    use clap::CommandFactory;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let root = Cli::command();
        let visible = root.get_subcommands().filter(|it| !it.is_hide_set());
        let mut commands = Vec::from_iter(visible.map(Command::get_name));
        let mut listed = Vec::from_iter(GROUPS.iter().flat_map(|(_, names)| *names).copied());
        commands.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, commands, "add a new command to `GROUPS`");
    }
}
