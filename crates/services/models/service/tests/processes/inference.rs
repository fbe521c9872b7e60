//! The guests for models give the same bytes as native code, and as on the day they were pinned.
//!
//! If only the guests differ, run `just guests`.

use crate::program::{Place, guest};
use pocketmesh_models::embed::{self, Lines};
use pocketmesh_models::generate::{self, LanguageModel, Request};
use pocketmesh_models::{describe, made};
use pocketmesh_nn::{bert::Bert, gguf::Gguf};
use serde_json::{Value, json};

fn hash(bytes: &[u8]) -> String {
    blake3::hash(bytes).to_hex()[..16].into()
}

/// The output of a guest that has little more memory than the model's description asks for.
fn exec(place: &Place, name: &str, model: &[u8], more: &[&str]) -> Vec<u8> {
    place.file("model", model);
    let working = describe(model).expect("a model").working_memory;
    let memory = format!("{}MiB", ((2 * model.len() as u64 + working) >> 20) + 3);
    let args = [
        "exec",
        &guest(name),
        "-i",
        "model:model",
        "--memory",
        &memory,
    ];
    let output = place.command(&args).args(more).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    output.stdout
}

fn assert_engines_give(native: &[u8], name: &str, model: &[u8], input: &str) {
    let place = Place::new();
    place.file("input", input);
    for more in [
        &["-i", "input"][..],
        &["-i", "input", "--interpreted"],
        &["-i", "input", "--cores=4"],
    ] {
        assert_eq!(
            hash(&exec(&place, name, model, more)),
            hash(native),
            "{more:?}"
        );
    }
}

#[test]
fn vectors_are_the_same_on_every_engine() {
    let file = made::bert(1);
    let input = "Crème brûlée in 東京!\n\nA mesh of phones.\n";
    let model = Bert::load(&Gguf::parse(&file).unwrap()).unwrap();
    let mut native = Vec::new();
    embed::run(&model, Lines::Plain, input.as_bytes(), &mut native).unwrap();
    assert_eq!(
        [hash(&file), hash(&native)],
        ["879e8070fe07c9f5", "ace63607d100f1ca"]
    );
    assert_engines_give(&native, "embed", &file, input);
}

#[test]
fn sampled_text_is_the_same_on_every_engine() {
    let file = made::llama(1);
    let input =
        r#"{"prompt":"The sea is","chat":false,"max_tokens":24,"temperature":0.8,"seed":7}"#;
    let model = LanguageModel::load(&Gguf::parse(&file).unwrap()).unwrap();
    let mut native = Vec::new();
    generate::run(&model, &Request::default(), input.as_bytes(), &mut native).unwrap();
    assert_eq!(
        [hash(&file), hash(&native)],
        ["99b3b7f1bb263668", "493ee0215926acb8"]
    );
    assert_engines_give(&native, "generate", &file, input);
}

#[test]
fn a_long_chat_is_the_same_when_the_guest_reads_ahead() {
    let file = made::llama(1);
    let turns = vec![json!({"role": "user", "content": " la".repeat(90)}); 4];
    let input = json!({"messages": turns, "max_tokens": 2, "logprobs": 3}).to_string();
    let model = LanguageModel::load(&Gguf::parse(&file).unwrap()).unwrap();
    let mut native = Vec::new();
    generate::run(&model, &Request::default(), input.as_bytes(), &mut native).unwrap();
    assert!(native.starts_with(b"{\"token\""));
    let place = Place::new();
    place.file("input", input);
    assert_eq!(
        exec(
            &place,
            "generate",
            &file,
            &["-i", "input", "--env=READ_AHEAD=1"]
        ),
        native
    );
}

#[test]
fn one_task_classifies_a_folder_despite_a_damaged_picture() {
    // The guest keeps the 32 × 32 pixels in the middle, so no filter rounds them.
    let pixels = Vec::from_iter((0..36 * 40 * 3).map(|at| (at * 7) as u8));
    let mut picture = Vec::new();
    let mut encoder = png::Encoder::new(&mut picture, 40, 36);
    encoder.set_color(png::ColorType::Rgb);
    encoder
        .write_header()
        .unwrap()
        .write_image_data(&pixels)
        .unwrap();
    let place = Place::new();
    std::fs::create_dir(place.path("all")).unwrap();
    place.file("all/a.png", &picture[..60]);
    place.file("all/b.png", &picture);
    place.file("all/c.jpg", b"\xff\xd8\xff\xe1\0\x04\xff\xd9\xff\xda");

    let more = ["-i", "all:all", "--", "--top", "2", "/in/all"];
    let output = String::from_utf8(exec(&place, "classify", &made::resnet(1), &more)).unwrap();
    let answers: Vec<Value> = output.lines().map(|line| line.parse().unwrap()).collect();
    assert!(answers[0]["error"].is_string(), "{output}");
    assert_eq!(answers[2]["error"], "the JPEG is cut off");
    assert_eq!(answers[1]["file"], "/in/all/b.png");
    let classes = answers[1]["classes"].as_array().unwrap();
    assert_eq!(classes.len(), 2);
    // Label and score are those of onnxruntime.
    assert_eq!(classes[0]["label"], "class 7");
    assert!(
        (classes[0]["score"].as_f64().unwrap() - 0.41058).abs() < 1e-4,
        "{output}"
    );

    let vit = made::tiny(&json!({"model_type": "vit", "image_size": 18, "patch_size": 4}));
    let output = exec(
        &place,
        "classify",
        &vit,
        &["-i", "all/b.png", "--", "--name", "{input.path}"],
    );
    let answer: Value = serde_json::from_slice(&output).unwrap();
    assert_eq!(
        [&answer["file"], &answer["classes"][0]["label"]],
        ["all/b.png", "cat"]
    );
}
