//! `storage put`: sends those files of a tree that the storage does not have as they are.

use super::{FILES_AT_ONCE, Tally, Trouble, paths};
use crate::{
    activity::Activity,
    cli::storage::Put,
    context::Context,
    exit::{Error, Outcome},
    transfer,
};
use futures::{StreamExt, TryStreamExt, stream};
use indicatif::ProgressBar;
use pocketmesh_api::{
    Chunk, Chunks, Client,
    storage::{GET_STORED_OFFSET, PUT_STORED, PutStored, RESUMABLE_BYTES, StoredFile},
};
use pocketmesh_node::Home;
use pocketmesh_types::limits;
use std::{
    collections::BTreeMap,
    fs::{self, File, Metadata},
    io,
    os::unix::{
        ffi::OsStringExt,
        fs::{FileExt, MetadataExt},
    },
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};
use tokio::task::spawn_blocking;
use walkdir::WalkDir;

const CHUNK_BYTES: u64 = 1 << 20;

/// A file, link or folder of this machine.
struct Source {
    place: PathBuf,
    about: Metadata,
}

/// What a tree has, by stored path, and what could not be read of it.
#[derive(Default)]
struct Tree {
    sources: BTreeMap<String, Source>,
    problems: Vec<String>,
    /// What is left out by design.
    notes: Vec<String>,
}

fn len(about: &Metadata) -> u64 {
    if about.is_dir() { 0 } else { about.len() }
}

pub fn modified(about: &Metadata) -> (i64, u32) {
    (about.mtime(), about.mtime_nsec() as u32)
}

pub async fn run(context: &Context, args: &Put) -> Outcome {
    let client = &context.client();
    let root = args
        .source
        .canonicalize()
        .map_err(|error| Error::unreadable("the source", &args.source, &error))?;
    let activity = Activity::new(context, &[]);
    activity.show("comparing the files with the storage");
    let (top, stored) = destination(client, args, &root).await?;
    let shown = if top.is_empty() {
        "/".into()
    } else {
        top.clone()
    };
    let walking = spawn_blocking(move || walk(&root, &top));
    let mut tree = activity.wait_for(walking).await.map_err(Error::failed)?;
    let gone = gone(&mut tree, &stored, args.delete)?;
    let Tree {
        mut sources,
        problems,
        notes,
    } = tree;
    let mut tally = Tally {
        problems,
        ..Tally::default()
    };
    for file in &stored {
        if sources
            .get(&file.path)
            .is_some_and(|source| is_same(file, &source.about))
        {
            sources.remove(&file.path);
            tally.unchanged += u64::from(!file.path.ends_with('/'));
        }
    }
    activity.show_transfer(
        "storing",
        sources.values().map(|source| len(&source.about)).sum(),
    );
    let bar = activity.bytes();
    let sending = stream::iter(&sources)
        .map(|(path, source)| async move { (source, send(client, bar, path, source).await) });
    let mut sending = sending.buffer_unordered(FILES_AT_ONCE);
    let send_all = async {
        while let Some((source, sent)) = sending.next().await {
            match sent {
                Ok(bytes) => {
                    tally.files += u64::from(!source.about.is_dir());
                    tally.bytes += bytes;
                }
                Err(Trouble::File(why)) => tally
                    .problems
                    .push(format!("{}: {why}", source.place.display())),
                Err(Trouble::All(error)) => {
                    return Err(error.advise("the same command then continues"));
                }
            }
        }
        super::remove(context, &gone).await
    };
    activity.wait_for(send_all).await?;
    drop(sending);
    drop(activity);
    notes.iter().for_each(|note| context.note(note));
    super::sync(context, args.patience).await?;
    let removed = if gone.is_empty() {
        String::new()
    } else {
        format!("; {} removed, see `storage ls --versions`", gone.len())
    };
    tally.report(
        context,
        &format!("safe at the keepers, as {shown}{removed}"),
    )
}

/// The stored paths to remove.
fn gone(tree: &mut Tree, stored: &[StoredFile], delete: bool) -> Result<Vec<String>, Error> {
    // What could not be read may still be there.
    let deletes = delete && tree.problems.is_empty();
    if delete && !deletes {
        tree.notes
            .push("--delete is skipped, because some files are left out".into());
    }
    let sources = &tree.sources;
    let is_gone =
        |path: &String| !sources.contains_key(path) && (deletes || is_in_the_way(path, sources));
    let gone = Vec::from_iter(stored.iter().map(|file| file.path.clone()).filter(is_gone));
    if deletes
        && !gone.is_empty()
        && sources.len() <= 1
        && sources.values().all(|it| it.about.is_dir())
    {
        return Err(Error::usage(
            "the folder is empty: mount its disk, or use `storage rm -r`",
        ));
    }
    Ok(gone)
}

