//! All that a running task gets from its owner: entries, bytes, and the verdict on its misses.
//! specs/protocol/sent.md §3.

use super::{
    Folders,
    cache::Cache,
    exchange::{
        self, ANSWER_BYTES_MAX, Answer, Found, Hello, Question, READ_BYTES_MAX, Sought, Version,
    },
    grant::Grant,
    transfer::{ABSENCE_MAX, RETRY_AFTER, unreachable_owner},
};
use crate::task::{FAILED, Fault, Flags};
use futures::AsyncReadExt;
use pocketmesh_io::{Activity, STALL_TIMEOUT, spawn_blocking};
use pocketmesh_types::{Hash, PeerId};
use std::{
    collections::{BTreeMap, VecDeque},
    hash::{BuildHasher, RandomState},
    io,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// The unit in which files are fetched and cached.
const PIECE_BYTES: usize = 1 << 20;
/// The answers that stay in memory, so that a task can read on although the cache is full.
const WINDOWS_MAX: usize = 4;

/// The way of one task to its owner's files.
pub struct Source {
    folders: Arc<Folders>,
    owner: PeerId,
    grant: Grant,
    /// With the bytes that its pieces may take. `None` on the owner's own device.
    cache: Option<(Arc<Cache>, u64)>,
    /// Keeps the pieces of files that may still change from other tasks.
    salt: u64,
    windows: VecDeque<Window>,
}

/// Consecutive pieces of a file.
struct Window {
    version: Hash,
    offset: u64,
    bytes: Vec<u8>,
}

/// A file, as its folder has listed it.
#[derive(Clone, Copy)]
pub struct Listed<'a> {
    pub place: &'a str,
    pub version: Version,
    pub len: u64,
}

impl Source {
    pub(super) fn new(
        folders: &Arc<Folders>,
        owner: PeerId,
        grant: Grant,
        cache: Option<(Arc<Cache>, u64)>,
    ) -> Self {
        Self {
            folders: Arc::clone(folders),
            owner,
            grant,
            cache,
            salt: RandomState::new().hash_one(0),
            windows: VecDeque::new(),
        }
    }

    /// The entries of a folder. `None` if they are withheld.
    pub fn list(
        &self,
        place: &str,
        flags: &Flags,
    ) -> Result<Option<BTreeMap<String, Found>>, Fault> {
        match self.ask(Question::List(place.into()), ABSENCE_MAX, flags)? {
            Answer::Entries(entries) => Ok(Some(entries)),
            Answer::Refused => Ok(None),
            _ => Err(changed(place)),
        }
    }

    /// So many bytes of a file, or all that it has from `offset` on.
    pub fn read(
        &mut self,
        file: Listed<'_>,
        offset: u64,
        len: usize,
        flags: &Flags,
    ) -> Result<Vec<u8>, Fault> {
        let end = file.len.min(offset.saturating_add(len as u64));
        let mut bytes = Vec::new();
        let mut position = offset;
        let key = self.key_of(file);
        while position < end {
            let skipped = position % PIECE_BYTES as u64;
            let len = (end - position).min(PIECE_BYTES as u64 - skipped) as usize;
            let cache = self.cache.as_ref();
            match cache
                .and_then(|(cache, _)| cache.pieces.read(key, position - skipped, skipped, len))
            {
                Some(cached) => bytes.extend_from_slice(&cached),
                None => {
                    let window = self.window_at(file, position - skipped, flags)?;
                    let start = (position - window.offset) as usize;
                    bytes.extend_from_slice(&window.bytes[start..start + len]);
                }
            }
            position += len as u64;
        }
        Ok(bytes)
    }

    /// The first of these that the owner has. This waits for the owner however long it is away,
    /// because it could not take a result meanwhile either.
    pub fn first_miss(&self, sought: Vec<Sought>, flags: &Flags) -> Result<Option<Sought>, Fault> {
        match self.ask(Question::Misses(sought.clone()), Duration::MAX, flags)? {
            Answer::Miss(None) => Ok(None),
            Answer::Miss(Some(position)) if position < sought.len() => {
                Ok(sought.into_iter().nth(position))
            }
            Answer::PrivateMiss(position) if position < sought.len() => {
                Err(Fault::private(&sought[position].place))
            }
            _ => Err(Fault::Task(
                FAILED,
                "the task looked for files that were not sent, as too many before it: add the \
                 `--send` that those name"
                    .into(),
            )),
        }
    }

