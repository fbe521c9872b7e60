//! Texts, prompts, pictures and batches: every saved form gives the same answers, and an item
//! without a whole answer is counted. specs/guides/text.md.

use crate::cli::saved_text::forms;
use crate::lone::LoneDaemon;
use crate::program::{Ended, Place, assert_contains, text_of, typed};
use pocketmesh_models::made;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Output;

fn with_model(name: &str, model: &[u8]) -> (LoneDaemon, Place) {
    let place = Place::new();
    let daemon = LoneDaemon::start(&place);
    place.ok(&["model", "add", &place.file(name, model)]);
    (daemon, place)
}

/// Runs a command line with `bytes` as the file `in`, which is also its standard input.
fn run(place: &Place, line: &str, bytes: impl AsRef<[u8]>) -> Output {
    let input = File::open(place.file("in", bytes)).expect("opened");
    let mut command = place.command(&typed(line, &[]));
    command.stdin(input).output().expect("run")
}

#[track_caller]
fn assert_partial(output: &Output, named: &str, counted: &str) {
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{said}");
    assert_contains(&said, named);
    assert_contains(said.lines().last().expect("a line"), counted);
}

#[test]
fn texts_give_the_same_vectors_in_every_form_and_cut_ones_are_counted() {
    let (_daemon, place) = with_model("bert.gguf", &made::bert(1));
    let texts = "a café\nby the river\n";
    let right = run(&place, "embed -i in", texts).stdout;
    assert_eq!(right.len(), 2 * 128 * 4);
    for form in forms(texts) {
        for line in ["embed -i in", "embed -i -"] {
            let output = run(&place, line, &form);
            assert!(output.status.success(), "{output:?}");
            assert!(output.stdout == right, "{line}: {form:?}");
        }
    }
    let ansi = Ended::from(run(&place, "embed -i in", b"tea\ncaf\xe9\n"));
    ansi.fails(2, &["read in: line 2 is not UTF-8", "iconv"]);
    Ended::from(run(&place, "embed -i in", "\r\n \n")).fails(2, &["empty"]);
    place.file("home/notes", "private\r\n");
    place.refuses("embed -i home/notes", &["private data folder"]);

    // Two tokens enclose the text, so 510 of them fill the context.
    let long = format!("{}\n\n{}\n", "a ".repeat(510), "a ".repeat(511));
    for flags in ["", " --detach", " --dry-run"] {
        let refused = Ended::from(run(&place, &format!("-q embed -i in{flags}"), &long));
        refused.fails(2, &["in:3 is longer than the model's 512 tokens"]);
    }
    place.refuses("embed in", &["names a file"]);
    let typed = place.command(&["embed", &"a ".repeat(511)]).output();
    Ended::from(typed.expect("run")).fails(2, &["text 1 is longer than"]);
    let body = json!({"model": "bert", "input": ["a", "a ".repeat(511)]}).to_string();
    let refused = post(
        &place,
        "/v1/embeddings",
        "application/json",
        body.as_bytes(),
    );
    assert_eq!(refused["error"]["code"], "context_length_exceeded");
    assert_contains(&text_of(&refused["error"]["message"]), "input 1 ");
    let long = format!("\"{}\"\nno string\n", "a ".repeat(511));
    let written = run(&place, "embed -i in -o out -- --json", &long);
    assert_partial(&written, "1 text cut", "1 item failed");
    let detached = Ended::from(run(&place, "embed -i in --id-only -- --json", &long));
    for verb in ["watch", "get"] {
        let line = format!("-q job {verb} {}", detached.succeeds().trim());
        assert_partial(&run(&place, &line, ""), "partial", "2 items without");
    }
}

#[test]
fn prompts_give_the_same_answers_in_every_form_and_failed_ones_are_counted() {
    let (_daemon, place) = with_model("llama.gguf", &made::llama(1));
    let prompts = "{\"prompt\":\"café\"}\n{\"prompt\":\"two\"}\n";
    for (line, text) in [
        ("generate -i in -- {\"max_tokens\":2}", prompts),
        ("chat --max-tokens 2", "café\ntwo\n"),
    ] {
        let right = Ended::from(run(&place, line, text));
        for form in forms(text) {
            let ended = Ended::from(run(&place, line, form));
            assert_eq!(ended.succeeds(), right.succeeds());
        }
    }
    let wrong = "{\"prompt\":\"one\",\"max_tokens\":1}\n\n{\"question\":\"two\"}\n";
    for flags in ["", " -o out", " --json", " -q"] {
        let output = run(&place, &format!("generate -i in{flags}"), wrong);
        assert_partial(&output, "in:3: the request is invalid", "1 item failed");
    }
}

#[test]
fn a_file_that_is_no_picture_is_named() {
    let (_daemon, place) = with_model("resnet.onnx", &made::resnet(1));
    let mut picture = Vec::new();
    let encoder = png::Encoder::new(&mut picture, 40, 40).write_header();
    encoder.unwrap().write_image_data(&[7; 1600]).unwrap();
    fs::create_dir(place.path("all")).unwrap();
    place.file("all/a.png", "");
    place.file("all/b.png", picture);
    place.file("all/notes.txt", "no picture");
    for line in ["classify -i all", "classify -i all -o out"] {
        assert_partial(&run(&place, line, ""), "all/notes.txt: ", "2 items failed");
    }
    let answers = fs::read_to_string(place.path("out/answers.jsonl")).unwrap();
    let second: Value = answers.lines().nth(1).unwrap().parse().unwrap();
    assert!(second["file"] == "all/b.png" && second["classes"].is_array());
}

