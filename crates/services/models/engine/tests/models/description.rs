//! `describe` accepts what a guest can run, and says why it refuses the rest.

use pocketmesh_models::embed::{self, Lines};
use pocketmesh_models::generate::{self, LanguageModel, Request};
use pocketmesh_models::{Kind, describe, made};
use pocketmesh_nn::{bert::Bert, gguf::Gguf};
use std::io::sink;

/// Why a file is refused once the first `old` in it has become `new`.
fn refusal(mut file: Vec<u8>, old: &[u8], new: &[u8]) -> String {
    let at = file
        .windows(old.len())
        .position(|part| part == old)
        .expect("the old bytes");
    file[at..][..old.len()].copy_from_slice(new);
    describe(&file).expect_err("a refusal").to_string()
}

#[test]
fn each_kind_is_described() {
    for (file, expected) in [
        (made::bert(1), (Kind::Embed, 906_752, 512, 128)),
        (made::llama(1), (Kind::Generate, 1_096_576, 512, 128)),
        (made::resnet(1), (Kind::Classify, 72_280, 0, 10)),
    ] {
        let found = describe(&file).unwrap();
        assert_eq!(
            (
                found.kind,
                found.parameters,
                found.context,
                found.dimensions
            ),
            expected
        );
        assert_eq!(found.licence.as_deref(), Some("cc0-1.0"));
        for len in [0, 3, 100, file.len() / 2, file.len() - 1] {
            assert!(describe(&file[..len]).is_err(), "{len}");
        }
    }
}

#[test]
fn a_bert_with_an_impossible_size_is_refused() {
    for (key, old, new) in [
        ("head_count", 4, 0),
        ("head_count", 4, 3),
        ("context_length", 512, 1),
        ("pooling_type", 1, 4),
    ] {
        let entry = |value: u32| [key.as_bytes(), &[4, 0, 0, 0], &value.to_le_bytes()].concat();
        assert!(refusal(made::bert(1), &entry(old), &entry(new)).contains(key));
    }
}

#[test]
fn onnx_needs_known_operators_and_a_square_picture() {
    assert!(refusal(made::resnet(1), b"Relu", b"LSTM").contains("`LSTM`"));
    assert!(refusal(made::resnet(1), &[10, 2, 8, 32], &[10, 2, 8, 33]).contains("square"));
}

#[test]
fn a_damaged_model_is_refused_or_runs() {
    let request = br#"{"prompt":"a","max_tokens":1,"temperature":1,"top_p":0.5}"#;
    for mut file in [made::bert(1), made::llama(1)] {
        let mut ran = 0;
        // The keys, the table of tensors, and the first weights.
        for at in (0..16 << 10).step_by(5) {
            let mask = 1 << (at % 8);
            file[at] ^= mask;
            if let Ok(found) = describe(&file) {
                let file = Gguf::parse(&file).unwrap();
                if found.kind == Kind::Embed {
                    let model = Bert::load(&file).unwrap();
                    embed::run(&model, Lines::Plain, &b"a"[..], sink()).unwrap();
                } else {
                    let model = LanguageModel::load(&file).unwrap();
                    generate::run(&model, &Request::default(), request, &mut sink()).unwrap();
                }
                ran += 1;
            }
            file[at] ^= mask;
        }
        assert!((500..3_000).contains(&ran), "{ran}");
    }
}

/// A made llama with one more key, whose value is a float.
fn llama_with(key: &str, value: f32) -> Vec<u8> {
    let entry = |key: &str| {
        [
            &(key.len() as u64).to_le_bytes()[..],
            key.as_bytes(),
            &[6, 0, 0, 0],
            &value.to_le_bytes(),
        ]
        .concat()
    };
    let mut file = made::llama(1);
    file[16] += 2;
    // The second key keeps the tensors aligned.
    file.splice(
        24..24,
        [entry(key), entry(&"x".repeat(64 - key.len()))].concat(),
    );
    file
}

#[test]
fn a_key_of_the_architecture_is_honoured_or_refused() {
    let answer = |file: Vec<u8>| {
        describe(&file).unwrap();
        let model = LanguageModel::load(&Gguf::parse(&file).unwrap()).unwrap();
        let mut output = Vec::new();
        let request = br#"{"prompt":"a","max_tokens":1,"logprobs":0}"#;
        generate::run(&model, &Request::default(), request, &mut output).unwrap();
        output
    };
    let scaled = answer(llama_with("llama.rope.scale_linear", 4.0));
    assert_eq!(scaled, answer(llama_with("llama.rope.scaling.factor", 4.0)));
    assert_ne!(scaled, answer(made::llama(1)));
    assert_eq!(
        answer(llama_with("llama.rope.scale_linear", 1.0)),
        answer(made::llama(1))
    );
    let error = describe(&llama_with("llama.logit_scale", 2.0)).unwrap_err();
    assert!(error.to_string().contains("`llama.logit_scale`"), "{error}");
    assert!(refusal(made::bert(1), b"ffn_up.bias", b"ffn_up.lora").contains("ffn_up.lora"));
}
