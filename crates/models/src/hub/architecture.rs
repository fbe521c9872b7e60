//! For each architecture, which setting and tensor of the hub becomes which of GGUF.

use super::settings::{Settings, size};
use super::tokenizer;
use crate::writer::Writer;
use pocketmesh_nn::wordpiece::PROMPT_KEY;
use pocketmesh_nn::{Error, Format};
use serde_json::Value;

/// Gives the values of the tensor with this name and shape.
type Weights<'a> = &'a mut dyn FnMut(&str, &[usize]) -> Result<Vec<f32>, Error>;

/// A GGUF file whose matrices have this format.
pub fn assemble(settings: &Settings, format: Format, weights: Weights) -> Result<Vec<u8>, Error> {
    let architecture = settings.config["model_type"].as_str().unwrap_or_default();
    let mut out = Writer::default();
    out.set("general.architecture", architecture);
    if let Some(licence) = &settings.licence {
        out.set("general.license", licence.as_str());
    }
    let mut model = Conversion {
        architecture,
        config: &settings.config,
        format,
        weights,
        block: 0,
        out,
    };
    match architecture {
        "bert" => model.bert(settings)?,
        "gpt2" => model.gpt2(settings)?,
        "llama" => model.llama(settings)?,
        _ => return Err(unknown(architecture)),
    }
    Ok(model.out.finish())
}

/// The error for any other architecture.
pub fn unknown(architecture: &str) -> Error {
    Error::new(format!(
        "the architecture `{architecture}` is not supported: use bert, gpt2 or llama, or an ONNX \
         file for pictures"
    ))
}

/// Its methods take GGUF's name first, and then the hub's.
struct Conversion<'a> {
    architecture: &'a str,
    config: &'a Value,
    format: Format,
    weights: Weights<'a>,
    /// The number for which `#` stands in the name of a tensor.
    block: usize,
    out: Writer,
}

