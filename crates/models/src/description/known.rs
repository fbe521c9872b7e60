//! The keys and tensors of GGUF that `nn` honours, or that change no answer.

use pocketmesh_nn::Error;
use pocketmesh_nn::gguf::{Gguf, Value};

/// After the name of the architecture. A head of another length fails by the shapes of its tensors.
const KEYS: &str = "block_count context_length embedding_length feed_forward_length vocab_size \
    attention.head_count attention.head_count_kv attention.key_length attention.value_length \
    attention.layer_norm_epsilon attention.layer_norm_rms_epsilon pooling_type \
    classifier.output_labels rope.dimension_count rope.freq_base rope.scale_linear \
    rope.scaling.type rope.scaling.factor rope.scaling.finetuned \
    rope.scaling.original_context_length";
/// After `tokenizer.ggml.`; the numbers of special tokens are known too.
const TOKENIZER_KEYS: &str = "model pre tokens token_type token_type_count scores merges \
    eos_token_ids add_bos_token normalizer.lowercase normalizer.strip_accents";
const LAYERS: &str = "token_embd attn_output ffn_up ffn_down";

/// Refuses a file with anything else that may belong to the computation.
pub fn check(file: &Gguf, architecture: &str) -> Result<(), Error> {
    let layers = match architecture {
        "bert" => {
            "position_embd token_types token_embd_norm attn_q attn_k attn_v attn_output_norm \
             layer_output_norm cls cls.output"
        }
        "gpt2" => "position_embd attn_norm attn_qkv ffn_norm output_norm output",
        "llama" => "attn_norm attn_q attn_k attn_v ffn_norm ffn_gate output_norm output",
        // Loading refuses it by its name.
        _ => return Ok(()),
    };
    let key = file.keys().find(|key| !is_known(file, architecture, key));
    let tensor = file.tensors().find(|name| {
        let in_block = name
            .strip_prefix("blk.")
            .and_then(|rest| rest.split_once('.'));
        let name = in_block.map_or(*name, |(_, rest)| rest);
        let has_bias = |layer: &&str| *layer != "output";
        let layer = name
            .strip_suffix(".weight")
            .or(name.strip_suffix(".bias").filter(has_bias));
        !layer.is_some_and(|layer| has(LAYERS, layer) || has(layers, layer))
    });
    match key.or(tensor) {
        Some(name) => Err(Error::new(format!("the file's `{name}` is not supported"))),
        None => Ok(()),
    }
}

fn is_known(file: &Gguf, architecture: &str, key: &str) -> bool {
    let is_bert = architecture == "bert";
    let is = |value| file.get(key) == Some(value);
    if let Some(name) = key.strip_prefix("tokenizer.ggml.") {
        return match name {
            "add_eos_token" | "add_sep_token" | "add_space_prefix" => {
                is_bert || is(Value::Bool(false))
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
        Some((_, name)) => has(KEYS, name),
        None => true,
    }
}

fn has(names: &str, name: &str) -> bool {
    names.split(' ').any(|known| known == name)
}
