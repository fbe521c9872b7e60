//! Writes a hub's tokenizer as keys of GGUF.

use super::settings::{Settings, items, size, unsupported};
use crate::writer::Writer;
use base64::prelude::{BASE64_STANDARD, Engine};
use pocketmesh_nn::tokenizer::kind::{ADDED, CONTROL, NORMAL, UNUSED};
use pocketmesh_nn::tokenizer::wordpiece::{LOWER_CASE_KEY, STRIP_ACCENTS_KEY};
use pocketmesh_nn::tokenizer::{LLAMA_WORDS, WORD_START};
use pocketmesh_nn::{Error, bert::MASK_TAKES_SPACE_KEY, inference::ENDS_KEY};
use serde_json::{Value, json};

/// How a tokenizer cuts a text.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Method {
    WordPiece,
    Unigram,
    /// It merges pairs, beginning with bytes.
    Bytes,
    /// It merges pairs, and takes bytes only for unknown characters.
    Characters,
}

impl Method {
    /// Older files do not name it.
    pub fn of(settings: &Settings) -> Self {
        match &settings.tokenizer["model"] {
            model if model["vocab"].is_array() => Self::Unigram,
            model if model["merges"].is_null() => Self::WordPiece,
            model if model["byte_fallback"] == true => Self::Characters,
            _ => Self::Bytes,
        }
    }
}

pub fn write(settings: &Settings, out: &mut Writer) -> Result<(), Error> {
    match Method::of(settings) {
        Method::WordPiece => wordpiece(settings, out),
        Method::Unigram => unigram(settings, out),
        Method::Bytes => {
            out.set("tokenizer.ggml.model", "gpt2");
            out.set("tokenizer.ggml.pre", rules(&settings.tokenizer)?);
            if added(settings, "<mask>").is_some_and(|mask| mask["lstrip"] != true) {
                out.set(MASK_TAKES_SPACE_KEY, false);
            }
            pairs(settings, out)
        }
        Method::Characters => {
            out.set("tokenizer.ggml.model", "llama");
            out.set("tokenizer.ggml.add_space_prefix", false);
            pairs(settings, out)
        }
    }
}

