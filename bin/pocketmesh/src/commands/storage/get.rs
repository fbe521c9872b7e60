//! `storage get`: writes stored files. Each appears whole under its name, or not at all.

mod names;

use super::{
    FILES_AT_ONCE, Tally, Trouble, contents,
    download::Downloads,
    on_disk,
    paths::{self, Found, Kind},
    sync,
};
use crate::{
    activity::Activity,
    cli::storage::{Get, Retrieval},
    context::Context,
    exit::{Error, Exit, Outcome},
    output, progress,
};
use futures::{StreamExt, stream};
use names::{Names, clash, in_the_way};
use pocketmesh_api::{
    storage::{StorageTransfers, StoredFile},
    transfer::Wait,
};
use pocketmesh_types::Hash;
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};
use std::{
    cell::{Cell, RefCell},
    ffi::OsString,
    fs::{self, Metadata, Permissions},
    io,
    os::unix::{
        ffi::OsStringExt,
        fs::{PermissionsExt, symlink},
    },
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use tokio::io::AsyncWriteExt;

/// Until then, a keeper that has sent nothing may only be hard to dial over a slow line.
const DIALLING: Duration = Duration::from_secs(15);

pub async fn run(context: &Context, args: &Get) -> Outcome {
    let client = context.client();
    let found = paths::find(&client, &args.path, true, args.when.at).await?;
    let name = args
        .path
        .rsplit('/')
        .find(|name| !name.is_empty())
        .map(paths::typed);
    let name = name.and_then(paths::local).filter(|name| *name != *"");
    let target = match (args.target.clone(), name, &found.folder) {
        (Some(target), _, None) if target == *"-" => {
            let downloads = Downloads::new(client, args.how.timeout).await?;
            return print(downloads, &found.files[0]).await;
        }
        (Some(target), Some(name), None)
            if target.is_dir() || target.to_string_lossy().ends_with('/') =>
        {
            target.join(name)
        }
        (Some(target), ..) if target != *"-" => target,
        (None, Some(name), _) => name,
        _ => return Err(Error::usage("name the folder or the file to write to")),
    };
    fetch(context, &found, &target, args.how)
        .await?
        .report(context, &format!("fetched to {}", target.display()))
}

async fn print(downloads: Downloads, file: &StoredFile) -> Outcome {
    let mut download = downloads.start(file, 0);
    let mut sink = output::Sink::stdout();
    while let Some(chunk) = download.chunk().await? {
        sink.write(&chunk)?;
    }
    sink.finish().map(|()| Exit::Complete)
}

pub(super) async fn fetch(
    context: &Context,
    found: &Found,
    target: &Path,
    how: Retrieval,
) -> Result<Tally, Error> {
    let activity = Activity::new(context, &[]);
    activity.show("fetching");
    let fetcher = &Fetcher {
        downloads: Downloads::new(context.client(), how.timeout).await?,
        names: RefCell::default(),
        done: Cell::new(0),
        found,
        target,
        force: how.force,
    };
    let mut tally = Tally::default();
    let fetch_all = async {
        // Nothing is written through a stored link. Folders get their times and modes last.
        for (kind, at_once) in [
            (Kind::File, FILES_AT_ONCE),
            (Kind::Link, 1),
            (Kind::Folder, 1),
        ] {
            let files = found
                .files
                .iter()
                .rev()
                .filter(|file| Kind::of(file) == kind);
            let fetching =
                stream::iter(files).map(|file| async move { (file, fetcher.fetch(file).await) });
            let mut fetching = fetching.buffer_unordered(at_once);
            while let Some((file, fetched)) = fetching.next().await {
                match fetched {
                    Ok(None) => tally.unchanged += u64::from(kind != Kind::Folder),
                    Ok(Some(bytes)) => {
                        tally.files += 1;
                        tally.bytes += bytes;
                    }
                    Err(Trouble::File(why)) if found.folder.is_none() => {
                        return Err(Error::failed(format!("{}: {why}", file.path)));
                    }
                    Err(Trouble::File(why)) => tally.problems.push(format!("{}: {why}", file.path)),
                    Err(Trouble::All(error)) => {
                        return Err(error.advise("the same command then continues"));
                    }
                }
            }
        }
        Ok(())
    };
    let total = found.files.iter().map(|file| file.len).sum();
    let began = Instant::now();
    let describe = |now: StorageTransfers| {
        let done = fetcher.done.get().max(fetcher.downloads.received(&now));
        let mut transfer = sync::rescaled(now.download, done, total);
        let silent = Vec::from_iter(now.silent.iter().map(|it| it.short().to_string()));
        let silence = transfer.wait.take_if(|it| *it == Wait::SilentPeer);
        let whom = if began.elapsed() < DIALLING {
            "keepers"
        } else {
            "silent keepers"
        };
        let wait = silence.map(|_| format!(" (waiting for {whom}: {})", silent.join(", ")));
        format!(
            "fetching: {}{}",
            progress::line(&transfer),
            wait.unwrap_or_default()
        )
    };
    sync::showing(&context.client(), &activity, describe, fetch_all).await?;
    Ok(tally)
}

/// All files are fetched in one task, so no other is renamed between two of its `await`s.
struct Fetcher<'a> {
    downloads: Downloads,
    names: RefCell<Names>,
    /// The bytes that are in place.
    done: Cell<u64>,
    found: &'a Found,
    target: &'a Path,
    force: bool,
}

