//! Chooses whether a model reads and writes plain texts, JSON or floats.

use crate::args::{Infer, RunOptions};
use pocketmesh_cli::context::Context;
use pocketmesh_models_api::ModelKind;
use serde_json::json;
use std::io::{self, IsTerminal};

/// What a model reads for a text, and what it writes.
pub struct Form {
    pub kind: ModelKind,
    pub query: Option<String>,
    /// Whether the input has plain texts, where the program reads JSON.
    pub wraps: bool,
    /// Whether the answers are rows of floats.
    pub is_binary: bool,
    /// Whether a text beyond the context is refused. Only the program's own flag asks to cut it.
    pub needs_whole: bool,
}

impl Form {
    /// Also gives the program the arguments for that.
    pub fn choose(
        context: &Context,
        kind: ModelKind,
        query: Option<String>,
        args: &mut Infer,
        sources: usize,
    ) -> Self {
        let options = &args.options;
        let is_printed = !(options.has("--output")
            || is_detached(options)
            || options.has("--dry-run")
            || context.json);
        let is_typed = !args.items.is_empty();
        let is_for_people = is_printed && (is_typed || io::stdout().is_terminal());
        let adds_flag =
            args.args.is_empty() && (query.is_some() || kind == ModelKind::Embed && is_for_people);
        args.args
            .extend(kind.json_flag().filter(|_| adds_flag).map(Into::into));
        // Elsewhere, the names are added here, so that no worker learns them.
        if kind == ModelKind::Classify && is_printed && sources > 1 {
            args.args.extend(["--name", "{input.path}"].map(Into::into));
        }
        let is_binary = is_binary(kind, &args.args);
        Self {
            kind,
            wraps: query.is_some() || adds_flag || is_typed && !is_binary,
            query,
            is_binary,
            needs_whole: is_binary || adds_flag,
        }
    }

    pub fn wrap(&self, text: &str) -> String {
        match (self.kind, &self.query) {
            (ModelKind::Generate, _) => json!({"prompt": text}).to_string(),
            (_, Some(query)) => json!([query, text]).to_string(),
            _ => json!(text).to_string(),
        }
    }
}

pub fn is_detached(options: &RunOptions) -> bool {
    options.has("--detach") || options.has("--id-only")
}

pub fn is_binary(kind: ModelKind, args: &[String]) -> bool {
    kind == ModelKind::Embed && args.is_empty()
}
