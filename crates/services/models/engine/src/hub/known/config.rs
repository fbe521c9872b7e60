//! The settings that define a network, and those of its image processor.

use super::Section;
use crate::hub::architecture;
use crate::hub::folder::{CONFIG, PROCESSOR};
use crate::hub::settings::{Settings, items, size};
use pocketmesh_nn::{Error, bert::BUCKETS, layers::HEAD_STEP};
use serde_json::{Value, json};

/// Sizes, notes, and settings for training. Defaults for sampling are here too: a request has its own.
const ANY_MODEL: &str = "_* model_type vocab_size *_token_id transformers_version \
    transformers.js_config unsloth_* dtype torch_dtype use_cache return_dict output_* \
    initializer_range gradient_checkpointing chunk_size_feed_forward *_dropout *_dropout_prob \
    *_pdrop id2label label2id num_labels problem_type finetuning_task task_specific_params \
    architectures tokenizer_class tie_word_embeddings max_length do_sample temperature top_k top_p";
const SIZES: &str = "hidden_size intermediate_size num_attention_heads num_hidden_layers \
    max_position_embeddings";
const BERT: &str = "layer_norm_eps type_vocab_size directionality pooler_* sentence_transformers \
    sbert_ce_default_activation_function";
const LLAMA: &str = "num_key_value_heads head_dim rms_norm_eps rope_theta rope_parameters \
    rope_scaling pretraining_tp is_llama_config is_decoder cache_implementation sliding_window \
    max_window_layers layer_types";

/// Returns the bytes that the converted model has at least.
pub fn check_config(value: &Value) -> Result<u64, Error> {
    let config = Section::of(CONFIG, value);
    let name = value["model_type"]
        .as_str()
        .or(value["architecture"].as_str())
        .unwrap_or_default();
    let (free, mut fixed) = settings_of(name).ok_or_else(|| architecture::unknown(name))?;
    fixed["add_cross_attention"] = false.into();
    fixed["is_encoder_decoder"] = false.into();
    config.allow(&[&[ANY_MODEL, SIZES], free].concat(), fixed)?;
    let [width, heads, blocks, inner] = match name {
        "resnet" => {
            return config
                .choose("layer_type", &["basic", "bottleneck"])
                .map(|()| 0);
        }
        "gpt2" => ["n_embd", "n_head", "n_layer", "n_inner"],
        _ => [
            "hidden_size",
            "num_attention_heads",
            "num_hidden_layers",
            "intermediate_size",
        ],
    };
    let width = size(value, width, None)?;
    let head = size(value, "head_dim", Some(width / size(value, heads, None)?))?;
    config.require(heads, head > 0 && head.is_multiple_of(HEAD_STEP))?;
    attention(&config, name == "gemma3_text", head)?;
    let matrices = if free.contains(&LLAMA) { 3 } else { 2 };
    let block = (2 * width + matrices * size(value, inner, Some(4 * width))?) as u64;
    Ok(width as u64
        * (size(value, "vocab_size", Some(0))? as u64 + size(value, blocks, None)? as u64 * block))
}

