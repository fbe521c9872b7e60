//! Writes a hub's tokenizer as keys of GGUF.

use super::settings::{Settings, items, require, size, unsupported};
use crate::writer::Writer;
use pocketmesh_nn::Error;
use pocketmesh_nn::wordpiece::{LOWER_CASE_KEY, WORD_CHARACTERS_MAX, WORD_START};
use serde_json::{Value, json};

// GGUF's types of tokens.
const NORMAL: i32 = 1;
const CONTROL: i32 = 3;
const USER_DEFINED: i32 = 4;
const UNUSED: i32 = 5;

/// Writes BERT's tokenizer.
pub fn wordpiece(settings: &Settings, out: &mut Writer) -> Result<(), Error> {
    let tokenizer = &settings.tokenizer;
    let normalizer = &tokenizer["normalizer"];
    let is_lower_case = normalizer["lowercase"] == true;
    require(
        normalizer,
        json!({
            "type": "BertNormalizer", "clean_text": true, "handle_chinese_chars": true,
            "strip_accents": is_lower_case,
        }),
    )?;
    require(
        &tokenizer["pre_tokenizer"],
        json!({"type": "BertPreTokenizer"}),
    )?;
    require(
        &tokenizer["model"],
        json!({
            "type": "WordPiece", "unk_token": "[UNK]", "continuing_subword_prefix": "##",
            "max_input_chars_per_word": WORD_CHARACTERS_MAX,
        }),
    )?;
    for added in items(&tokenizer["added_tokens"]) {
        require(added, json!({"special": true}))?;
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
    require(tokenizer, json!({"normalizer": null}))?;
    require(&tokenizer["post_processor"], json!({"type": "ByteLevel"}))?;
    require(
        model,
        json!({"type": "BPE", "byte_fallback": false, "ignore_merges": false}),
    )?;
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
    for key in ["bos_token_id", "eos_token_id"] {
        if let Some(Ok(id)) = settings.config[key].as_u64().map(u32::try_from) {
            out.set(&format!("tokenizer.ggml.{key}"), id);
        }
    }
    let inline = settings.tokenizer_config["chat_template"].as_str();
    if let Some(template) = settings.template.as_deref().or(inline) {
        out.set("tokenizer.chat_template", template);
    }
    Ok(())
}

/// GGUF's name for the rule that splits a text into words.
fn pre_tokenizer(tokenizer: &Value) -> Result<&'static str, Error> {
    let rule = &tokenizer["pre_tokenizer"];
    let (name, last) = match items(&rule["pretokenizers"]) {
        [] if !rule.is_null() => ("gpt-2", rule),
        [digits, last] if digits["individual_digits"] == true => ("smollm", last),
        _ => return Err(unsupported(tokenizer, "pre_tokenizer")),
    };
    require(
        last,
        json!({"type": "ByteLevel", "add_prefix_space": false, "use_regex": true}),
    )?;
    Ok(name)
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
