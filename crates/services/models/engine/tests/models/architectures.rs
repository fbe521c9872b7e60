//! Each architecture and tokenizer, in small. The pinned numbers are those of the code that
//! `peers` has compared with transformers.

use crate::hub::convert as gpt2;
use crate::sentences::convert as bert;
use pocketmesh_models::generate::{self, LanguageModel, Request};
use pocketmesh_models::{Kind, describe, embed, hub, made};
use pocketmesh_nn::{bert::Bert, gguf::Gguf, tokenizer::Tokenizer, vision::Vision};
use serde_json::{Value, json};

fn configs() -> [Value; 9] {
    let rope = json!({
        "rope_type": "llama3", "factor": 8, "low_freq_factor": 1, "high_freq_factor": 4,
        "original_max_position_embeddings": 32,
    });
    let resnet = |kind| {
        json!({
            "model_type": "resnet", "layer_type": kind, "embedding_size": 8,
            "depths": [1, 2], "hidden_sizes": [8, 32],
        })
    };
    [
        json!({"model_type": "llama", "rope_scaling": rope}),
        json!({"model_type": "qwen2", "num_key_value_heads": 1}),
        json!({"model_type": "qwen3", "head_dim": 32}),
        json!({"model_type": "gemma3_text", "sliding_window": 3, "sliding_window_pattern": 2}),
        json!({"model_type": "mpnet"}),
        json!({"model_type": "roberta"}),
        json!({"model_type": "vit", "image_size": 18, "patch_size": 4}),
        resnet("basic"),
        resnet("bottleneck"),
    ]
}

/// A number that depends on the whole model. `None` if that is refused.
fn probe(bytes: &[u8]) -> Option<f32> {
    let kind = describe(bytes).ok()?.kind;
    let file = Gguf::parse(bytes).expect("a file");
    let text = "a cab, a bad face";
    Some(match kind {
        Kind::Classify => {
            let model = Vision::load(&file).expect("a model");
            model.logits(&Vec::from_iter(
                (0..3 * model.framing.side.pow(2)).map(|at| at as u8),
            ))[0]
        }
        Kind::Generate => {
            let request = json!({"prompt": text, "max_tokens": 1, "logprobs": 0}).to_string();
            let model = LanguageModel::load(&file).expect("a model");
            let last: Value = answer(&model, &request)
                .lines()
                .last()?
                .parse()
                .expect("JSON");
            last["logprobs"][0]["logprob"].as_f64()? as f32
        }
        Kind::Embed | Kind::Rerank => {
            let model = Bert::load(&file).expect("a model");
            model.embed(&[&embed::tokenize(&model, text).ids])[0][0]
        }
    })
}

fn answer(model: &LanguageModel, request: &str) -> String {
    let mut output = Vec::new();
    generate::run(model, &Request::default(), request.as_bytes(), &mut output).expect("written");
    String::from_utf8(output).expect("text")
}

#[test]
fn each_architecture_keeps_its_numbers() {
    assert_eq!(
        configs().map(|config| probe(&made::tiny(&config)).unwrap()),
        [
            -1.8442775,
            -1.3511358,
            -1.0457791,
            -0.045298576,
            -0.20431356,
            0.14252204,
            1.2259072,
            74004.11,
            65314.945
        ]
    );
}

#[test]
fn a_damaged_header_is_refused_or_runs() {
    for mut file in configs().iter().map(made::tiny) {
        let mut ran = 0;
        for (at, mask) in (0..2500).flat_map(|at| [(at, 2), (at, 1 << (at % 8))]) {
            file[at] ^= mask;
            ran += probe(&file).iter().count();
            file[at] ^= mask;
        }
        assert!((1..4000).contains(&ran), "{ran}");
    }
}

#[test]
fn reading_ahead_changes_no_answer() {
    let file = made::llama(1);
    let model = LanguageModel::load(&Gguf::parse(&file).unwrap()).unwrap();
    let chat = |end| {
        let turn = format!(
            r#"{{"role":"user","content":"é{}{end}"}}"#,
            " la\\n".repeat(110)
        );
        format!(r#"{{"messages":[{turn},{turn}],"max_tokens":2,"logprobs":3}}"#)
    };
    let right = answer(&model, &chat("two"));
    for guess in [chat("two"), chat("other")] {
        let steps =
            (0..guess.len()).filter(|&len| generate::read_ahead(&model, &guess.as_bytes()[..len]));
        let steps = Vec::from_iter(steps);
        assert!(
            steps[0] < 500 && (2..=3).contains(&steps.len()),
            "{steps:?}"
        );
        assert_eq!(answer(&model, &chat("two")), right);
    }
}

#[test]
fn characters_merge_and_fall_back_to_bytes() {
    let file = gpt2(|files| {
        let tokenizer = &mut files["tokenizer"];
        tokenizer["pre_tokenizer"].take();
        tokenizer["normalizer"] =
            json!({"type": "Replace", "pattern": {"String": " "}, "content": "▁"});
        tokenizer["model"] = json!({
            "vocab": {"▁": 0, "a": 1, "▁a": 2, "<0x21>": 4},
            "merges": ["▁ a"], "byte_fallback": true,
        });
    });
    let tokenizer = Tokenizer::load(&Gguf::parse(file.unwrap().leak()).unwrap()).unwrap();
    assert_eq!(tokenizer.encode("a  a!<end>"), [1, 0, 2, 4, 3]);
    assert_eq!(
        [2, 4, 3].map(|token| tokenizer.decode(token)).concat(),
        b" a!"
    );
}

#[test]
fn a_word_is_cut_into_its_likeliest_pieces() {
    let pieces = ["<s>", "</s>", "▁", "<unk>", "▁a", "b", "ab"];
    let tokenizer = json!({
        "normalizer": {"type": "Precompiled", "precompiled_charsmap": "AAAAAA=="},
        "post_processor": {"type": "RobertaProcessing"},
        "model": {"vocab": Vec::from_iter(pieces.iter().zip([0, 0, -1, 0, -2, -2, -2]))},
        "added_tokens": [{"id": 0, "content": "<s>"}, {"id": 1, "content": "</s>"}],
    });
    let file = bert(&json!({"tokenizer": tokenizer})).unwrap();
    let model = Bert::load(&Gguf::parse(&file).unwrap()).unwrap();
    assert_eq!(
        embed::tokenize(&model, " ab\n a東京b").ids,
        [0, 2, 6, 4, 3, 5, 1]
    );
}

#[test]
fn a_setting_that_would_be_ignored_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let check = |config: &Value| {
        std::fs::write(folder.path().join(hub::CONFIG), config.to_string()).unwrap();
        hub::check_config(folder.path())
    };
    for (name, key, value) in [
        ("llama", "rope_scaling", json!({"rope_type": "yarn"})),
        ("qwen2", "use_sliding_window", json!(true)),
        ("qwen3", "layer_types", json!(["sliding_attention"])),
        ("qwen3", "quantization_config", json!({})),
        ("gemma3_text", "final_logit_softcapping", json!(30)),
        ("gemma3_text", "query_pre_attn_scalar", json!(168)),
        ("roberta", "pad_token_id", json!(0)),
        ("resnet", "downsample_in_bottleneck", json!(true)),
        ("vit", "hidden_act", json!("quick_gelu")),
    ] {
        let mut config = json!({
            "model_type": name, "hidden_size": 32, "num_attention_heads": 2, "num_hidden_layers": 1,
        });
        check(&config).unwrap();
        config[key] = value;
        assert!(check(&config).unwrap_err().to_string().contains(key));
    }
}
