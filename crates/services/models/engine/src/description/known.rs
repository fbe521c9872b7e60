//! The keys and tensors of GGUF that `nn` honours, or that change no answer.

use pocketmesh_nn::Error;
use pocketmesh_nn::gguf::{Gguf, Value};

/// After the name of the architecture. Values of another length fail by the shapes of their tensors.
const KEYS: &str = "block_count context_length embedding_length feed_forward_length vocab_size \
    attention.head_count attention.head_count_kv attention.key_length attention.value_length \
    attention.layer_norm_epsilon attention.layer_norm_rms_epsilon \
    classifier.output_labels rope.dimension_count rope.freq_base rope.scale_linear \
    rope.scaling.type rope.scaling.factor rope.scaling.finetuned \
    rope.scaling.original_context_length";
/// After `tokenizer.ggml.`; the numbers of special tokens are known too.
const TOKENIZER_KEYS: &str = "model pre tokens token_type token_type_count scores merges \
    eos_token_ids add_bos_token clean_spaces normalizer.lowercase normalizer.strip_accents";

const TRANSFORMER: &str = "token_embd attn_output ffn_up ffn_down";
const PROJECTIONS: &str = "attn_q attn_k attn_v";
const NORMS: &str = "attn_norm ffn_norm output_norm";
const LLAMA: &str = "attn_q attn_k attn_v ffn_gate output rope_freqs";
const HEAD_NORMS: &str = "attn_q_norm attn_k_norm";
const PICTURES: &str = "colours stem cls.output";

/// The further keys of an architecture, and its layers.
fn parts(architecture: &str) -> Option<(&'static str, &'static [&'static str])> {
    Some(match architecture {
        "bert" => (
            "pooling_type",
            &[
                TRANSFORMER,
                PROJECTIONS,
                "position_embd token_types token_embd_norm attn_rel_b",
                "attn_output_norm layer_output_norm cls cls.output",
            ],
        ),
        "gpt2" => (
            "pooling_type",
            &[TRANSFORMER, NORMS, "position_embd attn_qkv output"],
        ),
        "llama" => ("pooling_type", &[TRANSFORMER, NORMS, LLAMA]),
        "qwen2" => ("", &[TRANSFORMER, NORMS, LLAMA]),
        "qwen3" => ("", &[TRANSFORMER, NORMS, LLAMA, HEAD_NORMS]),
        "gemma3" => (
            "attention.sliding_window attention.sliding_window_pattern rope.freq_base_swa",
            &[
                TRANSFORMER,
                NORMS,
                LLAMA,
                HEAD_NORMS,
                "post_attention_norm post_ffw_norm",
            ],
        ),
        "vit" => (
            "image_size bicubic patch_size",
            &[TRANSFORMER, NORMS, PROJECTIONS, PICTURES, "position_embd"],
        ),
        "resnet" => (
            "image_size bicubic crop strides",
            &[PICTURES, "first middle last shortcut"],
        ),
        _ => return None,
    })
}

/// Refuses a file with anything else that may belong to the computation.
pub fn check(file: &Gguf, architecture: &str) -> Result<(), Error> {
    let Some((keys, layers)) = parts(architecture) else {
        // Loading refuses it by its name.
        return Ok(());
    };
    let key = file
        .keys()
        .find(|key| !is_known(file, architecture, keys, key));
    let tensor = file.tensors().find(|name| {
        let in_block = name
            .strip_prefix("blk.")
            .and_then(|rest| rest.split_once('.'));
        let name = in_block.map_or(*name, |(_, rest)| rest);
        let has_bias = |layer: &&str| *layer != "output";
        let layer = name
            .strip_suffix(".weight")
            .or(name.strip_suffix(".bias").filter(has_bias));
        !layer.is_some_and(|layer| layers.iter().any(|names| has(names, layer)))
    });
    match key.or(tensor) {
        Some(name) => Err(Error::new(format!("the file's `{name}` is not supported"))),
        None => Ok(()),
    }
}

fn is_known(file: &Gguf, architecture: &str, keys: &str, key: &str) -> bool {
    let is_bert = architecture == "bert";
    let is = |value| file.get(key) == Some(value);
    if let Some(name) = key.strip_prefix("tokenizer.ggml.") {
        return match (name, file.text("tokenizer.ggml.model").unwrap_or_default()) {
            ("add_eos_token" | "add_sep_token", _) => is_bert || is(Value::Bool(false)),
            ("normalizer.nfc", _) => is(Value::Bool(
                file.text("tokenizer.ggml.pre")
                    .is_ok_and(|rules| rules.contains("qwen")),
            )),
            ("add_space_prefix", "bert" | "llama") | ("precompiled_charsmap", "t5") => true,
            ("add_space_prefix" | "remove_extra_whitespaces", model) => {
                is(Value::Bool(model == "t5"))
            }
            _ => has(TOKENIZER_KEYS, name) || name.ends_with("_token_id"),
        };
    }
    match key
        .split_once('.')
        .filter(|(section, _)| *section == architecture)
    {
        Some((_, "attention.causal")) => is(Value::Bool(!is_bert)),
        Some((_, "expert_count" | "expert_used_count")) => is(Value::Integer(0)),
        Some((_, name)) => has(KEYS, name) || has(keys, name),
        None => true,
    }
}

fn has(names: &str, name: &str) -> bool {
    names.split(' ').any(|known| known == name)
}
