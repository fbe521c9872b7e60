//! The settings of a hub folder that we know. Any other might change the answers, and is refused.
//!
//! The names are those that transformers 5, tokenizers and sentence-transformers 6 read and save.

use super::architecture;
use super::folder::{CONFIG, MODULES, POOLING, SENTENCES, TOKENIZER, TOKENIZER_CONFIG, USAGE};
use super::settings::{Settings, items, size};
use pocketmesh_nn::{Error, bert::Pooling, layers::HEAD_STEP, wordpiece::WORD_CHARACTERS_MAX};
use serde_json::{Value, json};

/// Sizes, notes, and settings for training. Defaults for sampling are here too: a request has its own.
const ANY_MODEL: &str = "_* model_type vocab_size *_token_id transformers_version \
    transformers.js_config unsloth_* dtype torch_dtype use_cache return_dict output_* \
    initializer_range gradient_checkpointing chunk_size_feed_forward *_dropout *_dropout_prob \
    *_pdrop id2label label2id num_labels problem_type finetuning_task task_specific_params \
    architectures tokenizer_class tie_word_embeddings max_length do_sample temperature top_k top_p";
const SIZES: &str = "hidden_size intermediate_size num_attention_heads num_hidden_layers \
    max_position_embeddings";
const ANY_TOKENIZER: &str = "*_token *_special_tokens *_file *name_or_path added_tokens_decoder \
    backend is_local local_files_only model_max_length max_len max_length stride \
    truncation_strategy padding_side pad_* clean_up_tokenization_spaces chat_template vocab_size \
    errors legacy tokenizer_class";

/// An object in a file.
struct Section<'a> {
    file: &'a str,
    path: String,
    value: &'a Value,
}

impl<'a> Section<'a> {
    fn of(file: &'a str, value: &'a Value) -> Self {
        Self {
            file,
            path: String::new(),
            value,
        }
    }

    fn at(&self, key: &str) -> Self {
        Self {
            file: self.file,
            path: format!("{}{key}.", self.path),
            value: &self.value[key],
        }
    }

    fn items(&self) -> Vec<Self> {
        let item = |(at, value)| Self {
            file: self.file,
            path: format!("{}{at}.", self.path),
            value,
        };
        items(self.value).iter().enumerate().map(item).collect()
    }

    /// The keys of `fixed` may have only that value, those in `free` any, and all others `null`.
    /// A `*` stands for the start or the end of a key.
    fn allow(&self, free: &[&str], fixed: Value) -> Result<(), Error> {
        for (key, value) in self.value.as_object().into_iter().flatten() {
            let is_free = free.iter().flat_map(|names| names.split(' ')).any(|name| {
                match name.split_once('*') {
                    Some((start, end)) => key.starts_with(start) && key.ends_with(end),
                    None => key == name,
                }
            });
            self.require(
                key,
                value.is_null() || fixed.get(key).map_or(is_free, |only| only == value),
            )?;
        }
        Ok(())
    }

    /// The key may be absent, or have one of these texts.
    fn choose(&self, key: &str, texts: &[&str]) -> Result<(), Error> {
        let value = &self.value[key];
        let value = items(value).first().unwrap_or(value);
        self.require(
            key,
            value.is_null() || texts.iter().any(|text| value == text),
        )
    }

    fn require(&self, key: &str, is_supported: bool) -> Result<(), Error> {
        let Self { file, path, value } = self;
        if is_supported {
            return Ok(());
        }
        let value = value[key].to_string();
        Err(Error::new(format!(
            "{file} has an unsupported setting: `{path}{key}` is {value:.80}"
        )))
    }
}

/// Returns the bytes that the converted model has at least.
pub fn check_config(value: &Value) -> Result<u64, Error> {
    let config = Section::of(CONFIG, value);
    let name = value["model_type"]
        .as_str()
        .or(value["architecture"].as_str())
        .unwrap_or_default();
    let [width, heads, blocks, inner] = match name {
        "bert" | "llama" => [
            "hidden_size",
            "num_attention_heads",
            "num_hidden_layers",
            "intermediate_size",
        ],
        "gpt2" => ["n_embd", "n_head", "n_layer", "n_inner"],
        _ => return Err(architecture::unknown(name)),
    };
    let width = size(value, width, None)?;
    let count = size(value, heads, None)?;
    config.require(heads, width.is_multiple_of(count * HEAD_STEP))?;
    let (free, mut fixed) = match name {
        "bert" => (
            "layer_norm_eps type_vocab_size directionality pooler_* sentence_transformers \
             sbert_ce_default_activation_function",
            json!({"hidden_act": "gelu", "position_embedding_type": "absolute", "is_decoder": false}),
        ),
        "gpt2" => (
            "n_embd n_head n_layer n_inner n_positions n_ctx n_special predict_special_tokens \
             layer_norm_epsilon summary_* reorder_and_upcast_attn is_decoder",
            json!({
                "architectures": ["GPT2LMHeadModel"], "activation_function": "gelu_new",
                "scale_attn_weights": true, "scale_attn_by_inverse_layer_idx": false,
                "tie_word_embeddings": true,
            }),
        ),
        _ => (
            "num_key_value_heads rms_norm_eps rope_theta rope_parameters pretraining_tp \
             is_llama_config is_decoder",
            json!({
                "architectures": ["LlamaForCausalLM"], "hidden_act": "silu", "mlp_bias": false,
                "attention_bias": false, "rope_interleaved": false, "head_dim": width / count,
            }),
        ),
    };
    fixed["add_cross_attention"] = false.into();
    fixed["is_encoder_decoder"] = false.into();
    config.allow(&[ANY_MODEL, SIZES, free], fixed)?;
    config
        .at("rope_parameters")
        .allow(&["rope_theta"], json!({"rope_type": "default"}))?;

    let matrices = if name == "llama" { 3 } else { 2 };
    let block = (2 * width + matrices * size(value, inner, Some(4 * width))?) as u64;
    Ok(width as u64
        * (size(value, "vocab_size", None)? as u64 + size(value, blocks, None)? as u64 * block))
}