fn wordpiece(settings: &Settings, out: &mut Writer) -> Result<(), Error> {
    // transformers builds BERT's normalizer anew from its own settings, unless the class is generic.
    let config = &settings.tokenizer_config;
    let normalizer = &settings.tokenizer["normalizer"];
    let (lowers, strips) = if settings.has_generic_tokenizer() || config.is_null() {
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

fn unigram(settings: &Settings, out: &mut Writer) -> Result<(), Error> {
    let tokenizer = &settings.tokenizer;
    let table = steps(&tokenizer["normalizer"]).iter().find_map(|step| {
        BASE64_STANDARD
            .decode(step["precompiled_charsmap"].as_str()?)
            .ok()
    });
    out.set("tokenizer.ggml.model", "t5");
    out.set(
        "tokenizer.ggml.precompiled_charsmap",
        table.ok_or_else(|| unsupported(tokenizer, "normalizer"))?,
    );
    let score = |id| tokenizer["model"]["vocab"][id][1].as_f64().unwrap_or(0.0) as f32;
    out.set(
        "tokenizer.ggml.scores",
        Vec::from_iter((0..size(&settings.config, "vocab_size", None)?).map(score)),
    );
    tokens(settings, out, str::to_owned)
}

fn pairs(settings: &Settings, out: &mut Writer) -> Result<(), Error> {
    let model = &settings.tokenizer["model"];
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
    Ok(())
}

/// Also writes the tokens that begin a prompt and end an answer, and the chat template.
pub fn write_for_chat(settings: &Settings, out: &mut Writer) -> Result<(), Error> {
    write(settings, out)?;
    let tokenizer = &settings.tokenizer;
    let first = match around(tokenizer)[..] {
        [name, _] => Some(
            &added(settings, name).ok_or_else(|| unsupported(tokenizer, "post_processor"))?["id"],
        ),
        _ => None,
    };
    // For these rules, it is the default to add none.
    if first.is_some() || !matches!(rules(tokenizer), Ok("gpt-2" | "smollm")) {
        out.set("tokenizer.ggml.add_bos_token", first.is_some());
    }
    let id = |id: &Value| u32::try_from(id.as_u64()?).ok();
    if let Some(begin) = id(first.unwrap_or(&settings.config["bos_token_id"])) {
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
pub fn rules(tokenizer: &Value) -> Result<&'static str, Error> {
    let by = |pattern: &str| {
        json!({
            "type": "Split", "pattern": {"Regex": pattern}, "behavior": "Isolated", "invert": false,
        })
    };
    match steps(&tokenizer["pre_tokenizer"]) {
        [only] if only["type"] == "ByteLevel" => Ok("gpt-2"),
        [digits, _] if digits["individual_digits"] == true => Ok("smollm"),
        [split, _] if *split == by(LLAMA_WORDS) => Ok("llama-bpe"),
        [split, _] if *split == by(&LLAMA_WORDS.replace("{1,3}", "")) => Ok("qwen2"),
        _ => Err(unsupported(tokenizer, "pre_tokenizer")),
    }
}

/// A part of a tokenizer is absent, one step, or a sequence.
pub fn steps(part: &Value) -> &[Value] {
    match ["normalizers", "pretokenizers", "processors"]
        .iter()
        .find_map(|key| part.get(key))
    {
        Some(sequence) => items(sequence),
        None if part.is_null() => &[],
        None => std::slice::from_ref(part),
    }
}

/// What the post-processor makes of one text, which it calls `A`. Empty if it is unknown.
pub fn around(tokenizer: &Value) -> Vec<&str> {
    let steps = steps(&tokenizer["post_processor"]).iter();
    match Vec::from_iter(steps.filter(|step| step["type"] != "ByteLevel"))[..] {
        [] => vec!["A"],
        [step] if step["type"] == "BertProcessing" => vec!["[CLS]", "A", "[SEP]"],
        [step] if step["type"] == "RobertaProcessing" => vec!["<s>", "A", "</s>"],
        [step] => {
            let pieces = items(&step["single"])
                .iter()
                .map(|piece| piece.get("Sequence").unwrap_or(&piece["SpecialToken"]));
            pieces
                .map(|piece| piece["id"].as_str().unwrap_or_default())
                .collect()
        }
        _ => Vec::new(),
    }
}

fn added<'a>(settings: &'a Settings, name: &str) -> Option<&'a Value> {
    items(&settings.tokenizer["added_tokens"])
        .iter()
        .find(|added| added["content"] == name)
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
    let vocabulary: Option<Vec<(&str, Value)>> = match &model["vocab"] {
        Value::Object(ids) => Some(ids.iter().map(|(text, id)| (&**text, id.clone())).collect()),
        Value::Array(scored) => scored
            .iter()
            .enumerate()
            .map(|(id, piece)| Some((piece[0].as_str()?, id.into())))
            .collect(),
        _ => None,
    };
    for (text, id) in vocabulary.ok_or_else(|| unsupported(model, "vocab"))? {
        let id = place(&id)?;
        texts[id] = spell(text);
        types[id] = NORMAL;
    }
    for added in items(&settings.tokenizer["added_tokens"]) {
        // Gemma lists its token for pictures even if it has no embedding for it.
        if added["special"] == true && added["id"] == count {
            continue;
        }
        let id = place(&added["id"])?;
        texts[id] = added["content"]
            .as_str()
            .ok_or_else(|| unsupported(added, "content"))?
            .into();
        types[id] = if added["special"] == true {
            CONTROL
        } else {
            ADDED
        };
    }
    out.set(
        "tokenizer.ggml.tokens",
        Vec::from_iter(texts.iter().map(String::as_str)),
    );
    out.set("tokenizer.ggml.token_type", types);
    Ok(())
}
