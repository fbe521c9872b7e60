//! Asks the person at the terminal.

use crate::{context::Context, outcome::Error};
use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Write};

/// Where a person can answer. Standard input may be a job's input.
pub fn terminal() -> Option<File> {
    let terminal = File::options().read(true).write(true).open("/dev/tty");
    terminal.ok().filter(|_| io::stderr().is_terminal())
}

/// The same for a question that a command can do without. A script that reads the output may run
/// in a terminal too, and must not wait for an answer.
pub fn person(context: &Context) -> Option<File> {
    terminal().filter(|_| !context.json && !context.quiet && io::stdout().is_terminal())
}

/// Whether the person answers a question with yes.
pub fn ask(mut terminal: &File, question: &str) -> io::Result<bool> {
    write!(
        terminal,
        "{} [y/N] ",
        crate::format::terminal::escaped(question)
    )?;
    let mut answer = String::new();
    BufReader::new(terminal).read_line(&mut answer)?;
    Ok(matches!(&*answer.trim().to_lowercase(), "y" | "yes"))
}

/// Fails unless the person agrees, now or with `--yes`.
pub fn confirm(question: &str, yes: bool) -> Result<(), Error> {
    if yes {
        return Ok(());
    }
    let terminal =
        terminal().ok_or_else(|| Error::usage("nobody can be asked here: agree with --yes"))?;
    if !ask(&terminal, question).unwrap_or(false) {
        return Err(Error::failed("nothing was changed"));
    }
    Ok(())
}