/// Checks the other files.
pub fn check(settings: &Settings, modules: &Value) -> Result<(), Error> {
    let tokenizer = Section::of(TOKENIZER, &settings.tokenizer);
    let config = Section::of(TOKENIZER_CONFIG, &settings.tokenizer_config);
    let parts = "version truncation padding added_tokens normalizer pre_tokenizer post_processor \
                 decoder model";
    tokenizer.allow(&[parts], Value::Null)?;
    let [own, fast] = if settings.config["model_type"] == "bert" {
        wordpiece(&tokenizer, &config)?;
        sentences(settings, modules)?;
        ["BertTokenizer", "BertTokenizerFast"]
    } else if modules.is_null() {
        byte_pairs(&tokenizer, &config)?;
        ["GPT2Tokenizer", "GPT2TokenizerFast"]
    } else {
        return Err(Error::new(format!(
            "{MODULES} is for embeddings, which need a bert"
        )));
    };
    for file in [config, Section::of(CONFIG, &settings.config)] {
        file.choose(
            "tokenizer_class",
            &[own, fast, "PreTrainedTokenizerFast", "TokenizersBackend"],
        )?;
    }
    Ok(())
}

fn wordpiece(tokenizer: &Section, config: &Section) -> Result<(), Error> {
    let model = tokenizer.at("model");
    model.choose("type", &["WordPiece"])?;
    let fixed = json!({
        "unk_token": "[UNK]", "continuing_subword_prefix": "##",
        "max_input_chars_per_word": WORD_CHARACTERS_MAX,
    });
    model.allow(&["type vocab"], fixed)?;
    for (part, kind) in [
        ("normalizer", "BertNormalizer"),
        ("pre_tokenizer", "BertPreTokenizer"),
    ] {
        tokenizer.require(part, tokenizer.value[part]["type"] == kind)?;
    }
    let fixed = json!({"clean_text": true, "handle_chinese_chars": true});
    tokenizer
        .at("normalizer")
        .allow(&["type lowercase strip_accents"], fixed)?;
    for added in tokenizer.at("added_tokens").items() {
        added.choose("content", &["[CLS]", "[SEP]", "[UNK]", "[PAD]", "[MASK]"])?;
    }
    let processor = &tokenizer.value["post_processor"];
    let is_berts =
        processor["type"] == "BertProcessing" || pieces(processor) == ["[CLS]", "A", "[SEP]"];
    tokenizer.require("post_processor", is_berts)?;
    let fixed = json!({
        "tokenize_chinese_chars": true, "do_basic_tokenize": true, "truncation_side": "right",
        "split_special_tokens": false, "cls_token": "[CLS]", "sep_token": "[SEP]",
        "model_input_names": ["input_ids", "token_type_ids", "attention_mask"],
    });
    config.allow(&[ANY_TOKENIZER, "do_lower_case strip_accents"], fixed)
}

fn byte_pairs(tokenizer: &Section, config: &Section) -> Result<(), Error> {
    let fixed = json!({
        "type": "BPE", "byte_fallback": false, "ignore_merges": false,
        "continuing_subword_prefix": "", "end_of_word_suffix": "",
    });
    tokenizer
        .at("model")
        .allow(&["vocab merges fuse_unk unk_token"], fixed)?;
    tokenizer.require("normalizer", tokenizer.value["normalizer"].is_null())?;
    tokenizer.at("decoder").choose("type", &["ByteLevel"])?;
    let rule = tokenizer.at("pre_tokenizer");
    let last = rule.at("pretokenizers").items().pop().unwrap_or(rule);
    last.allow(
        &["trim_offsets"],
        json!({"type": "ByteLevel", "add_prefix_space": false, "use_regex": true}),
    )?;
    for added in tokenizer.at("added_tokens").items() {
        added.allow(
            &["id content special normalized"],
            json!({"single_word": false, "lstrip": false, "rstrip": false}),
        )?;
    }
    let processor = &tokenizer.value["post_processor"];
    let adds_nothing =
        processor.is_null() || processor["type"] == "ByteLevel" || pieces(processor) == ["A"];
    tokenizer.require("post_processor", adds_nothing)?;
    let fixed = json!({
        "add_prefix_space": false, "add_bos_token": false, "add_eos_token": false,
        "split_special_tokens": false,
    });
    config.allow(&[ANY_TOKENIZER, "truncation_side model_input_names"], fixed)
}

/// What a post-processor makes of one text, which it calls `A`.
fn pieces(processor: &Value) -> Vec<&Value> {
    let pieces = items(&processor["single"]).iter();
    pieces
        .map(|piece| &piece.get("Sequence").unwrap_or(&piece["SpecialToken"])["id"])
        .collect()
}

/// What sentence-transformers does around a BERT.
fn sentences(settings: &Settings, modules: &Value) -> Result<(), Error> {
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
        config.choose(
            "architectures",
            &[
                "BertModel",
                "BertForMaskedLM",
                "BertForPreTraining",
                "BertForSequenceClassification",
            ],
        )?;
    }
    let fixed = json!({
        "transformer_task": task, "module_output_name": output,
        "modality_config": {"text": {"method": "forward", "method_output_name": source}},
    });
    Section::of(SENTENCES, &settings.sentences)
        .allow(&["max_seq_length do_lower_case unpad_inputs"], fixed)?;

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
