//! A folder from a hub becomes a GGUF file, or is refused with the reason.

use pocketmesh_models::{Error, hub};
use pocketmesh_nn::gguf::Gguf;
use serde_json::{Value, json};
use std::fs;

/// The weight at this index of every tensor. It is exact in BF16.
fn weight(index: usize) -> f32 {
    (index % 251) as f32 - 125.0
}

/// Converts a GPT-2 with one block, after `edit` has changed the JSON of its files.
fn convert(edit: impl FnOnce(&mut Value)) -> Result<Vec<u8>, Error> {
    let mut files = json!({
        "config": {
            "model_type": "gpt2", "n_embd": 32, "n_head": 2, "n_layer": 1, "n_positions": 8,
            "vocab_size": 5, "activation_function": "gelu_new",
        },
        "tokenizer": {
            "pre_tokenizer": {"type": "ByteLevel"},
            "model": {"vocab": {"b": 0, "a": 1, "ab": 2}, "merges": [["a", "b"]]},
            "added_tokens": [{"id": 3, "content": "<end>", "special": true}],
        },
    });
    let mut data = Vec::new();
    for (layer, shape) in [
        ("wte", &[5, 32][..]),
        ("wpe", &[8, 32]),
        ("ln_f", &[32]),
        ("h.0.ln_1", &[32]),
        ("h.0.ln_2", &[32]),
        ("h.0.attn.c_attn", &[32, 96]),
        ("h.0.attn.c_proj", &[32, 32]),
        ("h.0.mlp.c_fc", &[32, 128]),
        ("transformer.h.0.mlp.c_proj", &[128, 32]),
    ] {
        for (part, shape) in [("weight", shape), ("bias", &shape[shape.len() - 1..])] {
            let start = data.len();
            for index in 0..shape.iter().product() {
                data.extend(&weight(index).to_le_bytes()[2..]);
            }
            files["header"][format!("{layer}.{part}")] =
                json!({"dtype": "BF16", "shape": shape, "data_offsets": [start, data.len()]});
        }
    }
    edit(&mut files);
    let header = files["header"].to_string().into_bytes();
    let len = (header.len() as u64).to_le_bytes().to_vec();
    let folder = tempfile::tempdir().expect("a folder");
    for (name, bytes) in [
        ("model.safetensors", [len, header, data].concat()),
        ("config.json", files["config"].to_string().into()),
        ("tokenizer.json", files["tokenizer"].to_string().into()),
        ("README.md", "---\r\nlicense: 'mit'\r\n---\r\n".into()),
    ] {
        fs::write(folder.path().join(name), bytes).expect("written");
    }
    hub::convert(folder.path())
}

#[test]
fn the_file_has_licence_tokenizer_and_weights() {
    let bytes = convert(|_| {}).unwrap();
    let file = Gguf::parse(&bytes).unwrap();
    assert_eq!(file.text("general.license"), Ok("mit"));
    assert_eq!(
        file.texts("tokenizer.ggml.tokens").unwrap(),
        ["b", "a", "ab", "<end>", "[PAD4]"]
    );
    assert_eq!(file.texts("tokenizer.ggml.merges").unwrap(), ["a b"]);
    assert_eq!(file.vector("output_norm.bias", 32).unwrap()[7], weight(7));
    let matrix = file.matrix("blk.0.attn_qkv.weight", 96, 32).unwrap();
    for row in 0..96 {
        for (column, value) in matrix.row(row).into_iter().enumerate() {
            assert!(
                (value - weight(column * 96 + row)).abs() < 0.5,
                "half a step"
            );
        }
    }
}

#[test]
fn unsupported_and_hostile_folders_are_refused() {
    let offsets = "/header/wte.weight/data_offsets";
    for (place, value, reason) in [
        ("/config", json!([]), "architecture"),
        ("/config/model_type", json!("t5"), "`t5` is not supported"),
        ("/config/activation_function", json!("relu"), "relu"),
        ("/config/n_embd", json!(0), "`n_embd` is 0"),
        (
            "/config/n_layer",
            json!(1 << 20),
            "`h.1.ln_1.weight` is missing",
        ),
        ("/config/vocab_size", json!(u64::MAX), "vocab_size"),
        ("/tokenizer/model/vocab/a", json!(5), "the token 5"),
        ("/tokenizer/pre_tokenizer/type", json!("Split"), "Split"),
        ("/header/wte.weight/dtype", json!("I8"), "not in F32"),
        ("/header/wte.weight/shape", json!([32, 5]), "shape"),
        (offsets, json!([0, u64::MAX]), "does not fit"),
        (offsets, json!([u64::MAX - 320, u64::MAX]), "cannot read"),
        (offsets, json!([320, 0]), "shape"),
        (offsets, json!([1, 321]), "too large"),
    ] {
        let error = convert(|files| *files.pointer_mut(place).unwrap() = value).unwrap_err();
        assert!(error.to_string().contains(reason), "{place}: {error}");
    }
}
