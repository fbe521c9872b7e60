//! `storage get`: writes stored files. Each appears whole under its name, or not at all.

use super::{
    FILES_AT_ONCE, Tally, Trouble,
    paths::{self, Found, Kind},
    put::modified,
};
use crate::{
    activity::Activity,
    cli::storage::Get,
    context::Context,
    exit::{Error, Exit, Outcome},
    output, transfer,
};
use futures::{StreamExt, TryStreamExt, stream};
use indicatif::ProgressBar;
use pocketmesh_api::{
    Chunks, Client, ClientError,
    storage::{GET_STORED, GetStored, StoredFile},
};
use pocketmesh_types::Hash;
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};
use std::{
    ffi::OsString,
    fs::{self, Permissions},
    io,
    os::unix::{
        ffi::OsStringExt,
        fs::{PermissionsExt, symlink},
    },
    path::{Path, PathBuf},
};
use tokio::io::AsyncWriteExt;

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
            output::bytes(open(&client, &found.files[0], 0).await?).await?;
            return Ok(Exit::Complete);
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
    fetch(context, &found, &target, args.force)
        .await?
        .report(context, &format!("fetched to {}", target.display()))
}

pub(super) async fn fetch(
    context: &Context,
    found: &Found,
    target: &Path,
    force: bool,
) -> Result<Tally, Error> {
    let activity = Activity::new(context, &[]);
    activity.show_transfer("fetching", found.files.iter().map(|file| file.len).sum());
    let fetcher = &Fetcher {
        client: context.client(),
        bar: activity.bytes(),
        found,
        target,
        force,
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
    activity.wait_for(fetch_all).await?;
    Ok(tally)
}

async fn open(client: &Client, file: &StoredFile, offset: u64) -> Result<Chunks, ClientError> {
    client
        .call(
            GET_STORED,
            GetStored {
                path: format!("/{}", file.path),
                offset,
                at: file.stored,
            },
        )
        .await
}

struct Fetcher<'a> {
    client: Client,
    bar: &'a ProgressBar,
    found: &'a Found,
    target: &'a Path,
    force: bool,
}

impl Fetcher<'_> {
    /// Where a file goes. Creates the folders above it.
    fn place(&self, file: &StoredFile) -> io::Result<PathBuf> {
        let mut place = self.target.to_owned();
        let is_folder = Kind::of(file) == Kind::Folder;
        if let Some(folder) = &self.found.folder {
            let inside =
                paths::local(&file.path[folder.len()..]).filter(|_| !is_folder || file.len == 0);
            let inside = inside.ok_or(io::Error::other(
                "no file can have this name; fetch it through S3",
            ))?;
            let mut folders = inside.ancestors().skip(usize::from(!is_folder));
            if folders.any(|it| *it != *"" && place.join(it).is_symlink()) {
                return Err(io::Error::other(
                    "a link is in the way; move it, or name another folder",
                ));
            }
            place.push(inside);
        }
        if let Some(folder) = place.ancestors().nth(usize::from(!is_folder)) {
            fs::create_dir_all(folder).map_err(|error| {
                folder
                    .ancestors()
                    .find(|it| it.is_file())
                    .map_or(error, in_the_way)
            })?;
        }
        Ok(place)
    }

    /// Returns the number of bytes that were fetched, or `None` if the file is there already.
    async fn fetch(&self, file: &StoredFile) -> Result<Option<u64>, Trouble> {
        let place = self.place(file)?;
        if Kind::of(file) == Kind::Folder {
            return Ok(stamp(&place, file).map(|()| None)?);
        }
        if let Ok(there) = place.symlink_metadata() {
            if there.len() == file.len && is_time_of(file, modified(&there)) {
                self.bar.inc(file.len);
                return Ok(None);
            }
            if !(there.is_file() || there.is_symlink()) {
                return Err(in_the_way(&place).into());
            }
            if !self.force {
                let place = place.display();
                return Err(Trouble::File(format!(
                    "{place} exists and differs; name another target, or replace files with --force"
                )));
            }
        }
        let version = Hash::of_parts(
            "pocketmesh part 1",
            &[file.path.as_bytes(), file.etag.as_bytes()],
        );
        let part = place.with_file_name(format!(".{:.16}.part", version.to_string()));
        let bytes = self.download(file, &part).await?;
        if Kind::of(file) == Kind::Link {
            let target = OsString::from_vec(fs::read(&part)?);
            fs::remove_file(&part)?;
            symlink(target, &part)?;
        }
        stamp(&part, file)?;
        fs::rename(part, place)?;
        Ok(Some(bytes))
    }

    async fn download(&self, file: &StoredFile, part: &Path) -> Result<u64, Trouble> {
        let offset = match part.symlink_metadata() {
            Ok(there) if there.is_file() && there.len() < file.len => there.len(),
            Ok(_) => fs::remove_file(part).map(|()| 0)?,
            Err(_) => 0,
        };
        self.bar.inc(offset);
        let mut chunks = match open(&self.client, file, offset).await {
            Err(ClientError::Failed(failure)) => return Err(Trouble::File(failure.message)),
            opened => transfer::watch(self.bar, opened?),
        };
        let mode = if file.mode.is_some() { 0o600 } else { 0o666 };
        let mut out = tokio::fs::File::options()
            .create(true)
            .append(true)
            .mode(mode)
            .open(part)
            .await?;
        let cut = |_| {
            Trouble::File(
                "it broke off; see `pocketmesh storage status`, and run the command again".into(),
            )
        };
        while let Some(chunk) = chunks.try_next().await.map_err(cut)? {
            out.write_all(&chunk).await?;
        }
        out.flush().await?;
        // After a power cut, a file with the right length and time must have the right bytes.
        out.sync_data().await?;
        Ok(file.len - offset)
    }
}

/// Not even `--force` turns a folder into a file, or a file into a folder.
fn in_the_way(place: &Path) -> io::Error {
    io::Error::other(format!(
        "{} is in the way; move it, or name another target",
        place.display()
    ))
}

/// An object of S3 has only the time at which it was stored.
fn time_of(file: &StoredFile) -> (i64, u32) {
    let stored = file.stored.unwrap_or_default().0;
    file.modified
        .unwrap_or(((stored / 1000) as i64, (stored % 1000) as u32 * 1_000_000))
}

/// Some file systems keep only whole seconds.
fn is_time_of(file: &StoredFile, time: (i64, u32)) -> bool {
    time == time_of(file) || time == (time_of(file).0, 0)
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
