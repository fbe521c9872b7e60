//! Writes a hub's tokenizer as keys of GGUF.

use super::settings::{Settings, items, size, unsupported};
use crate::writer::Writer;
use pocketmesh_nn::wordpiece::{LOWER_CASE_KEY, STRIP_ACCENTS_KEY, WORD_START};
use pocketmesh_nn::{Error, inference::ENDS_KEY};
use serde_json::Value;

// GGUF's types of tokens.
const NORMAL: i32 = 1;
const CONTROL: i32 = 3;
const USER_DEFINED: i32 = 4;
const UNUSED: i32 = 5;

/// Writes BERT's tokenizer.
pub fn wordpiece(settings: &Settings, out: &mut Writer) -> Result<(), Error> {
    // transformers builds BERT's normalizer anew from its own settings, unless the class is generic.
    let config = &settings.tokenizer_config;
    let normalizer = &settings.tokenizer["normalizer"];
    let is_generic = config["tokenizer_class"]
        .as_str()
        .is_some_and(|class| !class.contains("Bert"));
    let (lowers, strips) = if is_generic || config.is_null() {
        (
            normalizer["lowercase"] == true,
            &normalizer["strip_accents"],
        )
    } else {
        (config["do_lower_case"] != false, &config["strip_accents"])
    };
    let strips = strips.as_bool().unwrap_or(lowers);
    // sentence-transformers then lowers the case, but leaves the accents.
    let is_lower_case = lowers || settings.sentences["do_lower_case"] == true;
    if strips != is_lower_case {
        out.set(STRIP_ACCENTS_KEY, strips);
    }
    out.set("tokenizer.ggml.model", "bert");
    out.set(LOWER_CASE_KEY, is_lower_case);
    // GGUF marks the pieces that begin a word, and the hub marks the others.
    tokens(settings, out, |piece| match piece.strip_prefix("##") {
        Some(rest) => rest.into(),
        None => format!("{WORD_START}{piece}"),
    })
}

/// Writes a byte-pair encoding, and the chat template.
pub fn byte_pairs(settings: &Settings, out: &mut Writer) -> Result<(), Error> {
    let tokenizer = &settings.tokenizer;
    let model = &tokenizer["model"];
    out.set("tokenizer.ggml.model", "gpt2");
    out.set("tokenizer.ggml.pre", pre_tokenizer(tokenizer)?);
    tokens(settings, out, str::to_owned)?;

    let merges = items(&model["merges"])
        .iter()
        .map(|merge| match items(merge) {
            [left, right] => Some(format!("{} {}", left.as_str()?, right.as_str()?)),
            _ => merge.as_str().map(str::to_owned),
        });
    let merges: Vec<_> = merges
        .collect::<Option<_>>()
        .ok_or_else(|| unsupported(model, "merges"))?;
    out.set(
        "tokenizer.ggml.merges",
        Vec::from_iter(merges.iter().map(String::as_str)),
    );
    let id = |id: &Value| u32::try_from(id.as_u64()?).ok();
    if let Some(begin) = id(&settings.config["bos_token_id"]) {
        out.set("tokenizer.ggml.bos_token_id", begin);
    }
    let ends = [&settings.config, &settings.generation].map(|file| &file["eos_token_id"]);
    let mut ends = Vec::from_iter(
        ends.into_iter()
            .flat_map(|one| items(one).iter().chain([one]))
            .filter_map(id),
    );
    ends.dedup();
    let end = ends
        .first()
        .ok_or_else(|| unsupported(&settings.config, "eos_token_id"))?;
    out.set("tokenizer.ggml.eos_token_id", *end);
    if ends.len() > 1 {
        out.set(ENDS_KEY, ends.clone());
    }
    if let Some(template) = settings.template()? {
        // For a template, these two are the tokenizer's, which may differ from the model's.
        let mut prelude = String::new();
        for name in ["bos_token", "eos_token"] {
            let token = &settings.tokenizer_config[name];
            let token = token.get("content").unwrap_or(token);
            if token.is_string() && template.contains(name) {
                prelude += &format!("{{% set {name} = {token} %}}\n");
            }
        }
        out.set("tokenizer.chat_template", (prelude + template).as_str());
    }
    Ok(())
}

/// GGUF's name for the rule that splits a text into words.
fn pre_tokenizer(tokenizer: &Value) -> Result<&'static str, Error> {
    let rule = &tokenizer["pre_tokenizer"];
    match items(&rule["pretokenizers"]) {
        [] if !rule.is_null() => Ok("gpt-2"),
        [digits, _] if digits["individual_digits"] == true => Ok("smollm"),
        _ => Err(unsupported(tokenizer, "pre_tokenizer")),
    }
}

/// Writes a token for each row of the model's embeddings, which may have spare rows.
fn tokens(settings: &Settings, out: &mut Writer, spell: fn(&str) -> String) -> Result<(), Error> {
    let count = size(&settings.config, "vocab_size", None)?;
    let mut texts: Vec<_> = (0..count).map(|id| format!("[PAD{id}]")).collect();
    let mut types = vec![UNUSED; count];
    let place = |id: &Value| match id.as_u64() {
        Some(id) if id < count as u64 => Ok(id as usize),
        _ => Err(Error::new(format!(
            "the model has no embedding for the token {id}"
        ))),
    };
    let model = &settings.tokenizer["model"];
    for (text, id) in model["vocab"]
        .as_object()
        .ok_or_else(|| unsupported(model, "vocab"))?
    {
        let id = place(id)?;
        texts[id] = spell(text);
        types[id] = NORMAL;
    }
    for added in items(&settings.tokenizer["added_tokens"]) {
        let id = place(&added["id"])?;
        texts[id] = added["content"]
            .as_str()
            .ok_or_else(|| unsupported(added, "content"))?
            .into();
        types[id] = if added["special"] == true {
            CONTROL
        } else {
            USER_DEFINED
        };
    }
    out.set(
        "tokenizer.ggml.tokens",
        Vec::from_iter(texts.iter().map(String::as_str)),
    );
    out.set("tokenizer.ggml.token_type", types);
    Ok(())
}