/// The keys that may have any value, and those that may have only one.
fn settings_of(architecture: &str) -> Option<(&'static [&'static str], Value)> {
    let like_llama = |class| {
        json!({
            "architectures": [class], "hidden_act": "silu", "mlp_bias": false,
            "attention_bias": false, "rope_interleaved": false, "use_sliding_window": false,
            "use_mrope": false,
        })
    };
    Some(match architecture {
        "bert" => (
            &[BERT],
            json!({"hidden_act": "gelu", "position_embedding_type": "absolute", "is_decoder": false}),
        ),
        "mpnet" | "roberta" | "xlm-roberta" => (
            &[BERT],
            json!({
                "hidden_act": "gelu", "position_embedding_type": "absolute", "is_decoder": false,
                "pad_token_id": 1, "relative_attention_num_buckets": BUCKETS,
            }),
        ),
        "gpt2" => (
            &[
                "n_embd n_head n_layer n_inner n_positions n_ctx n_special predict_special_tokens \
             layer_norm_epsilon summary_* reorder_and_upcast_attn is_decoder",
            ],
            json!({
                "architectures": ["GPT2LMHeadModel"], "activation_function": "gelu_new",
                "scale_attn_weights": true, "scale_attn_by_inverse_layer_idx": false,
                "tie_word_embeddings": true,
            }),
        ),
        "llama" => (&[LLAMA], like_llama("LlamaForCausalLM")),
        "qwen2" => (&[LLAMA], like_llama("Qwen2ForCausalLM")),
        "qwen3" => (&[LLAMA], like_llama("Qwen3ForCausalLM")),
        "gemma3_text" => (
            &[
                LLAMA,
                "sliding_window_pattern rope_local_base_freq query_pre_attn_scalar",
            ],
            json!({
                "architectures": ["Gemma3ForCausalLM"], "hidden_activation": "gelu_pytorch_tanh",
                "attention_bias": false, "use_bidirectional_attention": false,
            }),
        ),
        "vit" => (
            &["layer_norm_eps image_size patch_size encoder_stride pooler_*"],
            json!({
                "architectures": ["ViTForImageClassification"], "hidden_act": "gelu",
                "num_channels": 3, "qkv_bias": true,
            }),
        ),
        "resnet" => (
            &[
                "depths hidden_sizes embedding_size layer_type downsample_in_first_stage",
                "out_* stage_names",
            ],
            json!({
                "architectures": ["ResNetForImageClassification"], "hidden_act": "relu",
                "num_channels": 3, "downsample_in_bottleneck": false,
            }),
        ),
        _ => return None,
    })
}

fn attention(config: &Section, is_gemma: bool, head: usize) -> Result<(), Error> {
    let mut new = config.at("rope_parameters");
    if is_gemma {
        config.require(
            "query_pre_attn_scalar",
            config.value["query_pre_attn_scalar"] == head,
        )?;
        new.allow(&["full_attention sliding_attention"], Value::Null)?;
        new.at("sliding_attention")
            .allow(&["rope_theta"], json!({"rope_type": "default"}))?;
        new = new.at("full_attention");
    }
    let mut types = items(&config.value["layer_types"]).iter();
    config.require(
        "layer_types",
        types.all(|it| it == "full_attention" || is_gemma && it == "sliding_attention"),
    )?;
    config.require(
        "rope_scaling",
        config.value["rope_scaling"].is_null() || new.value.is_null(),
    )?;
    for rope in [new, config.at("rope_scaling")] {
        for key in ["rope_type", "type"] {
            rope.choose(key, &["default", "linear", "llama3"])?;
        }
        rope.allow(
            &["rope_type type rope_theta factor *_freq_factor original_max_position_embeddings"],
            Value::Null,
        )?;
    }
    Ok(())
}

pub fn processor(settings: &Settings) -> Result<(), Error> {
    // Other problems have no softmax.
    Section::of(CONFIG, &settings.config)
        .choose("problem_type", &["single_label_classification"])?;
    let processor = Section::of(PROCESSOR, &settings.processor);
    let family = if settings.config["model_type"] == "vit" {
        "ViT"
    } else {
        "ConvNext"
    };
    for key in ["image_processor_type", "feature_extractor_type"] {
        processor.require(
            key,
            settings.processor[key]
                .as_str()
                .is_none_or(|class| class.starts_with(family)),
        )?;
    }
    processor.require(
        "resample",
        matches!(settings.processor["resample"].as_u64(), None | Some(2 | 3)),
    )?;
    let free = "_* *_type size resample crop_pct image_mean image_std rescale_factor \
        do_convert_rgb data_format default_to_square";
    processor.allow(
        &[free],
        json!({"do_resize": true, "do_rescale": true, "do_normalize": true}),
    )
}
