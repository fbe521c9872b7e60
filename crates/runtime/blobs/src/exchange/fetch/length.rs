//! Finds the length of a blob of which we know only the hash.
//!
//! A length that a provider merely claims is worthless: a wrong one would show only at the end of
//! the fetch, and other providers would be blamed for it. The last part, with its hashes, proves
//! the length.

use super::{
    Connect, Fault, FetchError, Options, Providers, Wanted,
    client::{Client, Reply, Subject},
    target::Target,
};
use crate::{
    buffers::{Buffer, Buffers},
    exchange::frames::Mode,
    offload::blocking,
    store::partial::AcceptError,
    store::response::Selection,
    tree,
};
use pocketmesh_io::Activity;
use pocketmesh_types::PeerId;
use std::{
    collections::{BTreeMap, VecDeque},
    io,
    sync::Mutex,
    time::Duration,
};
use tokio::time::{Instant, sleep};

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The verified last part of a blob.
pub struct Proof {
    pub len: u64,
    pub from: PeerId,
    pub encoded: Buffer,
}

/// Asks one provider after another until one proves the length, and waits for those that were lost.
/// Records those that failed in `faults`.
pub async fn prove<C: Connect>(
    connect: &C,
    wanted: &Wanted,
    providers: &mut Providers,
    options: &Options,
    faults: &mut BTreeMap<PeerId, Fault>,
) -> Result<Proof, FetchError> {
    let subject = Subject {
        id: wanted.id,
        len: None,
        max_bytes: wanted.max_bytes,
        activity: Activity::default(),
    };
    let began = Instant::now();
    let mut waiting = VecDeque::from(providers.known.clone());
    loop {
        if waiting.is_empty()
            && let Some(peer) = next(providers, options.patience).await
        {
            providers.known.push(peer);
            waiting.push_back(peer);
        }
        let Some(peer) = waiting.pop_front() else {
            let lost = faults.iter().filter(|(_, fault)| {
                fault.is_transient() && matches!(fault, Fault::Unreachable(_) | Fault::Stream(_))
            });
            waiting.extend(lost.map(|(&peer, _)| peer));
            let wait = if subject.activity.bytes() > 0 {
                options.absence
            } else {
                options.reach
            };
            if waiting.is_empty() || began.elapsed() >= wait {
                let faults = std::mem::take(faults);
                return Err(FetchError::NotHere {
                    id: wanted.id,
                    faults,
                });
            }
            sleep(RETRY_AFTER).await;
            continue;
        };
        match ask(connect, &subject, peer, options).await {
            Ok(proof) => return Ok(proof),
            Err(Fault::TooLong { len, max_bytes })
                if providers.known.len() == 1 && providers.more.is_none() =>
            {
                return Err(FetchError::TooLong { len, max_bytes });
            }
            Err(fault) => {
                tracing::debug!(peer = %peer.short(), "a provider {fault}");
                faults.insert(peer, fault);
            }
        }
    }
}

async fn next(providers: &mut Providers, patience: Duration) -> Option<PeerId> {
    let more = providers.more.as_mut()?;
    tokio::time::timeout(patience, more.recv())
        .await
        .ok()
        .flatten()
}

async fn ask<C: Connect>(
    connect: &C,
    subject: &Subject,
    peer: PeerId,
    options: &Options,
) -> Result<Proof, Fault> {
    let stream = connect.open(peer, true).await.map_err(Fault::Unreachable)?;
    let mut client = Client::new(
        stream,
        subject.clone(),
        *options,
        connect.line(peer),
        Buffers::default(),
    );
    client.request(Selection::Last, Mode::Plain).await?;
    let Reply::Given { len, encoded } = client.answer(Selection::Last).await? else {
        // It has some parts of the blob, but not the last one.
        return Err(Fault::NotHere);
    };
    let id = subject.id;
    let checked = blocking(move || {
        let groups = Selection::Last
            .groups(len)
            .unwrap_or(0..tree::groups_of(len));
        Target::Small {
            id,
            len,
            bytes: Mutex::default(),
        }
        .accept(&groups, &encoded)
        .map(|()| encoded)
    });
    match checked.await.map_err(Fault::Stream)? {
        Ok(encoded) => {
            connect.keep(peer, client.into_stream());
            Ok(Proof {
                len,
                from: peer,
                encoded,
            })
        }
        Err(AcceptError::Mismatch(mismatch)) => Err(Fault::WrongBytes {
            group: mismatch.group,
        }),
        Err(AcceptError::Put(error)) => Err(Fault::Stream(io::Error::other(error))),
    }
}
