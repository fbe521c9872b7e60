//! Blobs cross the socket as streams and as passed files, and a failed upload leaves nothing.

use crate::rig::{QUOTA, Running, chunks, code, read};
use futures::{StreamExt, stream};
use pocketmesh_api::blob::{GET_BLOB, PUT_BLOB};
use pocketmesh_api::{Blob, Chunk, Code};
use pocketmesh_types::BlobId;
use std::fs::{self, File};
use std::os::fd::OwnedFd;

#[tokio::test]
async fn blobs_go_in_and_out_unchanged() {
    let running = Running::start();
    let bytes: Vec<u8> = (0..900_000u32).map(|n| n as u8).collect();
    let blob = running.ask(PUT_BLOB, chunks(&bytes)).await;
    assert_eq!(
        blob,
        Blob {
            id: BlobId::of(&bytes),
            len: 900_000
        }
    );
    let got = running.ask(GET_BLOB, blob.id).await;
    assert_eq!(read(got).await.expect("read"), bytes);
    assert_eq!(
        code(running.client.call(GET_BLOB, BlobId::of(b"no")).await),
        Code::NotFound
    );
}

#[tokio::test]
async fn blobs_go_in_and_out_as_passed_files() {
    let running = Running::start();
    let client = &running.client;
    let bytes: Vec<u8> = (0..200_000u32).flat_map(u32::to_le_bytes).collect();
    let path = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&path, &bytes).expect("written");
    let read_only = File::open(&path).expect("opened");
    let blob = client.put_file(&read_only).await.expect("stored");
    assert_eq!(blob.id, BlobId::of(&bytes));

    let target = File::create(&path).expect("emptied");
    let missing = client.call_into(GET_BLOB, BlobId::of(b"no"), &target).await;
    assert_eq!(code(missing), Code::NotFound);
    assert!(matches!(
        client.call_into(GET_BLOB, blob.id, &target).await,
        Ok(Ok(()))
    ));
    assert_eq!(fs::read(&path).expect("read"), bytes);

    assert!(matches!(
        client.call_into(GET_BLOB, blob.id, &read_only).await,
        Ok(Err(_))
    ));
    assert!(client.put_file(&target).await.is_err());
}

#[tokio::test]
async fn a_passed_pipe_is_refused() {
    let running = Running::start();
    let (silent, _writer) = std::io::pipe().expect("a pipe");
    let silent = File::from(OwnedFd::from(silent));
    assert_eq!(code(running.client.put_file(&silent).await), Code::Invalid);
}

#[tokio::test]
async fn an_upload_over_the_quota_is_refused_with_the_reason() {
    let running = Running::start();
    let upload = running.client.call(PUT_BLOB, chunks(vec![7; QUOTA * 40]));
    assert_eq!(code(upload.await), Code::Quota);
    assert!(!running.daemon.has_blobs());
}

#[tokio::test]
async fn an_interrupted_upload_leaves_nothing() {
    let running = Running::start();
    let broken = stream::iter([
        Ok(Chunk::from_static(b"half")),
        Err(std::io::Error::other("disk on fire")),
    ])
    .boxed();
    assert!(running.client.call(PUT_BLOB, broken).await.is_err());
    assert!(!running.daemon.has_blobs());
}
