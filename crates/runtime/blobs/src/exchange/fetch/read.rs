//! Reads a few groups from one peer, and stores nothing.

use super::{
    Connect, Fault, Options,
    client::{Client, Reply, Subject},
};
use crate::{Store, exchange::frames::Mode, store::response::Selection, tree};
use pocketmesh_io::Activity;
use pocketmesh_types::{Output, PeerId};
use std::ops::Range;

/// The verified bytes of those of these groups that the blob has: at most a part. The store only
/// lends a buffer.
pub async fn read(
    store: &Store,
    connect: &impl Connect,
    peer: PeerId,
    blob: Output,
    groups: Range<u32>,
) -> Result<Vec<u8>, Fault> {
    let Output { id, len } = blob;
    let selection = Selection::Groups {
        first: groups.start,
        count: groups.len() as u32,
    };
    let groups = selection.groups(len).ok_or(Fault::NotHere)?;
    let attempt = async |is_fresh| {
        let stream = connect
            .open(peer, is_fresh)
            .await
            .map_err(Fault::Unreachable)?;
        let subject = Subject {
            id,
            len: Some(len),
            max_bytes: len,
            activity: Activity::default(),
        };
        let mut client = Client::new(
            stream,
            subject,
            Options::default(),
            connect.line(peer),
            store.buffers().clone(),
        );
        client.request(selection, Mode::Plain).await?;
        let Reply::Given { encoded, .. } = client.answer(selection).await? else {
            return Err(Fault::NotHere);
        };
        tree::check(id, len, &groups, &encoded, &mut ())
            .map_err(|wrong| Fault::WrongBytes { group: wrong.group })?;
        connect.keep(peer, client.into_stream());
        Ok(tree::data_of(len, &groups, &encoded))
    };
    match attempt(false).await {
        // The peer may have closed the stream while it was idle.
        Err(Fault::CutShort | Fault::Stream(_)) => attempt(true).await,
        read => read,
    }
}