/// The stored path of the source, and what is stored there.
async fn destination(
    client: &Client,
    args: &Put,
    root: &Path,
) -> Result<(String, Vec<StoredFile>), Error> {
    let name = paths::stored(
        args.source
            .file_name()
            .or(root.file_name())
            .unwrap_or_default(),
    );
    let path = args.path.as_deref().map_or(&*name, paths::typed);
    if paths::local(path).is_none() {
        return Err(Error::usage(format!(
            "{path} is no plain path: leave out `.`, `..` and doubled slashes"
        )));
    }
    if root.ancestors().any(Home::is_data_folder) || !(root.is_dir() || root.is_file()) {
        let source = args.source.display();
        return Err(Error::usage(format!(
            "{source} is a peer's data, or neither a file nor a folder: name another"
        )));
    }
    // A pattern such as `*.txt` may have become two names.
    let second = args
        .path
        .as_ref()
        .and_then(|it| Path::new(it).canonicalize().ok());
    if second.is_some_and(|it| it.is_file() && it != root) {
        return Err(Error::usage(format!(
            "{path} is another file here: put each by itself, or write storage:{path}"
        )));
    }
    let folder = paths::folder(path);
    let inside = paths::list(client, &folder, root.is_dir(), None).await?;
    let top = match root.is_dir() {
        true => folder,
        false if path == folder || !inside.is_empty() => folder + &name,
        false => path.into(),
    };
    for (end, _) in top.match_indices('/') {
        if let Some(file) = paths::file(client, &top[..end], None).await? {
            return Err(Error::usage(format!(
                "{} is a stored file: remove it, or name another path",
                file.path
            )));
        }
    }
    let stored = if root.is_dir() {
        inside
    } else {
        Vec::from_iter(paths::file(client, &top, None).await?)
    };
    Ok((top, stored))
}

fn walk(root: &Path, top: &str) -> Tree {
    let mut tree = Tree::default();
    let mut entries = WalkDir::new(root).into_iter();
    while let Some(entry) = entries.next() {
        let (about, place) =
            match entry.and_then(|entry| Ok((entry.metadata()?, entry.into_path()))) {
                Ok(found) => found,
                Err(error) => {
                    tree.problems.push(error.to_string());
                    continue;
                }
            };
        let path =
            top.to_owned() + &paths::stored(place.strip_prefix(root).unwrap_or(&place).as_os_str());
        let path = if about.is_dir() {
            paths::folder(&path)
        } else {
            path
        };
        let shown = crate::terminal::one_line(&place.to_string_lossy());
        if about.is_dir() && Home::is_data_folder(&place) {
            // It grows with all that is stored.
            entries.skip_current_dir();
            tree.notes
                .push(format!("skipped {shown}: it is a peer's data folder"));
        } else if !(about.is_dir() || about.is_file() || about.is_symlink()) {
            tree.notes.push(format!(
                "skipped {shown}: it is a socket, a pipe or a device"
            ));
        } else if path.len() > limits::STORED_PATH_BYTES_MAX
            || about.len() > limits::STORED_FILE_BYTES_MAX
        {
            tree.problems.push(format!(
                "{shown}: a path has at most 4,096 bytes, and a file 1 TiB"
            ));
        } else if !path.is_empty() {
            tree.sources.insert(path, Source { place, about });
        }
    }
    tree
}

/// Whether a file has become a folder, or a folder above a path has become a file.
fn is_in_the_way(path: &str, sources: &BTreeMap<String, Source>) -> bool {
    sources.contains_key(&format!("{path}/"))
        || path
            .match_indices('/')
            .any(|(end, _)| sources.contains_key(&path[..end]))
}

fn is_same(file: &StoredFile, about: &Metadata) -> bool {
    file.len == len(about)
        && file.mode == Some(about.mode())
        && file.modified == Some(modified(about))
}

/// Returns the number of bytes that were sent.
async fn send(
    client: &Client,
    bar: &ProgressBar,
    path: &str,
    source: &Source,
) -> Result<u64, Trouble> {
    let file = source
        .about
        .is_file()
        .then(|| File::open(&source.place))
        .transpose()?;
    let about = file
        .as_ref()
        .map_or(Ok(source.about.clone()), File::metadata)?;
    let (seconds, nanos) = modified(&about);
    let mut request = PutStored {
        path: format!("/{path}"),
        len: len(&about),
        offset: 0,
        mode: Some(about.mode()),
        modified: Some(format!("{seconds}:{nanos}")),
    };
    if request.len > RESUMABLE_BYTES {
        request.offset = client.call(GET_STORED_OFFSET, request.clone()).await?;
        bar.inc(request.offset);
    }
    let body = match file {
        Some(file) => read(file, about, request.offset),
        None if about.is_dir() => stream::empty().boxed(),
        None => {
            let target = fs::read_link(&source.place)?.into_os_string().into_vec();
            request.len = target.len() as u64;
            stream::iter([Ok(target.into())]).boxed()
        }
    };
    // To the daemon, a file that fails is only a request that breaks off.
    let problem = Arc::new(OnceLock::new());
    let noted = Arc::clone(&problem);
    let body = body
        .inspect_err(move |error| drop(noted.set(error.to_string())))
        .boxed();
    let bytes = request.len - request.offset;
    let sent = client
        .call(PUT_STORED, (request, transfer::watch(bar, body)))
        .await;
    match problem.get() {
        Some(why) => Err(Trouble::File(why.clone())),
        None => Ok(sent.map(|()| bytes)?),
    }
}

/// Fails as soon as the file has changed, so that no mixture of two versions is stored.
fn read(file: File, about: Metadata, offset: u64) -> Chunks {
    let file = Arc::new(file);
    let len = about.len();
    let time = modified(&about);
    let piece = move |at| {
        let file = Arc::clone(&file);
        let reading = spawn_blocking(move || {
            let mut bytes = vec![0; CHUNK_BYTES.min(len - at) as usize];
            let read = file.read_exact_at(&mut bytes, at);
            let now = file.metadata()?;
            if now.len() != len || modified(&now) != time {
                return Err(io::Error::other(
                    "it changed while it was read; run the command again",
                ));
            }
            read.map(|()| Chunk::from(bytes))
        });
        async { reading.await? }
    };
    stream::iter((offset..len).step_by(CHUNK_BYTES as usize))
        .then(piece)
        .boxed()
}
