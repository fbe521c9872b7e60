//! Reports errors in the command line itself: one line, like every other error.

use crate::cli::{Cli, aliases, hints};
use clap::CommandFactory;
use clap::error::{ContextKind, ErrorKind};
use pocketmesh_cli::{
    args::why_invalid,
    outcome::{Error, Exit},
};
use std::process::ExitCode;

/// What only a binary with the feature `chain` has, with the command that it follows.
const ON_CHAIN: [(&str, &str); 3] = [
    ("pocketmesh", "chain economy invest positions price refer"),
    (
        "pocketmesh wallet",
        "address cash deposit faucet funds release reserve send withdraw",
    ),
    ("pocketmesh wallet history", "--chain"),
];

/// Prints help and versions as clap formats them, and everything else as one line.
pub fn show(error: &clap::Error) -> ExitCode {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            // A closed pipe means that the reader has seen enough.
            let _ = error.print();
            Exit::Complete.into()
        }
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            let _ = error.print();
            Exit::Usage.into()
        }
        _ => Error::usage(line(error, &command(error))).report(),
    }
}

/// The command that the arguments of this process name, such as `pocketmesh job get`.
fn command(error: &clap::Error) -> String {
    let unknown = error
        .get(ContextKind::InvalidSubcommand)
        .map(ToString::to_string);
    let root = Cli::command();
    let mut command = &root;
    let mut names = vec![root.get_name()];
    let args = match aliases::verb(&root, std::env::args_os()) {
        Some(verb) => verb.meant,
        None => aliases::resolve(&root, std::env::args_os()),
    };
    for word in args.iter().skip(1) {
        if let Some(inner) = command.find_subcommand(word) {
            names.push(inner.get_name());
            command = inner;
        } else if unknown.as_deref().is_some_and(|it| word == it) {
            break;
        }
    }
    names.join(" ")
}

/// Says what is wrong, and what to do.
fn line(error: &clap::Error, command: &str) -> String {
    let part = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let help = format!("see `{command} --help`");
    let arg = part(ContextKind::InvalidArg);
    let other = part(ContextKind::PriorArg);
    let name = part(ContextKind::InvalidSubcommand);
    match error.kind() {
        ErrorKind::InvalidSubcommand if is_on_chain(command, &name) => lacks_chain(&name),
        ErrorKind::UnknownArgument if is_on_chain(command, &arg) => lacks_chain(&arg),
        ErrorKind::InvalidSubcommand => {
            let advice = instead_of(command, &name, &help);
            format!("there is no command `{name}`: {advice}")
        }
        // All commands would fill ten lines, and in other programs `-v` alone shows the version.
        ErrorKind::MissingSubcommand if command == "pocketmesh" => {
            "a command is missing: `pocketmesh -h` lists the common ones, and `pocketmesh version` \
             shows the version"
                .into()
        }
        ErrorKind::MissingSubcommand => {
            format!(
                "`{command}` needs a command: add one of {}",
                part(ContextKind::ValidSubcommand)
            )
        }
        ErrorKind::UnknownArgument => {
            let similar = part(ContextKind::SuggestedArg);
            let advice = instead_of_argument(command, &arg, &similar, &help);
            format!("unexpected argument `{arg}`: {advice}")
        }
        ErrorKind::MissingRequiredArgument if lacks_native(command, &arg) => {
            "no program comes before `--`: name one, or add `--native` to run a command".into()
        }
        ErrorKind::MissingRequiredArgument => {
            format!("an argument is missing: add {arg}, or {help}")
        }
        ErrorKind::ArgumentConflict if arg == other => format!("`{arg}` is repeated: give it once"),
        ErrorKind::ArgumentConflict if is_native_program(&arg, &other) => {
            "`--native` takes its command after `--`: write `--native -- ./NAME`".into()
        }
        ErrorKind::ArgumentConflict => {
            format!("`{arg}` cannot be used with `{other}`: remove one of them")
        }
        ErrorKind::InvalidValue | ErrorKind::ValueValidation => {
            match &*part(ContextKind::InvalidValue) {
                "" => format!("`{arg}` has no value: add one, or {help}"),
                value => format!(
                    "invalid value `{value}` for `{arg}`: {}",
                    why_invalid(error)
                ),
            }
        }
        _ => {
            let rendered = error.render().to_string();
            let message = rendered.lines().next().unwrap_or_default();
            format!("{}: {help}", message.trim_start_matches("error: "))
        }
    }
}

/// Says what to type in place of the unknown `word` after `command`.
fn instead_of(command: &str, word: &str, help: &str) -> String {
    let root = Cli::command();
    let path = command.split(' ').skip(1);
    let typed = Vec::from_iter(path.clone().chain([word])).join(" ");
    // The next word may say more, as in `system prune`.
    let next = std::env::args_os().skip_while(|it| it != word).nth(1);
    let longer = format!("{typed} {}", next.unwrap_or_default().display());
    let mut ours = hints::by_purpose(&root, &longer);
    if ours.is_empty() {
        ours = hints::by_purpose(&root, &typed);
    }
    if !ours.is_empty() {
        return use_one_of(&ours);
    }
    let group = path.fold(&root, |group, name| {
        group.find_subcommand(name).unwrap_or(group)
    });
    match hints::by_spelling(group, word) {
        Some(best) => format!("try `{best}`, or {help}"),
        None => help.into(),
    }
}

/// Says what to type in place of an `arg` that `command` has refused. `similar` lists the flags
/// that look like it, the closest one last.
fn instead_of_argument(command: &str, arg: &str, similar: &str, help: &str) -> String {
    let name = command.trim_start_matches("pocketmesh ");
    let best = similar.rsplit(", ").next().unwrap_or_default();
    let advice = if !best.is_empty() && hints::is_safe(arg, best) {
        format!("try `{best}`")
    } else if let Some(ours) = hints::by_namesake(name, arg) {
        use_one_of(&ours)
    } else if name == "run" && arg.contains(' ') {
        // A sentence may be a prompt, as in `ollama run MODEL PROMPT`.
        "put the program's arguments after `--`, or ask a language model with `pocketmesh chat \
         --model NAME MESSAGE`"
            .into()
    } else if matches!(name, "run" | "exec") {
        "put the program's arguments after `--`".into()
    } else {
        return help.into();
    };
    format!("{advice}, or {help}")
}

fn use_one_of(commands: &[String]) -> String {
    format!("use `pocketmesh {}`", commands.join("` or `pocketmesh "))
}

fn is_on_chain(command: &str, word: &str) -> bool {
    let mut rows = ON_CHAIN.iter();
    rows.any(|(before, words)| *before == command && words.split(' ').any(|it| it == word))
}

fn lacks_chain(word: &str) -> String {
    format!(
        "`{word}` is about tokens, and this binary lacks the feature `chain`: install a package of \
         a release, or build with `--features chain`"
    )
}

/// Whether the arguments look like `run -- Rscript`.
fn lacks_native(command: &str, missing: &str) -> bool {
    command == "pocketmesh run"
        && missing.contains("PROGRAM")
        && std::env::args_os().any(|arg| arg == "--")
}

/// Whether two arguments that conflict are `--native` and a program, in either order.
fn is_native_program(one: &str, other: &str) -> bool {
    let both = [one, other];
    both.contains(&"--native") && both.iter().any(|arg| arg.contains("PROGRAM"))
}
