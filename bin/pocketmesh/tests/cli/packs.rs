//! Files that share a blob, and blobs that share a request. specs/protocol/api.md.

use crate::program::{Place, assert_contains};
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_api::blob::{Batch, GET_BLOBS, PUT_BLOB, PUT_BLOBS};
use pocketmesh_api::job::FOLLOW_JOB;
use pocketmesh_api::task::GET_TASK_STREAM;
use pocketmesh_api::{Chunk, Chunks, Client, ClientError, InputPart, ResultScope, Source, Split};
use pocketmesh_api::{SubmitJob, TaskStream, pack::Pack, result::GET_REPORT, submit::SUBMIT_JOB};
use pocketmesh_types::BlobId;
use serde_json::json;
use std::fs;

/// What each task has read and where that is, and the job's notes; or else the refusal.
type Parts = Result<(Vec<(Vec<u8>, Option<InputPart>)>, Vec<String>), String>;

fn client_of(place: &Place) -> Client {
    Client::new(place.home().join("api.sock"), place.home())
}

fn body(bytes: &[u8]) -> Chunks {
    stream::iter([Ok(Chunk::copy_from_slice(bytes))]).boxed()
}

/// Uploads the files, so many in each source.
async fn upload(client: &Client, files: &[&[u8]], per_source: usize) -> Vec<Source> {
    let mut sources = Vec::new();
    for group in Vec::from_iter(files.iter().enumerate()).chunks(per_source) {
        let mut pack = Pack::default();
        for (number, bytes) in group {
            pack.add(format!("f{number}"), bytes);
        }
        let (source, bytes) = pack.take().expect("it has files");
        client.call(PUT_BLOB, body(&bytes)).await.expect("stored");
        sources.push(source);
    }
    sources
}

async fn parts(place: &Place, sources: &[Source], (split, header): (Split, bool)) -> Parts {
    let client = client_of(place);
    let module = fs::read(place.path("show.wasm")).expect("read");
    let program = client.call(PUT_BLOB, body(&module)).await.expect("stored");
    let input = json!({ "split": { "sources": sources, "split": split, "header": header } });
    let job = json!({ "name": "show", "program": program.id, "input": input });
    let job: SubmitJob = serde_json::from_value(job).expect("a job");
    let job = client.call(SUBMIT_JOB, &job).await;
    let job = job.map_err(|error| error.to_string())?;
    let id = &*job.id.to_string();
    let updates = client.call(FOLLOW_JOB, id).await.expect("followed");
    updates.count().await;
    let report = client.call(GET_REPORT, (id, ResultScope::Final)).await;
    let mut parts = Vec::new();
    for task in report.expect("a report").results {
        let input = client.call(GET_TASK_STREAM, ((id, task.index), TaskStream::Input));
        let chunks = input.await.expect("an input").try_collect::<Vec<_>>().await;
        parts.push((chunks.expect("read").concat(), task.input));
    }
    assert_eq!(parts.len(), job.tasks as usize);
    Ok((parts, job.notes))
}

#[tokio::test]
async fn files_that_share_blobs_give_the_parts_names_and_refusals_of_separate_ones() {
    let (place, _daemon) = super::splitting::start();
    let client = client_of(&place);
    // Two of them outgrow the buffer of a bundle.
    let long = "id,note\n".to_owned() + &"x,some words\n".repeat(11_000);
    let mixed: [&[u8]; 10] = [
        b"",
        b"h\n1\n\n",
        b"only\n",
        b"\xff\xfeh\0\r\0\n\x002\0",
        b"h\n3",
        b"\xef\xbb\xbfh\r\n4\r\n",
        long.as_bytes(),
        long.as_bytes(),
        b"h\n5\n",
        b"",
    ];
    let clean: [&[u8]; 3] = [b"h\n1\n", b"", b"h\n2\n3\n"];
    let faulty: [&[u8]; 2] = [b"h\n1\n", b"\x1f\x8b\x08abc"];
    let of_mixed = [
        (Split::File, false),
        (Split::Bytes(100_000), false),
        (Split::Lines(7_000), false),
        (Split::RawLines(7_000), false),
        (Split::Records(7_000), true),
        (Split::Files(4), false),
        (Split::Files(3), true),
        (Split::Tar(4), false),
    ];
    let of_short = [(Split::Bytes(3), false), (Split::Lines(1), false)];
    let cases = [
        (&mixed[..], &of_mixed[..]),
        (&clean[..], &of_short[..]),
        (&faulty[..], &of_short[..]),
    ];
    let mut refusals = Vec::new();
    for (files, splits) in cases {
        let apart = upload(&client, files, 1).await;
        let packed = upload(&client, files, 7).await;
        for &how in splits {
            let expected = parts(&place, &apart, how).await;
            assert!(parts(&place, &packed, how).await == expected, "{how:?}");
            refusals.extend(expected.err());
        }
    }
    assert_eq!(refusals.len(), 1, "{refusals:?}");
    assert_contains(&refusals[0], "cannot split f1");
}

#[tokio::test]
async fn the_files_of_a_source_must_fill_it() {
    let (place, _daemon) = super::splitting::start();
    let mut sources = upload(&client_of(&place), &[b"1", b"2"], 2).await;
    for len in [0, 2, u64::MAX] {
        sources[0].files[1].len = len;
        for split in [Split::File, Split::Lines(1), Split::Files(2), Split::Tar(2)] {
            let refusal = parts(&place, &sources, (split, false)).await;
            assert_contains(&refusal.expect_err("refused"), "do not add up");
        }
    }
}

#[tokio::test]
async fn a_batch_comes_back_as_it_was_sent_and_replaces_a_damaged_blob() {
    let (place, _daemon) = super::splitting::start();
    let client = client_of(&place);
    let damaged = client.call(PUT_BLOB, body(&[7])).await.expect("stored");
    let name = damaged.id.to_string();
    let file = place.home().join("blobs").join(&name[..2]).join(&name);
    fs::write(file, "x").expect("written");
    // A few are synced one by one, and many together.
    for count in [3, 50] {
        let contents = Vec::from_iter((0..count).map(|len| vec![7; len]));
        let mut batch = Batch::default();
        for bytes in &contents {
            batch.push(bytes);
        }
        let stored = client.call(PUT_BLOBS, batch.into_chunks()).await;
        let ids = Vec::from_iter(stored.expect("stored").iter().map(|blob| blob.id));
        let chunks = client.call(GET_BLOBS, &ids).await.expect("all are here");
        let back = Batch::receive(chunks).await.expect("read");
        assert_eq!(back.blobs().expect("whole"), contents);
    }
}

#[tokio::test]
async fn a_batch_that_is_cut_short_too_large_or_not_here_is_refused() {
    let (place, _daemon) = super::splitting::start();
    let client = client_of(&place);
    let refusal = |error: Option<ClientError>| error.expect("refused").to_string();
    for (bytes, words) in [
        (vec![1, 0], "ended early"),
        (vec![2, 0, 0, 0, 7], "ended early"),
        (vec![0; 4 * 4097], "divide it"),
        (vec![1; 9 << 20], "divide it"),
    ] {
        let stored = client.call(PUT_BLOBS, body(&bytes)).await;
        assert_contains(&refusal(stored.err()), words);
    }
    let blob = client.call(PUT_BLOB, body(&[1; 4096])).await;
    let id = blob.expect("stored").id;
    for (ids, words) in [
        (vec![id; 2049], "divide it"),
        (vec![id, BlobId::of(b"other")], "no blob"),
    ] {
        assert_contains(&refusal(client.call(GET_BLOBS, &ids).await.err()), words);
    }
}
