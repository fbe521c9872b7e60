//! `study`: statistics and learning over data that stays with its holders.

mod file;
mod holder;
mod researcher;
mod result;
mod status;
mod trial;

use crate::args::Study;
use pocketmesh_cli::{
    context::Context,
    outcome::{Exit, Outcome},
};

pub async fn dispatch(context: &Context, command: Study) -> Outcome {
    match command {
        Study::Try(args) => return trial::run(context, args).await,
        Study::Run {
            name,
            output,
            partial,
        } => return researcher::run(context, &name, output.as_deref(), partial).await,
        Study::New { file } => researcher::create(context, &file).await?,
        Study::Rm { name, yes } => researcher::remove(context, &name, yes).await?,
        Study::Status { name } => status::show(context, name).await?,
        Study::Join {
            code,
            data,
            mapping,
            yes,
        } => holder::join(context, code, data, mapping.into(), yes).await?,
        Study::Leave { name } => holder::leave(context, &name).await?,
    }
    Ok(Exit::Complete)
}
