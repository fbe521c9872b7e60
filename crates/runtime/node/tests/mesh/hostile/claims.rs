//! A worker that wins a lease, and then claims results of tasks that were never assigned to it.

use super::{cheapest_bid, hash, still_works, stranger, wait_for_cut};
use crate::rig::{self, Mesh, guest};
use pocketmesh_api::job::{DESCRIBE_JOB, STOP_JOB, StopJob};
use pocketmesh_api::submit::SUBMIT_JOB;
use pocketmesh_network::{Event, Events, Handle};
use pocketmesh_types::{Exit, Fuel, JobId, LeaseId, OfferId, Outcome, Output, PeerId, ProfileId};
use pocketmesh_wire::{
    Envelope, Key, Message, Strict, envelope,
    message::{Claim, Claimed, Lease, Offer},
};
use std::path::Path;

const SEED: [u8; 32] = [90; 32];
/// The number of claims in the flood. Each has some 130 KB.
const CLAIMS: u32 = 1_000;
const ROWS: u32 = 900;
/// How much the requester's folder may grow, including the results of its honest workers.
const GROWTH_BYTES_MAX: u64 = 1 << 20;

/// The total size of all files in a folder.
fn bytes_in(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder)
        .into_iter()
        .flatten()
        .filter_map(Result::ok);
    // A file may be removed while this reads the folder.
    let len = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(about) if about.is_dir() => bytes_in(&entry.path()),
        Ok(about) => about.len(),
        Err(_) => 0,
    };
    entries.map(len).sum()
}

/// Bids for the requester's first offer at a price below all others, until it gets a lease.
async fn win(
    handle: &Handle,
    events: &mut Events,
    key: &Key,
    requester: PeerId,
) -> (LeaseId, Lease) {
    let send = |message: Message| {
        handle
            .send(requester, Envelope::seal(&message, vec![], key).encode())
            .expect("sent");
    };
    loop {
        match events.recv().await.expect("the network runs") {
            Event::Gossip { bytes, .. } => {
                let heard = Envelope::decode(&bytes)
                    .expect("an envelope")
                    .open_sealed(&Strict)
                    .expect("a message");
                let Message::Offer(Offer { expires, .. }) = heard.content else {
                    continue;
                };
                send(cheapest_bid(OfferId(heard.id), 1, expires));
            }
            Event::Message { from, bytes } => {
                let heard = Envelope::decode(&bytes)
                    .expect("an envelope")
                    .open_direct(from, &Strict);
                if let Message::Lease(lease) = heard.expect("a message").content {
                    return (LeaseId(envelope::id(&lease.clone().into())), lease);
                }
            }
            _ => {}
        }
    }
}

fn claim(job: JobId, lease: LeaseId, profile: ProfileId, number: u32) -> Message {
    let output = |task: u32| Output {
        id: pocketmesh_types::BlobId(hash(&task.to_string())),
        len: 100,
    };
    let empty = Output::of(b"");
    let row = |task| Claimed {
        task,
        input: None,
        outcome: Outcome {
            exit: Exit::Code(0),
            fuel: Fuel(1),
            stdout: output(task),
            stderr: empty,
            files: empty,
            files_bytes: 0,
        },
        salt: Some(hash("salt")),
    };
    // Tasks at the beginning and the end of the job may have been assigned. These are in the
    // middle.
    let first = 1_000_000 + number * ROWS;
    Claim {
        job,
        lease,
        profile,
        results: (first..first + ROWS).map(row).collect(),
    }
    .into()
}

#[tokio::test(flavor = "multi_thread")]
async fn claims_for_tasks_that_were_not_assigned_leave_nothing_on_the_disk() {
    let mesh = Mesh::start(3).await;
    let requester = mesh.peer(0);
    let (handle, mut events) = stranger(&mesh, SEED).await;
    let primes = mesh.upload(0, &guest("primes")).await;
    let job = rig::range_job(primes, 0..5_000_000, &["{index}", "20000000", "400000"]);
    let id = mesh.ask(0, SUBMIT_JOB, &job).await.id;
    let key = Key::from_seed(&SEED);
    let won = win(&handle, &mut events, &key, requester);
    let (lease, granted) = rig::within("a lease", won).await;
    let folder = mesh.daemons[0].folder.path();
    let before = bytes_in(folder);
    let mut sent = 0;
    for number in 0..CLAIMS {
        let bytes =
            Envelope::seal(&claim(id, lease, granted.job.profile, number), vec![], &key).encode();
        // The first claim costs the connection.
        sent += if handle.send(requester, bytes.clone()).is_ok() {
            bytes.len() as u64
        } else {
            0
        };
    }
    wait_for_cut(&mut events, requester).await;
    let after = bytes_in(folder);
    println!(
        "{sent} bytes of claims were sent, and the folder went from {before} to {after} bytes"
    );
    assert!(sent > 100 << 10, "the flood has begun");
    assert!(
        after < before + GROWTH_BYTES_MAX,
        "the folder went from {before} to {after} bytes"
    );
    mesh.ask(0, STOP_JOB, (&id.to_string(), StopJob { now: true }))
        .await;
    let detail = mesh.ask(0, DESCRIBE_JOB, &id.to_string()).await;
    let liar = detail
        .workers
        .iter()
        .find(|worker| worker.peer == handle.peer_id())
        .expect("it had a lease");
    assert_eq!((liar.done, liar.accepted), (0, 0));
    still_works(&mesh).await;
}
