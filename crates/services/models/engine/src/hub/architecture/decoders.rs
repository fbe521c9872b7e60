//! GPT-2, and Llama with its relatives Qwen and Gemma.

use super::Conversion;
use crate::hub::settings::{Settings, items, size, unsupported};
use crate::hub::tokenizer;
use pocketmesh_nn::{Error, math};
use serde_json::Value;
use std::f32::consts::TAU;

impl Conversion<'_> {
    pub(super) fn gpt2(&mut self, settings: &Settings) -> Result<(), Error> {
        tokenizer::write_for_chat(settings, &mut self.out)?;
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

    pub(super) fn llama(&mut self, settings: &Settings) -> Result<(), Error> {
        tokenizer::write_for_chat(settings, &mut self.out)?;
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
        let head = size(self.config, "head_dim", Some(width / heads))?;
        if !heads.is_multiple_of(shared) {
            return Err(unsupported(self.config, "num_key_value_heads"));
        }
        if head * heads != width {
            self.set("attention.key_length", head as u32);
            self.set("attention.value_length", head as u32);
        }
        self.rope(head)?;
        if self.architecture == "gemma3" {
            self.windows()?;
        }
        self.vocabulary("token_embd", "embed_tokens", width)?;
        for block in 0..self.size("block_count", "num_hidden_layers", None)? {
            self.block = block;
            self.projections([heads, shared, shared], head, width)?;
            self.copy(
                "blk.#.attn_output",
                "layers.#.self_attn.o_proj",
                &[width, heads * head],
            )?;
            self.norms(width, head)?;
            self.copy("blk.#.ffn_gate", "layers.#.mlp.gate_proj", &[inner, width])?;
            self.copy("blk.#.ffn_up", "layers.#.mlp.up_proj", &[inner, width])?;
            self.copy("blk.#.ffn_down", "layers.#.mlp.down_proj", &[width, inner])?;
        }
        if self.config["tie_word_embeddings"] != true {
            self.vocabulary("output", "lm_head", width)?;
        }
        self.norm("output_norm", "norm", width)
    }

    /// transformers 5 has moved `rope_scaling` and `rope_theta` into `rope_parameters`.
    fn rope(&mut self, head: usize) -> Result<(), Error> {
        let config = self.config;
        let new = &config["rope_parameters"];
        let places = [&config["rope_scaling"], &new["full_attention"], new];
        let rope = places.into_iter().find(|it| !it.is_null()).unwrap_or(new);
        let base = self.float(
            "rope.freq_base",
            rope.get("rope_theta").unwrap_or(&config["rope_theta"]),
            10_000.0,
        );
        let positive = |key| match rope[key].as_f64() {
            Some(value @ 1e-9..1e9) => Ok(value as f32),
            _ => Err(unsupported(rope, key)),
        };
        match rope.get("rope_type").unwrap_or(&rope["type"]).as_str() {
            Some("linear") => self.set("rope.scaling.factor", positive("factor")?),
            // Pairs that turn rarely within the original context are slowed by the whole factor,
            // and fast ones not at all.
            Some("llama3") => {
                let [factor, few, many] = [
                    positive("factor")?,
                    positive("low_freq_factor")?,
                    positive("high_freq_factor")?,
                ];
                let context = positive("original_max_position_embeddings")?;
                let factors = (0..head).step_by(2).map(|at| {
                    let turns =
                        context * math::exp(-math::ln(base) * at as f32 / head as f32) / TAU;
                    let kept = math::clamp((turns - few) / (many - few), 1.0).max(0.0);
                    1.0 / (kept + (1.0 - kept) / factor)
                });
                self.write("rope_freqs", &[head / 2], &Vec::from_iter(factors));
            }
            _ => {}
        }
        Ok(())
    }

    /// Only the last block of each period sees all tokens.
    fn windows(&mut self) -> Result<(), Error> {
        let config = self.config;
        let types = items(&config["layer_types"]);
        let is_full = |kind: &Value| kind == "full_attention";
        let period = match types {
            [] => size(config, "sliding_window_pattern", Some(6))?,
            _ => types.iter().position(is_full).unwrap_or(types.len()) + 1,
        };
        if (1..)
            .zip(types)
            .any(|(number, kind)| is_full(kind) != (number % period == 0))
        {
            return Err(unsupported(config, "layer_types"));
        }
        self.set("attention.sliding_window_pattern", period as u32);
        self.size("attention.sliding_window", "sliding_window", Some(4096))?;
        let base = config["rope_parameters"]["sliding_attention"].get("rope_theta");
        self.float(
            "rope.freq_base_swa",
            base.unwrap_or(&config["rope_local_base_freq"]),
            10_000.0,
        );
        Ok(())
    }

    fn projections(&mut self, heads: [usize; 3], head: usize, width: usize) -> Result<(), Error> {
        for (letter, heads) in "qkv".chars().zip(heads) {
            let to = format!("blk.#.attn_{letter}");
            let from = format!("layers.#.self_attn.{letter}_proj");
            let shape = [heads * head, width];
            match self.architecture {
                "llama" if letter != 'v' => self.rotary(&to, &from, shape, head)?,
                "qwen2" => self.with_bias(&to, &from, &shape)?,
                _ => self.copy(&to, &from, &shape)?,
            }
        }
        Ok(())
    }

    fn norms(&mut self, width: usize, head: usize) -> Result<(), Error> {
        let architecture = self.architecture;
        let mut norm =
            |to, from, len| self.norm(&format!("blk.#.{to}"), &format!("layers.#.{from}"), len);
        norm("attn_norm", "input_layernorm", width)?;
        if matches!(architecture, "qwen3" | "gemma3") {
            norm("attn_q_norm", "self_attn.q_norm", head)?;
            norm("attn_k_norm", "self_attn.k_norm", head)?;
        }
        if architecture != "gemma3" {
            return norm("ffn_norm", "post_attention_layernorm", width);
        }
        norm("post_attention_norm", "post_attention_layernorm", width)?;
        norm("ffn_norm", "pre_feedforward_layernorm", width)?;
        norm("post_ffw_norm", "post_feedforward_layernorm", width)
    }

    /// Gemma stores how a weight differs from 1.
    fn norm(&mut self, to: &str, from: &str, len: usize) -> Result<(), Error> {
        let mut values = self.read(from, &[len])?;
        if self.architecture == "gemma3" {
            values.iter_mut().for_each(|value| *value += 1.0);
        }
        self.write(to, &[len], &values);
        Ok(())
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
}
