//! Small models with random weights, for tests. A seed gives the same bytes on every machine.
//!
//! Their answers mean nothing, but depend on every part of the input.

use crate::hub::{Settings, assemble};
use crate::onnx::{
    Attribute, FLOAT, Graph, INTEGERS, Model, Node, OperatorSet, Port, Property, Tensor,
};
use pocketmesh_nn::Format;
use prost::Message;
use serde_json::{Value, json};

const LICENCE: &str = "cc0-1.0";
const CHAT_TEMPLATE: &str = "{% for message in messages %}{{'<|im_start|>' + message['role'] \
    + '\n' + message['content'] + '<|im_end|>' + '\n'}}{% endfor %}{% if add_generation_prompt %}\
    {{ '<|im_start|>assistant\n' }}{% endif %}";

/// A llama of a million parameters, with a chat template and a context of 512 tokens. At
/// temperature 0, it writes syllables up to its limit of tokens.
pub fn llama(seed: u64) -> Vec<u8> {
    llama_in(Format::Q8_0, seed)
}

/// The weights of [`llama`] in four bits instead of eight.
pub fn coarse_llama(seed: u64) -> Vec<u8> {
    llama_in(Format::Q4_0, seed)
}

/// A much smaller llama with a context of 32,768 tokens. It thinks unless its template is told not
/// to, and at a temperature of 1, its thoughts soon end.
pub fn thinker(seed: u64) -> Vec<u8> {
    let special = [
        "<|endoftext|>",
        "<|im_start|>",
        "<|im_end|>",
        "<think>",
        "</think>",
    ];
    let mut settings = llama_settings(&special);
    for (key, size) in [
        ("hidden_size", 32),
        ("intermediate_size", 32),
        ("num_attention_heads", 2),
        ("num_key_value_heads", 1),
        ("num_hidden_layers", 2),
        ("max_position_embeddings", 32_768),
    ] {
        settings.config[key] = size.into();
    }
    let switch = "{% if enable_thinking is not false %}<think>{% endif %}";
    settings.template = Some([CHAT_TEMPLATE, switch].concat());
    let mut random = Random(seed);
    let file = assemble(&settings, Format::Q8_0, &mut |name, shape| {
        let mut values = random.tensor(name, shape);
        if name == "lm_head.weight" {
            for (token, row) in values.chunks_mut(shape[1]).enumerate() {
                let factor = match special.get(token) {
                    Some(&"</think>") => 8.0,
                    _ if token < special.len() + 256 => 0.0,
                    _ => 4.0,
                };
                row.iter_mut().for_each(|value| *value *= factor);
            }
        }
        Ok(values)
    });
    file.expect("the settings are supported")
}

fn llama_settings(special: &[&str]) -> Settings {
    // GPT-2 has a visible character for each byte. `Ġ` is the space.
    let bytes = ('!'..='~')
        .chain('¡'..='¬')
        .chain('®'..='Ń')
        .map(String::from);
    let mut merges: Vec<_> = syllables()
        .map(|text| format!("{} {}", &text[..1], &text[1..]))
        .collect();
    merges.extend(syllables().map(|text| format!("Ġ {text}")));
    let merged = merges.iter().map(|merge| merge.replace(' ', ""));
    let mut settings = settings("llama", special, bytes.chain(merged));
    settings.config["num_key_value_heads"] = 2.into();
    settings.config["eos_token_id"] = 2.into();
    settings.tokenizer["model"]["merges"] = merges.into();
    settings.tokenizer["pre_tokenizer"] = json!({"type": "ByteLevel"});
    settings.template = Some(CHAT_TEMPLATE.into());
    settings
}

fn llama_in(format: Format, seed: u64) -> Vec<u8> {
    let special = ["<|endoftext|>", "<|im_start|>", "<|im_end|>"];
    let settings = llama_settings(&special);
    let mut random = Random(seed);
    let file = assemble(&settings, format, &mut |name, shape| {
        let mut values = random.tensor(name, shape);
        if name == "lm_head.weight" {
            values[..(special.len() + 256) * shape[1]].fill(0.0);
        }
        Ok(values)
    });
    file.expect("the settings are supported")
}

/// A BERT of nearly a million parameters, with vectors of 128 values and a context of 512 tokens.
/// It knows syllables, and the characters of ASCII.
pub fn bert(seed: u64) -> Vec<u8> {
    bert_as("BertModel", seed)
}

/// The same with a head that scores pairs of texts.
pub fn reranker(seed: u64) -> Vec<u8> {
    bert_as("BertForSequenceClassification", seed)
}

fn bert_as(class: &str, seed: u64) -> Vec<u8> {
    let pieces = ('!'..='~').map(String::from).chain(syllables());
    let pieces = pieces.flat_map(|piece| [format!("##{piece}"), piece]);
    let mut settings = settings("bert", &["[PAD]", "[UNK]", "[CLS]", "[SEP]"], pieces);
    settings.config["architectures"] = json!([class]);
    settings.tokenizer["normalizer"] = json!({"lowercase": true});
    let mut random = Random(seed);
    let file = assemble(&settings, Format::Q8_0, &mut |name, shape| {
        Ok(random.tensor(name, shape))
    });
    file.expect("the settings are supported")
}

