//! `embed [--json]`: turns each line of standard input into a vector, with the BERT in `/in/model`.
//! With `--pairs`, it scores pairs of texts instead.

use pocketmesh_guests::{arguments, model};
use pocketmesh_models::embed::{self, Lines};
use pocketmesh_models::rerank;
use pocketmesh_nn::bert::Bert;
use std::error::Error;
use std::io::{self, BufWriter};
use std::process::ExitCode;
use std::sync::LazyLock;

static MODEL: LazyLock<Result<Bert, Box<dyn Error + Send + Sync>>> =
    LazyLock::new(|| Ok(Bert::load(&model::FILE.parse()?)?));

/// Loads the model once for all tasks. specs/protocol/memory.md §3.
#[unsafe(no_mangle)]
pub extern "C" fn pocketmesh_warm_up() {
    model::warm_up(&MODEL);
}

fn main() -> ExitCode {
    let lines = match &Vec::from_iter(std::env::args().skip(1))[..] {
        [] => Some(Lines::Plain),
        [flag] if flag == "--json" => Some(Lines::Json),
        [flag] if flag == "--pairs" => None,
        _ => return arguments::usage("embed [--json|--pairs]"),
    };
    let output = BufWriter::new(io::stdout());
    arguments::finish(match (&*MODEL, lines) {
        (Ok(model), Some(lines)) => embed::run(model, lines, io::stdin().lock(), output),
        (Ok(model), None) => rerank::run(model, io::stdin().lock(), output),
        (Err(error), _) => Err(io::Error::other(error.to_string())),
    })
}
