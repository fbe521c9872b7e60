//! Reports errors in the command line itself: one line, like every other error.

use crate::cli::Cli;
use crate::exit::{Error, Exit};
use clap::CommandFactory;
use clap::error::{ContextKind, ErrorKind};
use std::error::Error as _;
use std::num::ParseIntError;
use std::process::ExitCode;

/// Commands that people know from other programs, and ours for the same purpose.
const SYNONYMS: [(&str, &str); 9] = [
    ("start", "daemon"),
    ("serve", "daemon"),
    ("dashboard", "open"),
    ("logs", "job logs"),
    ("submit", "job submit"),
    ("wait", "job watch"),
    ("cancel", "job stop"),
    ("pause", "provide never"),
    ("resume", "job resume"),
];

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
        _ => Error::usage(line(error, &command())).report(),
    }
}

/// The command that the arguments of this process name, such as `pocketmesh job get`.
fn command() -> String {
    let root = Cli::command();
    let mut command = &root;
    let mut names = vec![root.get_name()];
    for word in std::env::args_os().skip(1) {
        if let Some(inner) = command.find_subcommand(word) {
            names.push(inner.get_name());
            command = inner;
        }
    }
    names.join(" ")
}

/// Says what is wrong, and what to do.
fn line(error: &clap::Error, command: &str) -> String {
    let part = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let help = format!("see `{command} --help`");
    let suggest = |kind| match part(kind).rsplit(", ").next() {
        None | Some("") => help.clone(),
        Some(best) => format!("try `{best}`, or {help}"),
    };
    let arg = part(ContextKind::InvalidArg);
    let other = part(ContextKind::PriorArg);
    let name = part(ContextKind::InvalidSubcommand);
    match error.kind() {
        ErrorKind::InvalidSubcommand if is_on_chain(command, &name) => lacks_chain(&name),
        ErrorKind::UnknownArgument if is_on_chain(command, &arg) => lacks_chain(&arg),
        ErrorKind::InvalidSubcommand => {
            let advice = match SYNONYMS.iter().find(|(theirs, _)| *theirs == name) {
                Some((_, ours)) => format!("use `pocketmesh {ours}`"),
                None => suggest(ContextKind::SuggestedSubcommand),
            };
            format!("there is no command `{name}`: {advice}")
        }
        ErrorKind::MissingSubcommand => {
            format!(
                "`{command}` needs a command: add one of {}",
                part(ContextKind::ValidSubcommand)
            )
        }
        ErrorKind::UnknownArgument => {
            let mut advice = suggest(ContextKind::SuggestedArg);
            if advice == help && matches!(command, "pocketmesh run" | "pocketmesh exec") {
                advice = format!("put the program's arguments after `--`, or {help}");
            }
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

/// Says what to write in the place of a value that the parser has refused.
pub fn why_invalid(error: &clap::Error) -> String {
    let choices = error.get(ContextKind::ValidValue).map(ToString::to_string);
    match (error.source(), choices) {
        (Some(why), _) if why.is::<ParseIntError>() => "write a whole number".into(),
        (Some(why), _) => why.to_string(),
        (None, Some(choices)) if !choices.is_empty() => format!("write one of {choices}"),
        (None, _) => "write a value that is not empty".into(),
    }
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