impl Fetcher<'_> {
    /// Where a file goes. Creates the folders above it.
    fn place(&self, file: &StoredFile) -> io::Result<PathBuf> {
        let mut place = self.target.to_owned();
        let Some(folder) = &self.found.folder else {
            place.parent().map_or(Ok(()), create_folders)?;
            return Ok(place);
        };
        let is_folder = Kind::of(file) == Kind::Folder;
        let inside =
            paths::local(&file.path[folder.len()..]).filter(|_| !is_folder || file.len == 0);
        let inside = inside.ok_or(io::Error::other(
            "no file can have this name; fetch it through S3",
        ))?;
        create_folders(&place)?;
        let mut names = self.names.borrow_mut();
        let mut steps = inside.iter().peekable();
        while let Some(step) = steps.next() {
            place.push(step);
            if is_folder || steps.peek().is_some() {
                names.create_folder(&place)?;
            } else if place.symlink_metadata().is_ok() {
                names.check(&place)?;
            }
        }
        Ok(place)
    }

    /// Returns the number of bytes that were fetched, or `None` if the file is there already.
    async fn fetch(&self, file: &StoredFile) -> Result<Option<u64>, Trouble> {
        let place = self.place(file)?;
        if Kind::of(file) == Kind::Folder {
            return Ok(stamp(&place, file).map(|()| None)?);
        }
        let version = Hash::of_parts(
            "pocketmesh part 1",
            &[file.path.as_bytes(), file.etag.as_bytes()],
        );
        let part = place.with_file_name(format!(".{:.16}.part", version.to_string()));
        let there = place.symlink_metadata().ok();
        if let Some(there) = &there {
            if !(there.is_file() || there.is_symlink()) {
                return Err(in_the_way(&place).into());
            }
            if self.is_same(file, &place, there, &part).await? {
                if self.force {
                    stamp(&place, file)?;
                }
                return Ok(None);
            }
            if !self.force {
                let place = place.display();
                return Err(Trouble::File(format!(
                    "{place} exists and differs; name another target, or replace files with --force"
                )));
            }
        }
        let bytes = self.download(file, &part).await?;
        if there.is_none() && place.symlink_metadata().is_ok() {
            fs::remove_file(&part)?;
            return Err(clash(&place).into());
        }
        if Kind::of(file) == Kind::Link {
            let target = OsString::from_vec(fs::read(&part)?);
            fs::remove_file(&part)?;
            symlink(target, &part)?;
        }
        stamp(&part, file)?;
        if let Err(error) = fs::rename(&part, place) {
            fs::remove_file(part)?;
            return Err(Trouble::File(format!(
                "the file system refuses this name ({error}); fetch it by itself, to another target"
            )));
        }
        Ok(Some(bytes))
    }

    /// Compares contents: a damaged file keeps its length and time.
    async fn is_same(
        &self,
        file: &StoredFile,
        place: &Path,
        there: &Metadata,
        part: &Path,
    ) -> Result<bool, Trouble> {
        if there.len() != file.len || there.is_symlink() != (Kind::of(file) == Kind::Link) {
            return Ok(false);
        }
        let place = place.to_owned();
        // We do not know where a client of S3 has cut its parts, so their ETag tells nothing.
        if file.mode.is_none() && file.etag.contains('-') && !self.force {
            self.download(file, part).await?;
            let fetched = part.to_owned();
            let are_equal = on_disk(move || contents::are_equal(&place, &fetched)).await;
            return Ok(fs::remove_file(part).and(are_equal)?);
        }
        let etag = file.etag.clone();
        // With `--force`, a file that cannot be read is replaced.
        let is_same = on_disk(move || contents::has_etag(&place, &etag))
            .await
            .unwrap_or(false);
        if is_same {
            self.done.update(|done| done + file.len);
        }
        Ok(is_same)
    }

    async fn download(&self, file: &StoredFile, part: &Path) -> Result<u64, Trouble> {
        let offset = match part.symlink_metadata() {
            Ok(there) if there.is_file() && there.len() < file.len => there.len(),
            Ok(_) => fs::remove_file(part).map(|()| 0)?,
            Err(_) => 0,
        };
        self.done.update(|done| done + offset);
        let mut download = self.downloads.start(file, offset);
        // A file that no keeper gives leaves nothing behind.
        let mut next = download.chunk().await?;
        let mode = if file.mode.is_some() { 0o600 } else { 0o666 };
        let mut out = tokio::fs::File::options()
            .create(true)
            .append(true)
            .mode(mode)
            .open(part)
            .await?;
        while let Some(chunk) = next {
            out.write_all(&chunk).await?;
            self.done.update(|done| done + chunk.len() as u64);
            next = download.chunk().await?;
        }
        out.flush().await?;
        // After a power cut, a file with the right length and time must have the right bytes.
        out.sync_data().await?;
        Ok(file.len - offset)
    }
}

fn create_folders(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder).map_err(|error| {
        folder
            .ancestors()
            .find(|it| it.is_file())
            .map_or(error, in_the_way)
    })
}

/// An object of S3 has only the time at which it was stored.
fn time_of(file: &StoredFile) -> (i64, u32) {
    let stored = file.stored.unwrap_or_default().0;
    file.modified
        .unwrap_or(((stored / 1000) as i64, (stored % 1000) as u32 * 1_000_000))
}

fn stamp(place: &Path, file: &StoredFile) -> io::Result<()> {
    // We do not store owners. With set-id bits, a program would run as the restoring user.
    let bits = if Kind::of(file) == Kind::Folder {
        0o7777
    } else {
        0o1777
    };
    if let Some(mode) = file.mode.filter(|_| Kind::of(file) != Kind::Link) {
        // FAT and the shared storage of Android have no modes.
        let _ = fs::set_permissions(place, Permissions::from_mode(mode & bits));
    }
    let (tv_sec, nanos) = time_of(file);
    let time = Timespec {
        tv_sec,
        tv_nsec: nanos as _,
    };
    let times = Timestamps {
        last_access: time,
        last_modification: time,
    };
    Ok(utimensat(CWD, place, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}
