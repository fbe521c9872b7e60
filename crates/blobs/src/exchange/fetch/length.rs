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
    buffers::Buffers, exchange::frames::Mode, offload::blocking, store::partial::AcceptError,
    store::response::Selection, tree,
};
use pocketmesh_io::Activity;
use pocketmesh_types::PeerId;
use std::{collections::BTreeMap, io, sync::Mutex, time::Duration};

/// Asks one provider after another until one proves the length. Records those that failed in
/// `faults`.
pub async fn prove<C: Connect>(
    connect: &C,
    wanted: &Wanted,
    providers: &mut Providers,
    options: &Options,
    faults: &mut BTreeMap<PeerId, Fault>,
) -> Result<u64, FetchError> {
    let mut asked = 0;
    loop {
        let peer = match providers.known.get(asked) {
            Some(peer) => *peer,
            None => match next(providers, options.patience).await {
                Some(peer) => {
                    providers.known.push(peer);
                    peer
                }
                None => {
                    return Err(FetchError::NotHere {
                        id: wanted.id,
                        faults: std::mem::take(faults),
                    });
                }
            },
        };
        asked += 1;
        match ask(connect, wanted, peer, options).await {
            Ok(len) => return Ok(len),
            Err(Fault::TooLong { len, max_bytes })
                if providers.known.len() == 1 && providers.more.is_none() =>
            {
                return Err(FetchError::TooLong { len, max_bytes });
            }
            Err(fault) => drop(faults.insert(peer, fault)),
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
    wanted: &Wanted,
    peer: PeerId,
    options: &Options,
) -> Result<u64, Fault> {
    let subject = Subject {
        id: wanted.id,
        len: None,
        max_bytes: wanted.max_bytes,
        activity: Activity::default(),
    };
    let stream = connect.open(peer, true).await.map_err(Fault::Unreachable)?;
    let mut client = Client::new(
        stream,
        subject,
        *options,
        connect.line(peer),
        Buffers::default(),
    );
    client.request(Selection::Last, Mode::Plain).await?;
    let Reply::Given { len, encoded } = client.answer(Selection::Last).await? else {
        // It has some parts of the blob, but not the last one.
        return Err(Fault::NotHere);
    };
    let id = wanted.id;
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
    });
    match checked.await.map_err(Fault::Stream)? {
        Ok(()) => {
            connect.keep(peer, client.into_stream());
            Ok(len)
        }
        Err(AcceptError::Mismatch(mismatch)) => Err(Fault::WrongBytes {
            group: mismatch.group,
        }),
        Err(AcceptError::Put(error)) => Err(Fault::Stream(io::Error::other(error))),
    }
}
