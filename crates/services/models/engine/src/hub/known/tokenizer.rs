//! The settings of tokenizers.

use super::Section;
use crate::hub::folder::{CONFIG, TOKENIZER, TOKENIZER_CONFIG};
use crate::hub::settings::{Settings, items};
use crate::hub::tokenizer::{Method, around, rules, steps};
use pocketmesh_nn::Error;
use pocketmesh_nn::tokenizer::wordpiece::{SPECIAL, WORD_CHARACTERS_MAX};
use serde_json::{Value, json};

const ANY_TOKENIZER: &str = "*_token *_special_tokens *_file *name_or_path added_tokens_decoder \
    backend is_local local_files_only model_max_length max_len max_length stride \
    truncation_strategy padding_side pad_* clean_up_tokenization_spaces chat_template vocab_size \
    errors legacy *_class do_lower_case strip_accents truncation_side model_input_names \
    trim_offsets use_default_system_prompt";

pub fn check(settings: &Settings) -> Result<(), Error> {
    let tokenizer = Section::of(TOKENIZER, &settings.tokenizer);
    let config = Section::of(TOKENIZER_CONFIG, &settings.tokenizer_config);
    let parts = "version truncation padding added_tokens normalizer pre_tokenizer post_processor \
        decoder model";
    tokenizer.allow(&[parts], Value::Null)?;
    let method = Method::of(settings);
    // transformers builds the tokenizer of a class anew, so the class must fit the file.
    let classes: &[_] = match method {
        Method::WordPiece => wordpiece(&tokenizer).map(|()| &["Bert", "MPNet"])?,
        Method::Unigram => {
            unigram(&tokenizer, settings.has_generic_tokenizer()).map(|()| &["XLMRoberta"])?
        }
        Method::Characters => characters(&tokenizer).map(|()| &["Gemma"])?,
        Method::Bytes => bytes(&tokenizer)?,
    };
    for file in [&config, &Section::of(CONFIG, &settings.config)] {
        let class = file.value["tokenizer_class"].as_str().unwrap_or_default();
        let class = class.trim_end_matches("Fast").trim_end_matches("Tokenizer");
        file.require(
            "tokenizer_class",
            matches!(class, "" | "PreTrained" | "TokenizersBackend") || classes.contains(&class),
        )?;
    }
    let mut fixed = if settings.is_encoder() {
        encoder(&tokenizer, &config)?
    } else {
        tokenizer
            .at("model")
            .require("type", matches!(method, Method::Bytes | Method::Characters))?;
        decoder(&tokenizer)?
    };
    fixed["add_prefix_space"] = (method == Method::Unigram).into();
    fixed["split_special_tokens"] = false.into();
    fixed["sp_model_kwargs"] = json!({});
    config.allow(&[ANY_TOKENIZER], fixed)
}

/// Returns what `tokenizer_config.json` must agree with.
fn encoder(tokenizer: &Section, config: &Section) -> Result<Value, Error> {
    let pieces = around(tokenizer.value);
    let is_berts = pieces == ["[CLS]", "A", "[SEP]"];
    tokenizer.require("post_processor", is_berts || pieces == ["<s>", "A", "</s>"])?;
    let special: &[_] = if is_berts {
        &SPECIAL
    } else {
        &["<s>", "</s>", "<unk>", "<pad>", "<mask>", "[UNK]"]
    };
    for added in tokenizer.at("added_tokens").items() {
        added.choose("content", special)?;
    }
    for (key, name) in ["cls_token", "sep_token"].into_iter().zip(special) {
        let token = &config.value[key];
        config.require(
            key,
            token.is_null() || token.get("content").unwrap_or(token) == name,
        )?;
    }
    let mut fixed = json!({"tokenize_chinese_chars": true, "do_basic_tokenize": true, "truncation_side": "right"});
    if is_berts {
        fixed["model_input_names"] = json!(["input_ids", "token_type_ids", "attention_mask"]);
    }
    Ok(fixed)
}

