//! The settings of a BERT's folder are honoured, or refused by name. `peers/reference.py` compares
//! the same with sentence-transformers.

use crate::hub::convert_files;
use pocketmesh_models::{Error, Kind, describe, embed};
use pocketmesh_nn::{bert::Bert, gguf::Gguf};
use serde_json::{Value, json};

/// Converts a cased BERT with Google's old names, after setting keys of its files.
pub fn convert(changes: &Value) -> Result<Vec<u8>, Error> {
    let special = ["[CLS]", "[SEP]", "[UNK]"].iter().enumerate();
    let files = json!({
        "config": {
            "model_type": "bert", "hidden_size": 32, "intermediate_size": 32, "vocab_size": 7,
            "num_attention_heads": 2, "num_hidden_layers": 1, "max_position_embeddings": 8,
        },
        "tokenizer": {
            "normalizer": {"type": "BertNormalizer", "lowercase": false},
            "pre_tokenizer": {"type": "BertPreTokenizer"},
            "post_processor": {"type": "BertProcessing"},
            "model": {"vocab": {"É": 3, "é": 4, "e": 5, "q": 6}},
            "added_tokens": Value::from_iter(special.map(|(id, it)| json!({"id": id, "content": it}))),
        },
        "tokenizer_config": {"do_lower_case": false, "model_max_length": 1e30},
    });
    let layers = [
        ("embeddings.word_embeddings", &[7, 32][..]),
        ("embeddings.position_embeddings", &[8, 32]),
        ("embeddings.token_type_embeddings", &[2, 32]),
        ("embeddings.LayerNorm", &[32]),
        ("encoder.layer.0.attention.self.query", &[32, 32]),
        ("encoder.layer.0.attention.self.key", &[32, 32]),
        ("encoder.layer.0.attention.self.value", &[32, 32]),
        ("encoder.layer.0.attention.output.dense", &[32, 32]),
        ("encoder.layer.0.attention.output.LayerNorm", &[32]),
        ("encoder.layer.0.intermediate.dense", &[32, 32]),
        ("encoder.layer.0.output.dense", &[32, 32]),
        ("encoder.layer.0.output.LayerNorm", &[32]),
        ("bert.pooler.dense", &[32, 32]),
        ("classifier", &[1, 32]),
    ];
    convert_files(files, &layers, |files| {
        let header = files["header"]
            .to_string()
            .replace("Norm.weight", "Norm.gamma")
            .replace("Norm.bias", "Norm.beta");
        files["header"] = header.parse().expect("JSON");
        files["header"]["classifier.bias"] =
            json!({"dtype": "BF16", "shape": [1], "data_offsets": [0, 2]});
        for (path, value) in changes.as_object().expect("changes") {
            *path
                .split('.')
                .fold(&mut *files, |place, key| &mut place[key]) = value.clone();
        }
    })
}

#[test]
fn case_context_and_prompt_are_honoured() {
    let prompts = json!({"prompts": {"query": "q "}, "default_prompt_name": "query"});
    for (changes, tokens) in [
        (json!({}), &[0, 3, 3, 1][..]),
        (
            json!({"sentence_bert_config.do_lower_case": true}),
            &[0, 4, 4, 1],
        ),
        (
            json!({"tokenizer_config.do_lower_case": true}),
            &[0, 5, 5, 1],
        ),
        (json!({"tokenizer_config.model_max_length": 3}), &[0, 3, 1]),
        (
            json!({"tokenizer_config.model_max_length": 3, "sentence_bert_config.max_seq_length": 9}),
            &[0, 3, 3, 1],
        ),
        (
            json!({"config_sentence_transformers": prompts}),
            &[0, 6, 3, 3, 1],
        ),
    ] {
        let file = convert(&changes).unwrap();
        assert_eq!(describe(&file).unwrap().kind, Kind::Embed);
        let model = Bert::load(&Gguf::parse(&file).unwrap()).unwrap();
        assert_eq!(embed::tokenize(&model, "É É").ids, tokens, "{changes}");
    }
}

#[test]
fn a_cross_encoder_keeps_its_head() {
    let changes = json!({"config.architectures": ["BertForSequenceClassification"], "config.id2label.0": "a"});
    assert_eq!(
        describe(&convert(&changes).unwrap()).unwrap().kind,
        Kind::Rerank
    );
}

#[test]
fn any_other_setting_is_refused_with_its_file_and_its_name() {
    let module = |class| json!({"type": format!("sentence_transformers.models.{class}")});
    let error = convert(&json!({"modules": [module("Transformer"), module("SpladePooling")]}));
    assert!(error.unwrap_err().to_string().contains("SpladePooling"));
    for (path, value) in [
        (
            "config.architectures",
            json!(["BertForTokenClassification"]),
        ),
        ("config.is_decoder", json!(true)),
        ("config.auto_map", json!({"AutoModel": "own.Model"})),
        ("config.num_attention_heads", json!(8)),
        ("tokenizer.model.type", json!("Unigram")),
        ("tokenizer.post_processor", json!(null)),
        ("tokenizer_config.truncation_side", json!("left")),
        (
            "tokenizer_config.tokenizer_class",
            json!("BertJapaneseTokenizer"),
        ),
        ("sentence_bert_config.next_years_option", json!(1)),
        ("config_sentence_transformers.truncate_dim", json!(16)),
        (
            "config_sentence_transformers.similarity_fn_name",
            json!("dot"),
        ),
        ("1_Pooling/config.pooling_mode_lasttoken", json!(true)),
    ] {
        let (file, key) = path.split_once('.').unwrap();
        let error = convert(&json!({path: value})).expect_err(path).to_string();
        assert_eq!(
            error,
            format!("{file}.json has an unsupported setting: `{key}` is {value}")
        );
    }
}
