//! What `generate` and `generate-check` must have in common: the model, and the arguments.

mod grammar;

use pocketmesh_guests::{arguments, model};
use pocketmesh_models::generate::{LanguageModel, Request};
use pocketmesh_nn::{Error, gguf::Gguf};
use std::process::ExitCode;
use std::sync::LazyLock;

static GENERATOR: LazyLock<Result<LanguageModel, Error>> = LazyLock::new(|| {
    let bytes = model::bytes().map_err(|error| Error::new(format!("/in/model: {error}")))?;
    let mut model = LanguageModel::load(&Gguf::parse(bytes)?)?;
    model.guides = grammar::guide;
    Ok(model)
});

/// Loads the model. If that fails, [`run`] reports it.
pub fn warm_up() {
    LazyLock::force(&GENERATOR);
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
