//! `programs`: lists the programs in this binary. It needs no daemon.

use crate::context::Context;
use crate::exit::{Exit, Outcome};
use crate::output;
use crate::sources::BUILTIN;
use crate::table::Table;
use pocketmesh_api::Builtin;

/// Prints the list.
pub fn list(context: &Context) -> Outcome {
    let programs = Vec::from_iter(Builtin::all().map(Builtin::describe));
    if context.json {
        output::json(&programs)?;
        return Ok(Exit::Complete);
    }
    let mut table = Table::new(&["PROGRAM", "WHAT IT DOES"]);
    for program in programs {
        table.row([format!("{BUILTIN}{}", program.name), program.summary]);
    }
    output::text(table.to_string())?;
    context.note("try one: `pocketmesh exec builtin:primes -- 7 --text`");
    Ok(Exit::Complete)
}