fn post(place: &Place, path: &str, kind: &str, body: &[u8]) -> Value {
    let read = |name| fs::read_to_string(place.home().join(name)).expect("read");
    let host = read("api.url").trim().replace("http://", "");
    let head = format!(
        "POST {path} HTTP/1.1\r\nHost: {host}\r\nAuthorization: Bearer {}\r\nConnection: close\r\n\
         Content-Type: {kind}\r\nContent-Length: {}\r\n\r\n",
        read("api.token").trim(),
        body.len()
    );
    let mut stream = TcpStream::connect(host).expect("connected");
    stream
        .write_all(&[head.as_bytes(), body].concat())
        .expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("read");
    let (_, body) = response.split_once("\r\n\r\n").expect("a body");
    body.parse().expect("JSON")
}

#[test]
fn a_batch_file_is_read_in_every_form() {
    let (_daemon, place) = with_model("bert.gguf", &made::bert(1));
    let url = "/v1/embeddings";
    let start = |file: &[u8]| {
        let head = "--B\r\nContent-Disposition: form-data; name=purpose\r\n\r\nbatch\r\n\
                    --B\r\nContent-Disposition: form-data; name=file\r\n\r\n";
        let form = [head.as_bytes(), file, b"\r\n--B--"].concat();
        let kind = "multipart/form-data; boundary=B";
        let id = text_of(&post(&place, "/v1/files", kind, &form)["id"]);
        let batch = json!({ "input_file_id": id, "endpoint": url, "completion_window": "24h" });
        let batch = batch.to_string();
        post(&place, "/v1/batches", "application/json", batch.as_bytes())
    };
    let line = |id| json!({ "custom_id": id, "url": url, "body": {"model": "bert", "input": "é"} });
    for form in forms(&format!("{}\n{}\n", line("a"), line("b"))) {
        let batch = start(&form);
        assert_eq!(batch["request_counts"]["total"], 2, "{batch}");
    }
    for (file, cause) in [
        (&b"\n\"caf\xe9\""[..], "line 2 is not UTF-8"),
        (b"\n[{}]", "line 2: write each request as one"),
        (b"{\n}", "line 1: write each request as one"),
        (b"\n{}", "`custom_id` at column 2"),
    ] {
        assert_contains(&start(file).to_string(), cause);
    }
}

#[test]
fn texts_may_be_typed_and_vectors_saved_for_numpy() {
    let (_daemon, place) = with_model("bert.gguf", &made::bert(1));
    let floats = run(&place, "embed -i in", "a b\nc\n").stdout;
    // The first model stays the default.
    place.ok(&["model", "add", &place.file("a.gguf", made::bert(2))]);
    place.ok(&["embed", "a\nb", "c", "-o", "v.npy"]);
    let array = fs::read(place.path("v.npy")).unwrap();
    assert_contains(&String::from_utf8_lossy(&array[..128]), "(2, 128)");
    assert!(array[128..] == floats && !place.path("v.npy.part").exists());
    place.refuses("-q embed c -o v.npy", &["exists"]);
    let first = || {
        (place.run(&["embed", "a\nb"]).json()["embedding"][0]
            .as_f64()
            .unwrap() as f32)
            .to_le_bytes()
    };
    assert_eq!(first(), floats[..4]);
    place.ok(&["model", "default", "a"]);
    assert_ne!(first(), floats[..4]);

    place.ok(&["model", "add", &place.file("ranks.gguf", made::reranker(1))]);
    let typed = place.ok(&["rerank", "why", "\"a\"", "b"]);
    assert_eq!(typed.matches("\"score\":0.").count(), 2);
    assert_eq!(
        run(&place, "rerank why -i in", "\"a\"\r\n\r\nb").stdout,
        typed.as_bytes()
    );
    assert_eq!(
        run(&place, "rerank why -i in -- --pairs", "\"a\"\nb").stdout,
        typed.as_bytes()
    );
    // The query and three further tokens share the context.
    assert!(
        run(&place, "rerank a -i in", "a ".repeat(508))
            .status
            .success()
    );
    let long = "a ".repeat(509);
    Ended::from(run(&place, "rerank a -i in", &long)).fails(2, &["in:1 is longer than"]);
    let cut = run(&place, "rerank a -i in -- --pairs", &long);
    assert_partial(&cut, "in:1", "1 text cut");
}

#[test]
fn a_chat_records_a_fresh_seed_and_knows_its_commands() {
    let (_daemon, place) = with_model("llama.gguf", &made::llama(1));
    let chat = |more: &str, input| {
        let ended = Ended::from(run(
            &place,
            &format!("--json chat --max-tokens 9 --temperature 1{more}"),
            input,
        ));
        Vec::from_iter(
            ended
                .succeeds()
                .lines()
                .map(|line| line.parse::<Value>().unwrap()),
        )
    };
    let answers = chat("", "/help\nHi\n/clear\nHi\n/bye\nHi\n");
    assert!(answers.len() == 2 && answers[0]["text"] == answers[1]["text"]);
    assert_ne!(chat("", "Hi")[0]["seed"], answers[0]["seed"]);
    assert_eq!(
        chat(&format!(" --seed {}", answers[0]["seed"]), "Hi")[0]["text"],
        answers[0]["text"]
    );
}
