//! The commands `model`, `chat`, `generate`, `embed`, `rerank`, `classify` and `api`.

mod api;
mod chat;
mod infer;
mod model;

use crate::args::Command;
use async_trait::async_trait;
use clap::{ArgMatches, FromArgMatches, Subcommand};
use futures::TryStreamExt;
use pocketmesh_api::ClientError;
use pocketmesh_cli::{
    context::{Commands, Context, EmbeddingModel},
    format::quantity::count,
    outcome::Outcome,
};
use pocketmesh_models_api::{
    LIST_MODELS, Model, ModelKind,
    sharing::{AnswerOf, GET_ANSWER_RECEIPT, LIST_SHARES},
};

pub struct ModelCommands;

#[async_trait(?Send)]
impl Commands for ModelCommands {
    fn add_to(&self, root: clap::Command) -> clap::Command {
        Command::augment_subcommands(root)
    }

    async fn run(&self, context: &Context, matches: &ArgMatches) -> Outcome {
        match Command::from_arg_matches(matches)? {
            Command::Model(command) => model::dispatch(context, command).await,
            Command::Chat(args) => chat::run(context, args).await,
            Command::Generate(args) => {
                infer::run(context, ModelKind::Generate, args.into(), None).await
            }
            Command::Embed(args) => infer::run(context, ModelKind::Embed, args, None).await,
            Command::Rerank { query, texts } => {
                infer::run(context, ModelKind::Rerank, texts, Some(query)).await
            }
            Command::Classify(args) => infer::run(context, ModelKind::Classify, args, None).await,
            Command::Api { models: false } => api::run(context).await,
            Command::Api { models: true } => api::of_models(context).await,
        }
    }

    async fn status_lines(&self, context: &Context) -> String {
        let shares = context.client().call(LIST_SHARES, ()).await;
        let lines = shares.iter().flatten().map(|share| {
            let tokens = count(share.tokens, "token");
            format!(
                "\nshares     {} with {}; {tokens} since the start",
                share.name, share.audience
            )
        });
        lines.collect()
    }

    async fn embedding_model(
        &self,
        context: &Context,
        name: &str,
    ) -> Result<Option<EmbeddingModel>, ClientError> {
        let models = context.client().call(LIST_MODELS, ()).await?;
        let model = Model::find(&models, name, Some(ModelKind::Embed))?;
        Ok(Some(EmbeddingModel {
            name: model.name.clone(),
            blob: model.blob,
            dimensions: model.description.dimensions as usize,
        }))
    }

    async fn task_receipt(&self, context: &Context, job: &str, line: u64) -> Option<Vec<u8>> {
        let answer = AnswerOf {
            job: job.into(),
            line,
        };
        let chunks = context.client().call(GET_ANSWER_RECEIPT, answer).await;
        chunks.ok()?.map_ok(Vec::from).try_concat().await.ok()
    }
}
