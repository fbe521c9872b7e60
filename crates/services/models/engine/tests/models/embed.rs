//! Texts become tokens and vectors. `peers` compares both with other programs.

use pocketmesh_models::embed::{Lines, run, tokenize};
use pocketmesh_models::made;
use pocketmesh_nn::{bert::Bert, gguf::Gguf};
use serde_json::Value;
use std::sync::LazyLock;

static FILE: LazyLock<Gguf> = LazyLock::new(|| Gguf::parse(made::bert(1).leak()).expect("a file"));
static MODEL: LazyLock<Bert> = LazyLock::new(|| Bert::load(&FILE).expect("a model"));

fn output(lines: Lines, input: &[u8]) -> Vec<u8> {
    let mut output = Vec::new();
    run(&MODEL, lines, input, &mut output).expect("written");
    output
}

#[test]
fn texts_are_cut_into_the_longest_pieces() {
    let vocabulary = FILE.texts("tokenizer.ggml.tokens").unwrap();
    for (text, expected) in [
        ("CAFÉS\tna\u{200b}\0ï", "▁ca fe s ▁na i"),
        ("a,b¿c", "▁a ▁, ▁b [UNK] ▁c"),
        ("a東京b", "▁a [UNK] [UNK] ▁b"),
        ("straße a▁b", "[UNK] [UNK]"),
        ("a[[SEP]b", "▁a ▁[ [SEP] ▁b"),
        (&"a".repeat(101), "[UNK]"),
    ] {
        let ids = tokenize(&MODEL, text).ids;
        let pieces: Vec<_> = ids.iter().map(|&id| vocabulary[id as usize]).collect();
        assert_eq!(pieces.join(" "), format!("[CLS] {expected} [SEP]"));
    }
}

#[test]
fn a_text_is_truncated_only_beyond_the_context() {
    let [full, long] = [510, 511].map(|words| tokenize(&MODEL, &"a ".repeat(words)));
    assert!(!full.is_truncated && long.is_truncated);
    assert_eq!(full.ids.len(), 512);
    assert_eq!(full.ids, long.ids);
}

#[test]
fn every_line_gets_its_answer_in_both_formats() {
    let plain = output(Lines::Plain, b"b a\r\n\n\xff\na b");
    let values = Vec::from_iter(plain.as_chunks().0.iter().copied().map(f32::from_le_bytes));
    let rows = Vec::from_iter(values.chunks(128));
    assert_eq!(rows.len(), 4);
    assert_ne!(rows[0], rows[3], "the order of words matters");
    assert!((rows[0].iter().map(|value| value * value).sum::<f32>() - 1.0).abs() < 1e-5);

    let json = String::from_utf8(output(Lines::Json, b"a b\n\"a\\nb\"\n")).unwrap();
    let answers: Vec<Value> = json.lines().map(|line| line.parse().unwrap()).collect();
    assert_eq!(answers[0]["error"], "the line is no JSON string");
    assert_eq!(answers[1]["tokens"], 4);
    let vector: Vec<f32> = serde_json::from_value(answers[1]["embedding"].clone()).unwrap();
    assert_eq!(vector, rows[3]);
}

#[test]
fn a_vector_does_not_depend_on_the_other_lines() {
    let texts = [0, 3, 100, 70, 1, 200, 5].map(|words| "la ".repeat(words) + "\n");
    let alone = texts
        .iter()
        .map(|text| output(Lines::Plain, text.as_bytes()));
    assert!(output(Lines::Plain, texts.concat().as_bytes()) == Vec::from_iter(alone).concat());
}
