//! What sentence-transformers does around a BERT.

use super::Section;
use crate::hub::folder::{CONFIG, MODULES, POOLING, SENTENCES, USAGE};
use crate::hub::settings::{Settings, items};
use crate::hub::tokenizer::Method;
use pocketmesh_nn::{Error, bert::Pooling};
use serde_json::{Value, json};

pub fn check(settings: &Settings, modules: &Value) -> Result<(), Error> {
    let mut expected = [
        ("Transformer", ""),
        ("Pooling", "1_Pooling"),
        ("Normalize", "2_Normalize"),
    ]
    .into_iter();
    for module in Section::of(MODULES, modules).items() {
        let (class, path) = expected.next().unwrap_or_default();
        let name = module.value["type"].as_str().unwrap_or_default();
        module.require(
            "type",
            name.starts_with("sentence_transformers.") && name.rsplit('.').next() == Some(class),
        )?;
        module.allow(&["idx name type"], json!({"path": path}))?;
    }
    let config = Section::of(CONFIG, &settings.config);
    let (kind, task, source, output) = if settings.ranks() {
        config.require(
            "id2label",
            settings.config["id2label"]
                .as_object()
                .is_some_and(|labels| labels.len() == 1),
        )?;
        (
            "CrossEncoder",
            "sequence-classification",
            "logits",
            "scores",
        )
    } else {
        (
            "SentenceTransformer",
            "feature-extraction",
            "last_hidden_state",
            "token_embeddings",
        )
    };
    if settings.pooling.is_null() {
        if items(modules).len() > 1 {
            return Err(Error::new(format!("{POOLING} is missing")));
        }
        let class = settings.config["architectures"][0]
            .as_str()
            .unwrap_or("Model");
        let is_plain = ["Model", "ForMaskedLM", "ForPreTraining"]
            .iter()
            .any(|end| class.ends_with(end));
        config.require("architectures", is_plain || settings.ranks())?;
    }
    let fixed = json!({
        "transformer_task": task, "module_output_name": output,
        "modality_config": {"text": {"method": "forward", "method_output_name": source}},
    });
    let sentences = Section::of(SENTENCES, &settings.sentences);
    let keeps_case = settings.sentences["do_lower_case"] != true;
    sentences.require(
        "do_lower_case",
        keeps_case || Method::of(settings) == Method::WordPiece,
    )?;
    sentences.allow(&["max_seq_length do_lower_case unpad_inputs"], fixed)?;

    let usage = Section::of(USAGE, &settings.usage);
    usage.allow(
        &["__version__ prompts default_prompt_name similarity_fn_name activation_fn"],
        json!({"model_type": kind}),
    )?;
    // Our vectors have length 1, and the other measures depend on the length.
    if items(modules).len() < 3 {
        usage.choose("similarity_fn_name", &["cosine"])?;
    }
    pooling(settings)
}

fn pooling(settings: &Settings) -> Result<(), Error> {
    let is_first = settings.pooling() == Pooling::First;
    let fixed = json!({
        "pooling_mode": if is_first { "cls" } else { "mean" }, "pooling_mode_cls_token": is_first,
        "pooling_mode_mean_tokens": !is_first, "pooling_mode_max_tokens": false,
        "pooling_mode_mean_sqrt_len_tokens": false, "pooling_mode_weightedmean_tokens": false,
        "pooling_mode_lasttoken": false,
    });
    let pooling = Section::of(POOLING, &settings.pooling);
    pooling.require(
        "include_prompt",
        settings.pooling["include_prompt"] != false || settings.prompt().is_empty(),
    )?;
    pooling.allow(&["*embedding_dimension include_prompt"], fixed)
}
