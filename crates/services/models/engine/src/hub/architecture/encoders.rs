//! BERT, MPNet, RoBERTa and XLM-R. In GGUF, each is a `bert`.

use super::Conversion;
use crate::hub::settings::{Settings, size};
use crate::hub::tokenizer;
use pocketmesh_nn::Error;
use pocketmesh_nn::bert::{BUCKETS, PROMPT_KEY};

impl Conversion<'_> {
    pub(super) fn bert(&mut self, settings: &Settings) -> Result<(), Error> {
        tokenizer::write(settings, &mut self.out)?;
        let [width, inner] = self.encoder_sizes()?;
        self.set("attention.causal", false);
        self.set("pooling_type", settings.pooling() as u32);
        self.positions(settings, width)?;
        let types = size(self.config, "type_vocab_size", Some(2))?;
        self.out
            .set("tokenizer.ggml.token_type_count", types as u32);
        let attention = if self.config["model_type"] == "mpnet" {
            let heads = size(self.config, "num_attention_heads", None)?;
            self.copy(
                "attn_rel_b",
                "encoder.relative_attention_bias",
                &[BUCKETS, heads],
            )?;
            self.write("token_types", &[2, width], &vec![0.0; 2 * width]);
            ["attn.q", "attn.k", "attn.v", "attn.o", "LayerNorm"]
        } else {
            self.copy(
                "token_types",
                "embeddings.token_type_embeddings",
                &[types, width],
            )?;
            [
                "self.query",
                "self.key",
                "self.value",
                "output.dense",
                "output.LayerNorm",
            ]
        };
        let [query, key, value, output, norm] = attention.map(|name| format!("attention.{name}"));
        self.vocabulary("token_embd", "embeddings.word_embeddings", width)?;
        self.with_bias("token_embd_norm", "embeddings.LayerNorm", &[width])?;
        self.encoder_blocks(&[
            ("attn_q", &query, &[width, width]),
            ("attn_k", &key, &[width, width]),
            ("attn_v", &value, &[width, width]),
            ("attn_output", &output, &[width, width]),
            ("attn_output_norm", &norm, &[width]),
            ("ffn_up", "intermediate.dense", &[inner, width]),
            ("ffn_down", "output.dense", &[width, inner]),
            ("layer_output_norm", "output.LayerNorm", &[width]),
        ])?;
        if settings.ranks() {
            let [first, second] = if self.config["model_type"] == "bert" {
                ["pooler.dense", "classifier"]
            } else {
                ["classifier.dense", "classifier.out_proj"]
            };
            self.with_bias("cls", first, &[width, width])?;
            self.with_bias("cls.output", second, &[1, width])?;
        }
        Ok(())
    }

    /// A model for sentences may be meant for fewer positions than it has.
    fn positions(&mut self, settings: &Settings, width: usize) -> Result<(), Error> {
        let rows = size(self.config, "max_position_embeddings", None)?;
        // BERT's relatives count from behind the number of their padding token.
        let first = if self.config["model_type"] == "bert" {
            0
        } else {
            rows.min(2)
        };
        // A tokenizer without a limit states 10³⁰.
        let limit = size(&settings.tokenizer_config, "model_max_length", None).unwrap_or(rows);
        let context = size(&settings.sentences, "max_seq_length", Some(limit))?.min(rows - first);
        match settings.prompt() {
            "" => {}
            prompt if prompt.len() <= context / 2 => self.out.set(PROMPT_KEY, prompt),
            _ => {
                return Err(Error::new(
                    "the prompt of `default_prompt_name` is too long",
                ));
            }
        }
        self.set("context_length", context as u32);
        let table = self.read("embeddings.position_embeddings", &[rows, width])?;
        self.write(
            "position_embd",
            &[context, width],
            &table[first * width..][..context * width],
        );
        Ok(())
    }

    /// Returns the widths outside and inside the feed-forward network.
    pub(super) fn encoder_sizes(&mut self) -> Result<[usize; 2], Error> {
        let width = self.size("embedding_length", "hidden_size", None)?;
        let inner = self.size("feed_forward_length", "intermediate_size", None)?;
        self.size("attention.head_count", "num_attention_heads", None)?;
        self.float(
            "attention.layer_norm_epsilon",
            &self.config["layer_norm_eps"],
            1e-12,
        );
        Ok([width, inner])
    }

    pub(super) fn encoder_blocks(
        &mut self,
        layers: &[(&str, &str, &[usize])],
    ) -> Result<(), Error> {
        for block in 0..self.size("block_count", "num_hidden_layers", None)? {
            for (to, from, shape) in layers {
                self.with_bias(
                    &format!("blk.{block}.{to}"),
                    &format!("encoder.layer.{block}.{from}"),
                    shape,
                )?;
            }
        }
        Ok(())
    }
}