impl Conversion<'_> {
    fn bert(&mut self, settings: &Settings) -> Result<(), Error> {
        tokenizer::wordpiece(settings, &mut self.out)?;
        let width = self.size("embedding_length", "hidden_size", None)?;
        let inner = self.size("feed_forward_length", "intermediate_size", None)?;
        self.size("attention.head_count", "num_attention_heads", None)?;
        self.float(
            "attention.layer_norm_epsilon",
            &self.config["layer_norm_eps"],
            1e-12,
        );
        self.out.set("bert.attention.causal", false);
        self.out.set("bert.pooling_type", settings.pooling() as u32);

        // A model for sentences may be meant for fewer positions than it has.
        let positions = size(self.config, "max_position_embeddings", None)?;
        // A tokenizer without a limit states 10³⁰.
        let limit = size(&settings.tokenizer_config, "model_max_length", None).unwrap_or(positions);
        let context = size(&settings.sentences, "max_seq_length", Some(limit))?.min(positions);
        match settings.prompt() {
            "" => {}
            prompt if prompt.len() <= context / 2 => self.out.set(PROMPT_KEY, prompt),
            _ => {
                return Err(Error::new(
                    "the prompt of `default_prompt_name` is too long",
                ));
            }
        }
        self.out.set("bert.context_length", context as u32);
        let table = self.read("embeddings.position_embeddings", &[positions, width])?;
        self.write(
            "position_embd",
            &[context, width],
            &table[..context * width],
        );
        let types = size(self.config, "type_vocab_size", Some(2))?;
        self.out
            .set("tokenizer.ggml.token_type_count", types as u32);
        self.copy(
            "token_types",
            "embeddings.token_type_embeddings",
            &[types, width],
        )?;
        self.vocabulary("token_embd", "embeddings.word_embeddings", width)?;
        self.with_bias("token_embd_norm", "embeddings.LayerNorm", &[width])?;
        for block in 0..self.size("block_count", "num_hidden_layers", None)? {
            self.block = block;
            for (to, from, shape) in [
                ("attn_q", "attention.self.query", &[width, width][..]),
                ("attn_k", "attention.self.key", &[width, width]),
                ("attn_v", "attention.self.value", &[width, width]),
                ("attn_output", "attention.output.dense", &[width, width]),
                ("attn_output_norm", "attention.output.LayerNorm", &[width]),
                ("ffn_up", "intermediate.dense", &[inner, width]),
                ("ffn_down", "output.dense", &[width, inner]),
                ("layer_output_norm", "output.LayerNorm", &[width]),
            ] {
                self.with_bias(
                    &format!("blk.#.{to}"),
                    &format!("encoder.layer.#.{from}"),
                    shape,
                )?;
            }
        }
        if settings.ranks() {
            self.with_bias("cls", "pooler.dense", &[width, width])?;
            self.with_bias("cls.output", "classifier", &[1, width])?;
        }
        Ok(())
    }

    fn gpt2(&mut self, settings: &Settings) -> Result<(), Error> {
        tokenizer::byte_pairs(settings, &mut self.out)?;
        let width = self.size("embedding_length", "n_embd", None)?;
        let inner = self.size("feed_forward_length", "n_inner", Some(4 * width))?;
        let context = self.size("context_length", "n_positions", None)?;
        self.size("attention.head_count", "n_head", None)?;
        self.float(
            "attention.layer_norm_epsilon",
            &self.config["layer_norm_epsilon"],
            1e-5,
        );

        self.vocabulary("token_embd", "wte", width)?;
        self.copy("position_embd", "wpe", &[context, width])?;
        for block in 0..self.size("block_count", "n_layer", None)? {
            self.block = block;
            self.with_bias("blk.#.attn_norm", "h.#.ln_1", &[width])?;
            self.transposed("blk.#.attn_qkv", "h.#.attn.c_attn", [3 * width, width])?;
            self.transposed("blk.#.attn_output", "h.#.attn.c_proj", [width, width])?;
            self.with_bias("blk.#.ffn_norm", "h.#.ln_2", &[width])?;
            self.transposed("blk.#.ffn_up", "h.#.mlp.c_fc", [inner, width])?;
            self.transposed("blk.#.ffn_down", "h.#.mlp.c_proj", [width, inner])?;
        }
        self.with_bias("output_norm", "ln_f", &[width])
    }

    fn llama(&mut self, settings: &Settings) -> Result<(), Error> {
        let rope = Some(&self.config["rope_parameters"])
            .filter(|rope| !rope["rope_theta"].is_null())
            .unwrap_or(self.config);
        tokenizer::byte_pairs(settings, &mut self.out)?;
        let width = self.size("embedding_length", "hidden_size", None)?;
        let inner = self.size("feed_forward_length", "intermediate_size", None)?;
        let heads = self.size("attention.head_count", "num_attention_heads", None)?;
        let shared = self.size(
            "attention.head_count_kv",
            "num_key_value_heads",
            Some(heads),
        )?;
        self.size("context_length", "max_position_embeddings", None)?;
        self.float(
            "attention.layer_norm_rms_epsilon",
            &self.config["rms_norm_eps"],
            1e-6,
        );
        self.float("rope.freq_base", &rope["rope_theta"], 10_000.0);
        if !width.is_multiple_of(2 * heads) || shared > heads {
            return Err(Error::new("the model's heads do not fit its width"));
        }
        let head = width / heads;
        let narrow = [shared * head, width];

        self.vocabulary("token_embd", "embed_tokens", width)?;
        for block in 0..self.size("block_count", "num_hidden_layers", None)? {
            self.block = block;
            self.rotary(
                "blk.#.attn_q",
                "layers.#.self_attn.q_proj",
                [width; 2],
                head,
            )?;
            self.rotary("blk.#.attn_k", "layers.#.self_attn.k_proj", narrow, head)?;
            for (to, from, shape) in [
                ("attn_v", "self_attn.v_proj", &narrow[..]),
                ("attn_output", "self_attn.o_proj", &[width, width]),
                ("attn_norm", "input_layernorm", &[width]),
                ("ffn_norm", "post_attention_layernorm", &[width]),
                ("ffn_gate", "mlp.gate_proj", &[inner, width]),
                ("ffn_up", "mlp.up_proj", &[inner, width]),
                ("ffn_down", "mlp.down_proj", &[width, inner]),
            ] {
                self.copy(&format!("blk.#.{to}"), &format!("layers.#.{from}"), shape)?;
            }
        }
        if self.config["tie_word_embeddings"] != true {
            self.vocabulary("output", "lm_head", width)?;
        }
        self.copy("output_norm", "norm", &[width])
    }

    fn size(&mut self, to: &str, from: &str, default: Option<usize>) -> Result<usize, Error> {
        let size = size(self.config, from, default)?;
        self.out
            .set(&format!("{}.{to}", self.architecture), size as u32);
        Ok(size)
    }

    fn float(&mut self, to: &str, value: &Value, default: f64) {
        let value = value.as_f64().unwrap_or(default) as f32;
        self.out.set(&format!("{}.{to}", self.architecture), value);
    }

    fn vocabulary(&mut self, to: &str, from: &str, width: usize) -> Result<(), Error> {
        self.copy(to, from, &[size(self.config, "vocab_size", None)?, width])
    }

    fn copy(&mut self, to: &str, from: &str, shape: &[usize]) -> Result<(), Error> {
        let values = self.read(from, shape)?;
        self.write(to, shape, &values);
        Ok(())
    }

    fn with_bias(&mut self, to: &str, from: &str, shape: &[usize]) -> Result<(), Error> {
        self.copy(to, from, shape)?;
        self.bias(to, from, shape[0])
    }

    /// GPT-2 stores a matrix column after column. Each has a bias.
    fn transposed(&mut self, to: &str, from: &str, shape: [usize; 2]) -> Result<(), Error> {
        let [rows, columns] = shape;
        let values = self.read(from, &[columns, rows])?;
        let moved = (0..rows).flat_map(|row| values[row..].iter().step_by(rows));
        self.write(to, &shape, &Vec::from_iter(moved.copied()));
        self.bias(to, from, rows)
    }

    /// The hub rotates the two halves of a head against each other, and GGUF rotates neighbours.
    fn rotary(
        &mut self,
        to: &str,
        from: &str,
        shape: [usize; 2],
        head: usize,
    ) -> Result<(), Error> {
        let [rows, columns] = shape;
        let values = self.read(from, &shape)?;
        let sources = (0..rows).map(|row| row / head * head + row % 2 * head / 2 + row % head / 2);
        let moved = sources.flat_map(|row| &values[row * columns..][..columns]);
        self.write(to, &shape, &Vec::from_iter(moved.copied()));
        Ok(())
    }

    fn bias(&mut self, to: &str, from: &str, len: usize) -> Result<(), Error> {
        let from = self.name(from, "bias");
        let values = (self.weights)(&from, &[len])?;
        self.out
            .tensor(&self.name(to, "bias"), &[len], Format::F32, &values);
        Ok(())
    }

    fn read(&mut self, from: &str, shape: &[usize]) -> Result<Vec<f32>, Error> {
        let from = self.name(from, "weight");
        (self.weights)(&from, shape)
    }

    fn write(&mut self, to: &str, shape: &[usize], values: &[f32]) {
        // These are small and part of no product, so quantising them would gain nothing.
        let is_exact = shape.len() == 1 || matches!(to, "position_embd" | "token_types");
        let format = if is_exact { Format::F32 } else { self.format };
        self.out
            .tensor(&self.name(to, "weight"), shape, format, values);
    }

    fn name(&self, layer: &str, part: &str) -> String {
        format!("{}.{part}", layer.replace('#', &self.block.to_string()))
    }
}
