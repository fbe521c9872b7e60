//! Downloads from a hub that fails in the ways which `huggingface_hub` 2.8 handles.

use crate::lone::LoneDaemon;
use crate::program::{Ended, Place, assert_contains, names, typed};
use crate::rig::hex_sha256;
use pocketmesh_models::made;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::mpsc;
use std::time::{Duration, Instant};

fn answer(head: &str, len: usize, body: &[u8]) -> Vec<u8> {
    let head = format!("HTTP/1.1 {head}\r\nContent-Length: {len}\r\nConnection: close\r\n\r\n");
    [head.as_bytes(), body].concat()
}

/// Promises a file from `start` on, and hangs up at `end`.
fn part(file: &[u8], start: usize, end: usize) -> Vec<u8> {
    let len = file.len();
    let status = match start {
        0 => "200 OK".into(),
        _ => format!(
            "206 Partial Content\r\nContent-Range: bytes {start}-{}/{len}",
            len - 1
        ),
    };
    answer(
        &format!("{status}\r\nETag: \"{}\"", blake3::hash(file)),
        len - start,
        &file[start..end],
    )
}

fn commit_of(path: &str) -> String {
    blake3::hash(path.as_bytes()).to_hex()[..40].into()
}

/// The answer to `HEAD` for a large file of a repository that was renamed. `X-Linked-Etag` has the
/// SHA-256 of a file in Git LFS, and else git's SHA-1.
fn head(path: &str, hash: &str) -> Vec<u8> {
    let head = match path.strip_prefix("/renamed").map(commit_of) {
        Some(commit) => format!(
            "302 Found\r\nLocation: /stored\r\nX-Repo-Commit: {commit}\r\nX-Linked-Etag: \"{hash}\""
        ),
        None if path.starts_with("/mirrored/") => {
            let commit = commit_of(path);
            format!("200 OK\r\nX-Repo-Commit: {commit}\r\nETag: \"{hash}\"")
        }
        None => format!("307 Renamed\r\nLocation: /renamed{path}"),
    };
    answer(&head, 0, b"")
}

/// Adds a model from a hub that gives these answers, and then 404. Also returns each `GET`.
fn add(place: &Place, name: &str, answers: Vec<Vec<u8>>) -> (Ended, Vec<String>) {
    add_stating(place, name, commit_of(name), answers)
}

/// The same with a hub that states this hash for each file.
fn add_stating(
    place: &Place,
    name: &str,
    hash: String,
    answers: Vec<Vec<u8>>,
) -> (Ended, Vec<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let (sender, requests) = mpsc::sync_channel(100);
    std::thread::spawn(move || {
        let mut answers = answers.into_iter();
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let request: String = lines.take_while(|line| !line.is_empty()).collect();
            let answer = if let ["HEAD", path, ..] = Vec::from_iter(request.split(' '))[..] {
                head(path, &hash)
            } else {
                let _ = sender.send(request.clone());
                answers.next().unwrap_or(answer("404 Not Found", 0, b""))
            };
            let _ = stream.write_all(&answer);
        }
    });
    let ended = place.run_with(
        ("HF_ENDPOINT", &url),
        &typed(&format!("-q --json model add --from-hub {name}"), &[]),
    );
    (ended, requests.try_iter().collect())
}

#[test]
fn a_download_waits_continues_and_never_joins_two_versions() {
    let place = Place::cold();
    let _daemon = LoneDaemon::start(&place);
    std::fs::create_dir_all(place.path(".cache/huggingface")).unwrap();
    place.file(".cache/huggingface/token", "hf_made_up\r\n");
    let [old, new] = [1, 2].map(made::bert);
    let limit = |seconds| {
        answer(
            &format!("429 Too Many\r\nRateLimit: \"resolvers\";r=0;t={seconds}"),
            0,
            b"",
        )
    };

    let began = Instant::now();
    let (ended, requests) = add(
        &place,
        "a/b/c.gguf",
        vec![limit(2), part(&old, 0, 90_001), limit(9999)],
    );
    ended.fails(1, &["429", "continues"]);
    assert!(began.elapsed() > Duration::from_secs(2));
    assert_contains(&requests[0], "Bearer hf_made_up");

    let answers = vec![
        part(&new, 90_000, new.len()),
        part(&new, 0, 501),
        part(&new, 500, new.len()),
    ];
    let (ended, requests) = add(&place, "a/b/c.gguf", answers);
    assert_eq!(
        ended.json()["blob"],
        pocketmesh_types::BlobId::of(&new).to_string()
    );
    assert_contains(&requests[0], "bytes=90000-");
    assert_contains(&requests[2], "bytes=500-");
    assert!(names(&place.path(".cache/pocketmesh/downloads")).is_empty());
}

#[test]
fn a_download_continues_before_the_bytes_that_a_power_cut_has_damaged() {
    let place = Place::cold();
    let _daemon = LoneDaemon::start(&place);
    let file = made::bert(1);
    let stop = answer("429 Too Many\r\nRetry-After: 9999", 0, b"");
    // Each answer begins a new piece.
    let answers = vec![part(&file, 0, 501), part(&file, 500, 90_001), stop];
    add(&place, "a/b/c.gguf", answers).0.fails(1, &["429"]);
    let partial = place.path(".cache/pocketmesh/downloads/a+b+c.gguf/c.gguf");
    assert!(std::fs::read(&partial).unwrap() == file[..90_001]);
    let mut damaged = file[..501].to_vec();
    damaged.resize(90_001, 0xff);
    std::fs::write(partial, damaged).unwrap();

    let (ended, requests) = add(&place, "a/b/c.gguf", vec![part(&file, 500, file.len())]);
    assert_contains(&requests[0], "bytes=500-");
    assert_eq!(
        ended.json()["blob"],
        pocketmesh_types::BlobId::of(&file).to_string()
    );
}