/// The same for a decoder.
fn decoder(tokenizer: &Section) -> Result<Value, Error> {
    for added in tokenizer.at("added_tokens").items() {
        added.allow(
            &["id content special normalized"],
            json!({"single_word": false, "lstrip": false, "rstrip": false}),
        )?;
    }
    let pieces = around(tokenizer.value);
    tokenizer.require("post_processor", matches!(pieces[..], ["A"] | [_, "A"]))?;
    Ok(json!({"add_bos_token": pieces.len() == 2, "add_eos_token": false}))
}

fn wordpiece(tokenizer: &Section) -> Result<(), Error> {
    let fixed = json!({
        "type": "WordPiece", "unk_token": "[UNK]", "continuing_subword_prefix": "##",
        "max_input_chars_per_word": WORD_CHARACTERS_MAX,
    });
    tokenizer.at("model").allow(&["vocab"], fixed)?;
    for (part, kind) in [
        ("normalizer", "BertNormalizer"),
        ("pre_tokenizer", "BertPreTokenizer"),
    ] {
        tokenizer.require(part, tokenizer.value[part]["type"] == kind)?;
    }
    let fixed = json!({"clean_text": true, "handle_chinese_chars": true});
    tokenizer
        .at("normalizer")
        .allow(&["type lowercase strip_accents"], fixed)
}

fn unigram(tokenizer: &Section, is_generic: bool) -> Result<(), Error> {
    tokenizer.at("model").allow(
        &["vocab"],
        json!({"type": "Unigram", "unk_id": 3, "byte_fallback": false}),
    )?;
    // XLM-R's class takes only the table of replacements from the file.
    if !is_generic {
        return Ok(());
    }
    tokenizer
        .at("normalizer")
        .choose("type", &["Precompiled"])?;
    let splitters = tokenizer.at("pre_tokenizer").at("pretokenizers").items();
    tokenizer.require("pre_tokenizer", splitters.len() == 2)?;
    splitters[0].choose("type", &["WhitespaceSplit"])?;
    let fixed = json!({
        "type": "Metaspace", "replacement": "▁", "add_prefix_space": true,
        "prepend_scheme": "always", "split": true,
    });
    splitters[1].allow(&["str_rep"], fixed)
}

fn characters(tokenizer: &Section) -> Result<(), Error> {
    pairs(tokenizer, false)?;
    let spaces = json!({"type": "Replace", "pattern": {"String": " "}, "content": "▁"});
    tokenizer.require("normalizer", tokenizer.value["normalizer"] == spaces)?;
    // It finds no space to split at.
    let idle = json!({"type": "Split", "pattern": {"String": " "}, "invert": false});
    tokenizer.at("pre_tokenizer").allow(&["behavior"], idle)
}

/// Returns the classes with these rules.
fn bytes(tokenizer: &Section) -> Result<&'static [&'static str], Error> {
    let rules = rules(tokenizer.value)?;
    pairs(tokenizer, rules == "llama-bpe")?;
    let (classes, normalizer): (&[_], _) = match rules {
        "qwen2" => (&["Qwen2"], json!([{"type": "NFC"}])),
        "llama-bpe" => (&[], json!([])),
        _ => (&["GPT2", "Roberta"], json!([])),
    };
    tokenizer.require(
        "normalizer",
        steps(&tokenizer.value["normalizer"]) == items(&normalizer),
    )?;
    tokenizer.at("decoder").choose("type", &["ByteLevel"])?;
    let rule = tokenizer.at("pre_tokenizer");
    let last = rule.at("pretokenizers").items().pop().unwrap_or(rule);
    let splits = classes.contains(&"GPT2");
    last.allow(
        &["trim_offsets"],
        json!({"type": "ByteLevel", "add_prefix_space": false, "use_regex": splits}),
    )?;
    Ok(classes)
}

fn pairs(tokenizer: &Section, takes_whole_words: bool) -> Result<(), Error> {
    let model = tokenizer.at("model");
    let fixed = json!({"type": "BPE", "continuing_subword_prefix": "", "end_of_word_suffix": ""});
    model.allow(
        &["vocab merges fuse_unk unk_token byte_fallback ignore_merges"],
        fixed,
    )?;
    model.require(
        "ignore_merges",
        (model.value["ignore_merges"] == true) == takes_whole_words,
    )
}
