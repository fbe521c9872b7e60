//! A folder from a hub becomes a GGUF file, or is refused with the reason.

use pocketmesh_models::generate::{self, LanguageModel, Request};
use pocketmesh_models::{Error, hub};
use pocketmesh_nn::gguf::Gguf;
use serde_json::{Value, json};
use std::fs;

/// The weight at this index of every tensor. It is exact in BF16.
fn weight(index: usize) -> f32 {
    (index % 251) as f32 - 125.0
}

/// Converts a GPT-2 with one block, after `edit` has changed the JSON of its files.
pub fn convert(edit: impl FnOnce(&mut Value)) -> Result<Vec<u8>, Error> {
    let files = json!({
        "config": {
            "model_type": "gpt2", "n_embd": 32, "n_head": 2, "n_layer": 1, "n_positions": 8,
            "vocab_size": 5, "eos_token_id": 3, "activation_function": "gelu_new",
        },
        "tokenizer": {
            "pre_tokenizer": {"type": "ByteLevel"},
            "model": {"vocab": {"b": 0, "a": 1, "ab": 2}, "merges": [["a", "b"]]},
            "added_tokens": [{"id": 3, "content": "<end>", "special": true}],
        },
    });
    let layers = [
        ("wte", &[5, 32][..]),
        ("wpe", &[8, 32]),
        ("ln_f", &[32]),
        ("h.0.ln_1", &[32]),
        ("h.0.ln_2", &[32]),
        ("h.0.attn.c_attn", &[32, 96]),
        ("h.0.attn.c_proj", &[32, 32]),
        ("h.0.mlp.c_fc", &[32, 128]),
        ("transformer.h.0.mlp.c_proj", &[128, 32]),
    ];
    convert_files(files, &layers, edit)
}

/// Each key of `files` is the name of a JSON file. `header` is that of the weights.
pub fn convert_files(
    mut files: Value,
    layers: &[(&str, &[usize])],
    edit: impl FnOnce(&mut Value),
) -> Result<Vec<u8>, Error> {
    let mut data = Vec::new();
    for &(layer, shape) in layers {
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
        ("README.md", "---\r\nlicense: 'mit'\r\n---\r\n".into()),
    ] {
        fs::write(folder.path().join(name), bytes).expect("written");
    }
    fs::create_dir(folder.path().join("1_Pooling")).expect("made");
    for (name, value) in files.as_object().expect("files") {
        fs::write(
            folder.path().join(format!("{name}.json")),
            value.to_string(),
        )
        .expect("written");
    }
    if files.get("model.safetensors.index").is_some() {
        fs::rename(
            folder.path().join(hub::WEIGHTS),
            folder.path().join("b.safetensors"),
        )
        .expect("moved");
        fs::write(folder.path().join("a.safetensors"), b"\x02\0\0\0\0\0\0\0{}").expect("written");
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

#[test]
fn shards_and_a_post_processor_that_adds_nothing_change_no_byte() {
    let sharded = |name| {
        convert(|files| {
            files["model.safetensors.index"] =
                json!({"weight_map": {"x": "a.safetensors", "y": name}})
        })
    };
    assert_eq!(sharded("b.safetensors").unwrap(), convert(|_| {}).unwrap());
    assert!(
        sharded("../b.safetensors")
            .unwrap_err()
            .to_string()
            .contains("no shard")
    );
    let saved = |single| {
        convert(|files| {
            files["tokenizer"]["post_processor"] =
                json!({"type": "TemplateProcessing", "single": single})
        })
    };
    let text = json!({"Sequence": {"id": "A", "type_id": 0}});
    assert_eq!(saved(json!([text])), convert(|_| {}));
    let error = saved(json!([text, {"SpecialToken": {"id": "<end>"}}]))
        .unwrap_err()
        .to_string();
    assert!(
        error.starts_with("tokenizer.json") && error.contains("`post_processor`"),
        "{error}"
    );
}

#[test]
fn the_default_of_named_templates_runs_and_every_end_token_counts() {
    let template = "{% for it in messages %}\n  {% generation %}{{ it.content.strip('b') }}\
                    {% endgeneration %}{{ eos_token }}{% endfor %}b";
    let bytes = convert(|files| {
        files["config"]["eos_token_id"] = json!([2, 3]);
        files["generation_config"]["eos_token_id"] = 1.into();
        files["tokenizer_config"]["eos_token"] = "<end>".into();
        files["tokenizer_config"]["chat_template"] =
            json!([{"name": "rag", "template": "b"}, {"name": "default", "template": template}]);
    })
    .unwrap();
    let model = LanguageModel::load(&Gguf::parse(&bytes).unwrap()).unwrap();
    let request = Request::parse(br#"{"prompt": "bab"}"#).unwrap();
    assert_eq!(request.tokens(&request, &model).unwrap(), [1, 3, 0]);
    assert!(model.generator.ends.ends_with(&[2, 3, 1]));
}

#[test]
fn a_template_that_fails_or_never_ends_gives_an_error() {
    let endless = "{% for a in range(9999) %}{% for b in range(9999) %}{% endfor %}{% endfor %}";
    for (template, reason) in [
        ("{{ raise_exception('no users') }}", "no users"),
        ("{% if", "syntax"),
        (endless, "fuel"),
    ] {
        let bytes =
            convert(|files| files["tokenizer_config"]["chat_template"] = template.into()).unwrap();
        let model = LanguageModel::load(&Gguf::parse(&bytes).unwrap()).unwrap();
        let mut output = Vec::new();
        generate::run(
            &model,
            &Request::default(),
            br#"{"prompt": "a"}"#,
            &mut output,
        )
        .unwrap();
        let output = String::from_utf8(output).unwrap();
        assert!(output.contains(reason), "{output}");
    }
}