#[test]
fn a_file_without_the_stated_sha256_is_refused_and_downloaded_anew() {
    let place = Place::cold();
    let _daemon = LoneDaemon::start(&place);
    let [right, wrong] = [1, 2].map(made::bert);
    let sha256 = hex_sha256(&right);
    let add = |name, answers| add_stating(&place, name, sha256.clone(), answers);
    let whole = |file: &[u8]| part(file, 0, file.len());

    for name in ["a/b/c.gguf", "mirrored/b/c.gguf"] {
        let (ended, _) = add(name, vec![whole(&wrong)]);
        ended.fails(1, &["c.gguf", &hex_sha256(&wrong), &sha256]);
    }

    let answers = vec![part(&right, 0, 501), part(&right, 500, right.len())];
    let (ended, requests) = add("a/b/c.gguf", answers);
    assert!(!requests[0].contains("bytes="));
    assert_eq!(
        ended.json()["blob"],
        pocketmesh_types::BlobId::of(&right).to_string()
    );

    let answers = vec![whole(&right), whole(&wrong)];
    let (ended, _) = add("a/b/c-00001-of-00002.gguf", answers);
    ended.fails(1, &["c-00002-of-00002.gguf", "SHA-256"]);
}

#[test]
fn a_model_is_refused_before_its_weights_are_downloaded() {
    let place = Place::cold();
    let _daemon = LoneDaemon::start(&place);
    let gpt2 = |blocks| {
        format!(
            r#"{{"model_type":"gpt2","n_embd":32,"n_head":2,"n_layer":{blocks},"vocab_size":9}}"#
        )
    };
    for (files, reason) in [
        (&[r#"{"model_type":"swin"}"#][..], "`swin`"),
        (&[&gpt2(1_000_000)], "smaller"),
        (
            &[&gpt2(1), r#"{"model":{"byte_fallback":true}}"#],
            "`model.byte_fallback`",
        ),
    ] {
        let answers = files
            .iter()
            .map(|file| part(file.as_bytes(), 0, file.len()));
        let (ended, requests) = add(&place, "a/b", answers.collect());
        ended.fails(2, &[reason]);
        assert!(!requests.concat().contains(".safetensors "));
    }
    add(&place, "a/b/c.gguf", vec![answer("200 OK", 1 << 40, b"")])
        .0
        .fails(2, &["smaller"]);
}

#[test]
fn all_files_come_from_the_commit_that_the_hub_names_first() {
    let place = Place::cold();
    let _daemon = LoneDaemon::start(&place);
    let file = made::bert(1);
    let answers = || vec![part(&file, 0, file.len())];
    let (ended, requests) = add(&place, "a/b/c.gguf --revision refs/pr/1", answers());
    let commit = commit_of("/a/b/resolve/refs%2Fpr%2F1/c.gguf");
    assert_eq!(ended.json()["description"]["revision"], commit);
    assert_contains(&requests[0], &format!("/a/b/resolve/{commit}/c.gguf"));

    let (ended, requests) = add(&place, "a/b/c-00001-of-00002.gguf", answers());
    ended.fails(2, &["no c-00002-of-00002.gguf"]);
    let commit = commit_of("/a/b/resolve/main/c-00001-of-00002.gguf");
    assert_contains(&requests[1], &format!("{commit}/c-00002-of-00002.gguf"));
}

#[test]
fn a_format_after_the_name_chooses_the_file() {
    let place = Place::cold();
    let _daemon = LoneDaemon::start(&place);
    let whole = |file: &[u8]| part(file, 0, file.len());
    let files = ["../Q4_K_M.gguf", "model.Q4_K_M.gguf", "model.Q8_0.gguf"]
        .map(|name| serde_json::json!({"rfilename": name}));
    let list = whole(
        serde_json::json!({"siblings": files})
            .to_string()
            .as_bytes(),
    );
    let no_list = answer("404 Not Found", 0, b"");
    for (first, file) in [
        (list.clone(), "/model.Q4_K_M.gguf"),
        (no_list, "/b-Q4_K_M.gguf"),
    ] {
        let (ended, requests) = add(
            &place,
            "hf.co/a/b-GGUF:q4_k_m",
            vec![first, whole(&made::bert(1))],
        );
        assert_eq!(ended.json()["name"], "b-gguf");
        assert_contains(&requests[1], file);
    }
    let (ended, _) = add(&place, "a/b:Q5_0", vec![list]);
    ended.fails(2, &["no GGUF file in Q5_0", "Q4_K_M, Q8_0"]);
}

#[test]
fn a_refusal_names_the_architecture_or_the_format_and_another_way() {
    let place = Place::cold();
    let _daemon = LoneDaemon::start(&place);
    // Between a name and its value are a type and a length, or a count and two sizes.
    for (name, gap, value, reason) in [
        (
            "general.architecture",
            12,
            &b"mamba"[..],
            "`mamba` is not supported",
        ),
        ("token_embd.weight", 20, &[23], "format IQ4_XS"),
    ] {
        let mut file = made::llama(1);
        let at = file
            .windows(name.len())
            .position(|it| it == name.as_bytes());
        file[at.unwrap() + name.len() + gap..][..value.len()].copy_from_slice(value);
        let (ended, _) = add(&place, "a/b/c.gguf", vec![part(&file, 0, file.len())]);
        ended.fails(2, &[reason, "model share NAME --from URL"]);
    }
}