    fn key_of(&self, file: Listed<'_>) -> Hash {
        let Version { id, is_settled } = file.version;
        let salt = if is_settled { 0 } else { self.salt };
        Hash::of(format!("{id} {} {salt}", file.len).as_bytes())
    }

    /// A window with the piece that begins at `offset`.
    fn window_at(
        &mut self,
        file: Listed<'_>,
        offset: u64,
        flags: &Flags,
    ) -> Result<&Window, Fault> {
        let version = file.version.id;
        let end_of = |window: &Window| window.offset + window.bytes.len() as u64;
        let has_piece = |window: &Window| {
            let needed = file.len.min(offset.saturating_add(PIECE_BYTES as u64));
            window.version == version && window.offset <= offset && needed <= end_of(window)
        };
        if let Some(position) = self.windows.iter().position(has_piece) {
            return Ok(&self.windows[position]);
        }
        // A task that reads on gets more each time, because each question takes a round trip.
        let mut windows = self.windows.iter();
        let before = windows.find(|window| window.version == version && end_of(window) == offset);
        let len = before.map_or(0, |window| 2 * window.bytes.len());
        let len = len.clamp(PIECE_BYTES, READ_BYTES_MAX) / PIECE_BYTES * PIECE_BYTES;
        let question = Question::Read {
            place: file.place.into(),
            version,
            offset,
            len: (file.len - offset).min(len as u64) as usize,
        };
        let bytes = match self.ask(question, ABSENCE_MAX, flags)? {
            Answer::Bytes(bytes) => bytes,
            Answer::Refused => return Err(Fault::withheld(file.place)),
            _ => return Err(changed(file.place)),
        };
        if let Some((cache, limit)) = &self.cache
            && self.folders.room_on_disk()? > bytes.len() as u64
        {
            for (number, piece) in bytes.chunks(PIECE_BYTES).enumerate() {
                let offset = offset + (number * PIECE_BYTES) as u64;
                cache
                    .pieces
                    .add(self.key_of(file), file, offset, piece, *limit);
            }
        }
        self.windows.truncate(WINDOWS_MAX - 1);
        self.windows.push_front(Window {
            version,
            offset,
            bytes,
        });
        Ok(&self.windows[0])
    }

    /// Asks until the owner answers, however often its line breaks.
    fn ask(&self, question: Question, patience: Duration, flags: &Flags) -> Result<Answer, Fault> {
        let folders = Arc::clone(&self.folders);
        let grant = self.grant.clone();
        let owner = self.owner;
        let asking = async move {
            let began = Instant::now();
            loop {
                match put(&folders, owner, grant.clone(), question.clone()).await {
                    Ok(answer) => return Ok(answer),
                    Err(error) if began.elapsed() > patience => {
                        return Err(unreachable_owner(&error));
                    }
                    Err(_) => sleep(RETRY_AFTER).await,
                }
            }
        };
        Ok(self.folders.wait(flags, asking)??)
    }
}

/// Puts a question to the owner, which may be this device.
async fn put(
    folders: &Arc<Folders>,
    owner: PeerId,
    grant: Grant,
    question: Question,
) -> io::Result<Answer> {
    if owner == folders.me {
        let folders = Arc::clone(folders);
        return spawn_blocking(move || folders.answer(&grant, &question)).await?;
    }
    let activity = Activity::default();
    let asking = async {
        let mut stream = activity.watch(folders.peers.connect(owner).await?);
        let hello = Hello {
            owner,
            list: grant.id(),
            has_question: true,
        };
        exchange::send(&mut stream, &hello).await?;
        exchange::send(&mut stream, &question).await?;
        let mut answer = exchange::receive(&mut stream, ANSWER_BYTES_MAX).await?;
        if let (Answer::Bytes(bytes), Question::Read { len, .. }) = (&mut answer, &question) {
            bytes.resize(*len, 0);
            stream.read_exact(bytes).await?;
        }
        Ok(answer)
    };
    activity.unless_stalled(STALL_TIMEOUT, asking).await?
}

/// The run is void, and the next one sees the file as it is then.
fn changed(place: &str) -> Fault {
    let why = format!(
        "{:?} has changed or gone while the job ran",
        format!("/{place}")
    );
    io::Error::other(why).into()
}
