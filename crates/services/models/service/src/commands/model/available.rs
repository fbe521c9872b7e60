//! `model list --available`: the models that `crates/services/models/engine/peers` compares with transformers.

use pocketmesh_cli::{context::Context, format::table::Table, outcome::Error, output};
use pocketmesh_home::Size;
use pocketmesh_models_api::ModelKind::{self, Classify, Embed, Generate, Rerank};
use serde_json::json;

/// The name at the hub, the work, and the MiB of the download.
type Entry = (&'static str, ModelKind, u64);

/// `reference.py` downloads these.
const REAL: &[Entry] = &[
    ("HuggingFaceTB/SmolLM2-135M-Instruct", Generate, 259),
    ("distilbert/distilgpt2", Generate, 338),
    ("sentence-transformers/all-MiniLM-L6-v2", Embed, 87),
    ("sentence-transformers/all-MiniLM-L12-v2", Embed, 128),
    ("sentence-transformers/all-mpnet-base-v2", Embed, 419),
    (
        "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2",
        Embed,
        458,
    ),
    ("intfloat/e5-small-v2", Embed, 128),
    ("google-bert/bert-base-cased", Embed, 416),
    ("FacebookAI/roberta-base", Embed, 478),
    ("FacebookAI/xlm-roberta-base", Embed, 1073),
    ("cross-encoder/ms-marco-MiniLM-L6-v2", Rerank, 87),
    ("microsoft/resnet-50", Classify, 98),
    ("google/vit-base-patch16-224", Classify, 331),
];
/// `architectures.py` makes small models like these. The sizes are two bytes for each weight.
const RANDOM: &[Entry] = &[
    ("meta-llama/Llama-3.2-1B-Instruct", Generate, 2400),
    ("Qwen/Qwen2.5-0.5B-Instruct", Generate, 950),
    ("Qwen/Qwen3-0.6B", Generate, 1450),
    ("google/gemma-3-1b-it", Generate, 1950),
];

pub fn list(context: &Context) -> Result<(), Error> {
    let real = REAL.iter().map(|entry| (entry, "real"));
    let all = real.chain(RANDOM.iter().map(|entry| (entry, "random")));
    if context.json {
        return output::json(&Vec::from_iter(all.map(|((hub, kind, mib), weights)| {
            json!({"hub": hub, "kind": kind, "download": mib << 20, "tested_weights": weights})
        })));
    }
    let mut table = Table::new(&["name at the hub", "can", ">download"]);
    for ((hub, kind, mib), weights) in all {
        let mark = if weights == "random" { " (*)" } else { "" };
        table.row([
            format!("{hub}{mark}"),
            kind.name().into(),
            Size(mib << 20).to_string(),
        ]);
    }
    output::text(format!(
        "{table}(*) only its architecture was tested, in a small model with random weights\n"
    ))?;
    context.note(format!(
        "add one with `{} model add --from-hub NAME`",
        context.program
    ));
    Ok(())
}
