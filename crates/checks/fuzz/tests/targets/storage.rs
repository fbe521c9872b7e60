//! `storage`: requests to a keeper with an empty disk, and answers to a client.

use crate::targets::{streams, vectors};
use pocketmesh_io::{BoxStream, Framed};
use pocketmesh_storage::{
    Event, Host, Offer, Storage,
    request::{Answer, FRAMING, Request},
};
use pocketmesh_types::{
    LockerId, PeerId,
    rental::{Quote, Refusal},
};
use pocketmesh_wire::{Key, Signer};
use std::{
    io::{self, Cursor},
    sync::Arc,
};

/// The papers in the vectors name the peers with these seeds.
const WRITER_SEED: [u8; 32] = [1; 32];
const KEEPER_SEED: [u8; 32] = [2; 32];
const STRANGER: PeerId = PeerId([7; 32]);

/// A daemon that admits everybody, and reaches nobody.
struct Keeper(Key);

#[async_trait::async_trait]
impl Host for Keeper {
    fn key(&self) -> &Key {
        &self.0
    }

    fn is_connected(&self, _: PeerId) -> bool {
        false
    }

    async fn open(&self, _: PeerId) -> io::Result<BoxStream> {
        Err(io::ErrorKind::NotConnected.into())
    }

    async fn search(&self, _: LockerId) -> Vec<PeerId> {
        Vec::new()
    }

    async fn quote(&self, _: LockerId, _: PeerId) -> Result<Offer, Refusal> {
        let quote = Quote {
            room: 1 << 30,
            ..Quote::default()
        };
        Ok(Offer {
            quote,
            is_welcome: false,
        })
    }

    async fn is_member(&self, _: PeerId) -> bool {
        true
    }

    fn is_disk_full(&self) -> bool {
        false
    }

    async fn notify(&self, _: Event) {}
}

/// The input is one direction of a stream.
pub fn run(bytes: &[u8]) {
    streams::block_on(async {
        streams::receive::<Answer>(bytes, FRAMING).await;
        if streams::receive::<Request>(bytes, FRAMING).await.is_some() {
            serve(bytes).await;
        }
    });
}

/// A stranger sends the requests, and then the locker's writer does.
async fn serve(requests: &[u8]) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = folder.path().join("storage");
    let host = Arc::new(Keeper(Key::from_seed(&KEEPER_SEED)));
    let storage = Storage::open(host, path.clone()).await.expect("opened");
    for from in [STRANGER, Key::from_seed(&WRITER_SEED).peer()] {
        let answers = streams::answers(requests, |stream| storage.serve(from, stream)).await;
        read_answers(answers)
            .await
            .expect("a client can read every answer");
        assert!(
            from != STRANGER || !path.exists(),
            "a stranger stores nothing"
        );
    }
}

/// Fails unless the bytes are one or more whole answers.
async fn read_answers(answers: Vec<u8>) -> io::Result<()> {
    let len = answers.len();
    let mut stream = Framed::new(Cursor::new(answers), FRAMING);
    loop {
        if let Answer::Standing { bulk, .. } | Answer::Groups { bulk, .. } =
            stream.receive().await?
        {
            stream.read(bulk, len).await?;
        }
        if stream.get_mut().position() == len as u64 {
            return Ok(());
        }
    }
}

/// Each vector alone, and between the first, which creates the locker, and the bytes of a block.
pub fn seeds() -> Vec<Vec<u8>> {
    let frames = vectors::frames_of("storage");
    let sequences = frames
        .iter()
        .map(|frame| [&frames[0][..], frame, &[0; 300]].concat());
    sequences.chain(frames.iter().cloned()).collect()
}