/// A model with these settings of `config.json`, and otherwise as small as can be. It knows the
/// letters up to `f`, or two classes of pictures of 18 × 18 pixels.
pub fn tiny(config: &Value) -> Vec<u8> {
    let mut settings = settings("", &["<s>", "</s>"], "abcdefĠ".chars().map(String::from));
    let sizes = json!({
        "hidden_size": 32, "intermediate_size": 32, "num_hidden_layers": 2, "eos_token_id": 1,
        "max_position_embeddings": 32, "id2label": {"0": "cat", "1": "dog"},
    });
    for (key, value) in [&sizes, config]
        .into_iter()
        .filter_map(Value::as_object)
        .flatten()
    {
        settings.config[key] = value.clone();
    }
    settings.tokenizer["model"]["merges"] = json!([]);
    settings.tokenizer["pre_tokenizer"] = json!({"type": "ByteLevel"});
    settings.processor = json!({"size": 18, "image_mean": [0.4, 0.5, 0.6], "image_std": [1, 2, 3]});
    let mut random = Random(1);
    let file = assemble(&settings, Format::Q8_0, &mut |name, shape| {
        let mut values = random.tensor(name, shape);
        if name == "lm_head.weight" {
            values[..2 * shape[1]].fill(0.0);
        }
        Ok(values)
    });
    file.expect("the settings are supported")
}

/// One residual block in ONNX, for pictures of 32 × 32 pixels, with the labels `class 0` to
/// `class 9`.
pub fn resnet(seed: u64) -> Vec<u8> {
    let mut random = Random(seed);
    let weights = [
        ("stem", &[8, 3, 3, 3][..]),
        ("block", &[8, 8, 1, 1]),
        ("head", &[8 * 30 * 30, 10]),
    ];
    let weights = weights.map(|(name, shape)| Tensor {
        shape: shape.iter().map(|&len| len as u64).collect(),
        element: FLOAT,
        floats: random
            .tensor(name, shape)
            .iter()
            .map(|value| value / 4.0)
            .collect(),
        name: name.into(),
        is_external: false,
    });
    let nodes = [
        ("edges", "Conv", "picture stem", Some(3)),
        ("active", "Relu", "edges", None),
        ("residual", "Conv", "active block", Some(1)),
        ("sum", "Add", "active residual", None),
        ("features", "Flatten", "sum", None),
        ("scores", "MatMul", "features head", None),
    ];
    let nodes = nodes.map(|(output, operator, inputs, kernel)| Node {
        inputs: inputs.split(' ').map(String::from).collect(),
        output: output.into(),
        operator: operator.into(),
        attributes: Vec::from_iter(kernel.map(|side| Attribute {
            name: "kernel_shape".into(),
            integers: vec![side; 2],
            kind: INTEGERS,
        })),
    });
    let labels = Vec::from_iter((0..10).map(|class| format!("class {class}"))).join("\n");
    let metadata = [("labels", labels), ("model_license", LICENCE.into())];
    let model = Model {
        version: 8,
        operator_set: OperatorSet { version: 17 },
        metadata: metadata
            .map(|(key, value)| Property {
                key: key.into(),
                value,
            })
            .into(),
        graph: Graph {
            nodes: nodes.into(),
            weights: weights.into(),
            inputs: vec![Port::new("picture", &[1, 3, 32, 32])],
            outputs: vec![Port::new("scores", &[1, 10])],
        },
    };
    model.encode_to_vec()
}

fn syllables() -> impl Iterator<Item = String> {
    let consonants = "bcdfghjklmnprstvwz".chars();
    consonants.flat_map(|first| "aeiou".chars().map(move |vowel| format!("{first}{vowel}")))
}

fn settings(
    architecture: &str,
    special: &[&str],
    others: impl Iterator<Item = String>,
) -> Settings {
    let added = special
        .iter()
        .enumerate()
        .map(|(id, text)| json!({"id": id, "content": text, "special": true}));
    let others: Vec<_> = others.zip(special.len()..).collect();
    Settings {
        config: json!({
            "model_type": architecture, "vocab_size": special.len() + others.len(),
            "hidden_size": 128, "intermediate_size": 512, "num_attention_heads": 4,
            "num_hidden_layers": 4, "max_position_embeddings": 512,
        }),
        tokenizer: json!({
            "added_tokens": Value::from_iter(added), "model": {"vocab": Value::from_iter(others)},
        }),
        licence: Some(LICENCE.into()),
        ..Settings::default()
    }
}

/// Knuth's linear congruential generator for MMIX.
struct Random(u64);

impl Random {
    /// Weights that keep the size of a layer's input.
    fn tensor(&mut self, name: &str, shape: &[usize]) -> Vec<f32> {
        let is_norm = shape.len() == 1 && name.ends_with("weight");
        let spread = match shape {
            [_] => 0.1,
            _ if name.contains("embed") => 1.0,
            _ => (3.0 / shape[1..].iter().product::<usize>() as f32).sqrt(),
        };
        let values = (0..shape.iter().product()).map(|_: usize| {
            self.0 = self
                .0
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            f32::from(is_norm) + spread * f32::from((self.0 >> 48) as i16) / 32_768.0
        });
        values.collect()
    }
}
