//! ResNet and ViT. GGUF has no names for them, so these are ours.

use super::Conversion;
use crate::hub::settings::{Settings, items, size, unsupported};
use pocketmesh_nn::{Error, Format, vision::SIDE_MAX};
use serde_json::json;

/// That of PyTorch's batch normalisation.
const EPSILON: f32 = 1e-5;
/// From this side on, the processor of a ResNet crops nothing.
const WHOLE_FROM: usize = 384;
/// Pillow's number of the filter.
const BICUBIC: u64 = 3;

impl Conversion<'_> {
    pub(super) fn vit(&mut self, settings: &Settings) -> Result<(), Error> {
        let side = self.framing(settings)?;
        if side != size(self.config, "image_size", None)? {
            return Err(unsupported(&settings.processor, "size"));
        }
        let labels = self.labels()?;
        let [width, inner] = self.encoder_sizes()?;
        let patch = self.size("patch_size", "patch_size", None)?;
        let from = "embeddings.patch_embeddings.projection";
        let stem = self.filters(from, [width, 3, patch])?;
        self.write("stem", &[width, stem.len() / width], &stem);
        self.bias("stem", from, width)?;
        let first = (self.weights)("embeddings.cls_token", &[1, 1, width])?;
        self.write("token_embd", &[width], &first);
        let tokens = (side / patch).pow(2) + 1;
        let positions = (self.weights)("embeddings.position_embeddings", &[1, tokens, width])?;
        self.write("position_embd", &[tokens, width], &positions);
        self.encoder_blocks(&[
            ("attn_q", "attention.attention.query", &[width, width]),
            ("attn_k", "attention.attention.key", &[width, width]),
            ("attn_v", "attention.attention.value", &[width, width]),
            ("attn_output", "attention.output.dense", &[width, width]),
            ("attn_norm", "layernorm_before", &[width]),
            ("ffn_norm", "layernorm_after", &[width]),
            ("ffn_up", "intermediate.dense", &[inner, width]),
            ("ffn_down", "output.dense", &[width, inner]),
        ])?;
        self.with_bias("output_norm", "layernorm", &[width])?;
        self.with_bias("cls.output", "classifier", &[labels, width])
    }

    pub(super) fn resnet(&mut self, settings: &Settings) -> Result<(), Error> {
        // Its channels differ widely in size. *Measured*: in 8 bits, a probability moves by 0.2.
        self.format = Format::F32;
        self.framing(settings)?;
        let labels = self.labels()?;
        let config = self.config;
        let mut width = size(config, "embedding_size", None)?;
        self.normalised("stem", "embedder.embedder", [width, 3, 7])?;
        let mut strides = Vec::new();
        for stage in 0..items(&config["depths"]).len() {
            let of_stage = |key: &str| size(&json!({key: config[key][stage]}), key, None);
            let out = of_stage("hidden_sizes")?;
            let narrow = (out / 4).max(1);
            for layer in 0..of_stage("depths")? {
                let halves =
                    layer == 0 && (stage > 0 || config["downsample_in_first_stage"] == true);
                let mut layers = if config["layer_type"] == "basic" {
                    vec![
                        ("first", "layer.0", [out, width, 3]),
                        ("last", "layer.1", [out, out, 3]),
                    ]
                } else {
                    vec![
                        ("first", "layer.0", [narrow, width, 1]),
                        ("middle", "layer.1", [narrow, narrow, 3]),
                        ("last", "layer.2", [out, narrow, 1]),
                    ]
                };
                if halves || out != width {
                    layers.push(("shortcut", "shortcut", [out, width, 1]));
                }
                for (to, from, shape) in layers {
                    let from = format!("encoder.stages.{stage}.layers.{layer}.{from}");
                    self.normalised(&format!("blk.{}.{to}", strides.len()), &from, shape)?;
                }
                strides.push(1 + u32::from(halves));
                width = out;
            }
        }
        self.set("strides", strides);
        self.with_bias("cls.output", "classifier.1", &[labels, width])
    }

    /// Writes what the image processor does, and returns the side of its square.
    fn framing(&mut self, settings: &Settings) -> Result<usize, Error> {
        let processor = &settings.processor;
        let is_resnet = self.architecture == "resnet";
        let sizes = &processor["size"];
        let side = size(processor, "size", None).or_else(|_| {
            size(
                sizes,
                if is_resnet { "shortest_edge" } else { "height" },
                None,
            )
        })?;
        if side > SIDE_MAX || sizes["height"] != sizes["width"] {
            return Err(unsupported(processor, "size"));
        }
        self.set("image_size", side as u32);
        self.set(
            "bicubic",
            processor["resample"]
                .as_u64()
                .map_or(is_resnet, |filter| filter == BICUBIC),
        );
        if is_resnet && side < WHOLE_FROM {
            self.float("crop", &processor["crop_pct"], 0.875);
        }
        let of = |key: &str, colour: usize| {
            processor[key][colour]
                .as_f64()
                .ok_or_else(|| unsupported(processor, key))
        };
        let unit = processor["rescale_factor"].as_f64().unwrap_or(1.0 / 255.0);
        let [mut factors, mut offsets] = [[0.0; 3]; 2];
        for colour in 0..3 {
            let deviation = of("image_std", colour)?;
            if deviation <= 0.0 {
                return Err(unsupported(processor, "image_std"));
            }
            factors[colour] = (unit / deviation) as f32;
            offsets[colour] = (-of("image_mean", colour)? / deviation) as f32;
        }
        self.write("colours", &[3], &factors);
        self.out.tensor("colours.bias", &[3], Format::F32, &offsets);
        Ok(side)
    }

    /// Returns their number.
    fn labels(&mut self) -> Result<usize, Error> {
        let names = &self.config["id2label"];
        let labels = Vec::from_iter((0_u32..).map_while(|id| names[id.to_string()].as_str()));
        let count = labels.len();
        if count < 2 {
            return Err(unsupported(self.config, "id2label"));
        }
        self.set("classifier.output_labels", labels);
        Ok(count)
    }

    /// The hub stores a filter channel after channel, and `nn` pixel after pixel.
    fn filters(
        &mut self,
        from: &str,
        [rows, channels, side]: [usize; 3],
    ) -> Result<Vec<f32>, Error> {
        let values = self.read(from, &[rows, channels, side, side])?;
        let pixels = side * side;
        let moved = values
            .chunks(channels * pixels)
            .flat_map(|row| (0..pixels).flat_map(|pixel| row[pixel..].iter().step_by(pixels)));
        Ok(moved.copied().collect())
    }

    /// A convolution, and the batch normalisation after it.
    fn normalised(
        &mut self,
        to: &str,
        from: &str,
        shape @ [rows, ..]: [usize; 3],
    ) -> Result<(), Error> {
        let mut filters = self.filters(&format!("{from}.convolution"), shape)?;
        let mut part = |name| (self.weights)(&format!("{from}.normalization.{name}"), &[rows]);
        let [weights, mut bias, means, variances] = [
            part("weight")?,
            part("bias")?,
            part("running_mean")?,
            part("running_var")?,
        ];
        let columns = filters.len() / rows;
        for (row, filter) in filters.chunks_mut(columns).enumerate() {
            let factor = weights[row] / (variances[row].abs() + EPSILON).sqrt();
            filter.iter_mut().for_each(|value| *value *= factor);
            bias[row] -= means[row] * factor;
        }
        self.write(to, &[rows, columns], &filters);
        self.out
            .tensor(&format!("{to}.bias"), &[rows], Format::F32, &bias);
        Ok(())
    }
}
