//! What `generate` and `generate-check` must have in common: the model, and the arguments.

mod grammar;

use pocketmesh_guests::{arguments, model};
use pocketmesh_models::generate::{self, LanguageModel, Request};
use pocketmesh_nn::{Error, inference::DEFAULT_CONTEXT};
use std::process::ExitCode;
use std::sync::LazyLock;

static GENERATOR: LazyLock<Result<LanguageModel, Error>> = LazyLock::new(|| {
    let mut model = LanguageModel::load(&model::FILE.parse()?)?;
    model.guides = grammar::guide;
    model.generator.limit_context(context()?);
    Ok(model)
});

/// The job's context is in its environment, because a warm-up sees no arguments.
fn context() -> Result<usize, Error> {
    let tokens = std::env::var("CONTEXT").map_or(Ok(DEFAULT_CONTEXT), |text| text.parse());
    tokens.map_err(|_| Error::new("CONTEXT must be a number of tokens"))
}

/// Loads the model. If that fails, [`run`] reports it.
pub fn warm_up() {
    model::warm_up(&GENERATOR);
}

/// Reads the conversation so far. Returns whether the memory is worth keeping.
pub fn read_ahead() -> bool {
    // The beginning of a prompt does not show whether all of it fits. So the job has to say that.
    if !std::env::var("READ_AHEAD").is_ok_and(|value| value == "1") {
        return false;
    }
    let (Ok(model), Ok(beginning)) = (&*GENERATOR, arguments::read_all()) else {
        return false;
    };
    let is_new = generate::read_ahead(model, &beginning);
    model::FILE.close();
    is_new
}

/// Calls `program` with the model and the job's defaults.
pub fn run(program: impl FnOnce(&LanguageModel, &Request) -> ExitCode) -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let defaults = match args.as_slice() {
        [] => Ok(Request::default()),
        [json] => Request::parse(json.as_bytes()),
        _ => return arguments::usage("generate [DEFAULTS] < REQUESTS"),
    };
    match (&*GENERATOR, &defaults) {
        (Ok(generator), Ok(defaults)) => program(generator, defaults),
        (Err(error), _) | (_, Err(error)) => arguments::finish(Err(error)),
    }
}
