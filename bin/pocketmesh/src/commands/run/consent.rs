//! Shows the price and the promise of a job before it is submitted, and asks if it may cost more
//! than its owner's limit.

use super::row;
use crate::context::Context;
use crate::exit::Error;
use crate::quantity::{count, nano_roughly};
use crate::{output, trust};
use pocketmesh_api::Quote;
use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Write};

/// Nobody else stores a job, so a person has to know this before they leave.
pub const COME_BACK: &str =
    "the job advances only while your daemon runs, and you have to come back for its result";

/// Returns if the job may be submitted. With `yes`, the person has agreed beforehand.
pub async fn obtain(context: &Context, quote: &Quote, yes: bool) -> Result<(), Error> {
    let Some(limit) = quote
        .ask_above
        .filter(|&limit| !yes && quote.ceiling > limit)
    else {
        context.note(terms(quote));
        return Ok(());
    };
    let excess = format!(
        "{} may cost {} nano-credits, and jobs.ask_above is {}",
        count(quote.tasks.into(), "task"),
        nano_roughly(quote.ceiling),
        nano_roughly(limit)
    );
    // Standard input may be the job's input.
    let terminal = File::options().read(true).write(true).open("/dev/tty");
    let Some(terminal) = terminal.ok().filter(|_| io::stderr().is_terminal()) else {
        return Err(Error::usage(format!(
            "{excess}: agree with --yes, or limit the cost with --budget"
        )));
    };
    output::note(terms(quote));
    output::note(row("note", COME_BACK));
    output::note(row("limit", excess));
    match tokio::task::spawn_blocking(move || ask(&terminal)).await {
        Ok(Ok(true)) => Ok(()),
        _ => Err(Error::failed(
            "no job was submitted: limit its cost with --budget",
        )),
    }
}

fn terms(quote: &Quote) -> String {
    let free = if quote.starts_here {
        "nothing on your devices; elsewhere "
    } else {
        ""
    };
    let ceiling = nano_roughly(quote.ceiling);
    [
        row("price", format!("{free}at worst {ceiling} nano-credits")),
        row(
            "privacy",
            "workers can read the program, its input and its results",
        ),
        row(
            "promise",
            format!("errors by workers: {}", trust::errors(&quote.promise)),
        ),
    ]
    .join("\n")
}

fn ask(mut terminal: &File) -> io::Result<bool> {
    write!(terminal, "submit it? [y/N] ")?;
    let mut answer = String::new();
    BufReader::new(terminal).read_line(&mut answer)?;
    Ok(matches!(&*answer.trim().to_lowercase(), "y" | "yes"))
}
