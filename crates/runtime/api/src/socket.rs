//! The Unix socket, which other users cannot open at any moment of its life.

use pocketmesh_io::Accept;
use std::fs::{self, DirBuilder, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use tokio::net::UnixListener;

/// The longest path that fits into a socket address on every system (108 bytes on Linux, 104 on
/// others) with room for the suffix that [`Listener::bind`] uses.
pub const SOCKET_PATH_BYTES_MAX: usize = 100;

/// A listening socket. Dropping it removes its file.
#[derive(Debug)]
pub struct Listener {
    inner: UnixListener,
    path: PathBuf,
    /// Identifies the file, so that nobody else's is removed.
    file: Metadata,
}

/// Why the socket could not be created.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    #[error(
        "another daemon is already listening on {}: stop it with `pocketmesh stop`",
        .0.display()
    )]
    InUse(PathBuf),
    #[error("the file {} is in the place of the control socket: move it away", .0.display())]
    Foreign(PathBuf),
    /// The path does not fit into a socket address.
    #[error(
        "the socket path {} is longer than {SOCKET_PATH_BYTES_MAX} bytes: choose a shorter data \
         folder",
        .0.display()
    )]
    TooLong(PathBuf),
    #[error("failed to create the control socket {path}: {error}", path = .0.display(), error = .1)]
    Io(PathBuf, #[source] io::Error),
}

impl Listener {
    /// Binds `path` so that only its owner can read and write it. Replaces a socket that a dead
    /// daemon left.
    ///
    /// Must be called inside a tokio runtime.
    pub fn bind(path: impl Into<PathBuf>) -> Result<Self, BindError> {
        let path = path.into();
        if path.as_os_str().len() > SOCKET_PATH_BYTES_MAX {
            return Err(BindError::TooLong(path));
        }
        if UnixStream::connect(&path).is_ok() {
            return Err(BindError::InUse(path));
        }
        if fs::symlink_metadata(&path).is_ok_and(|found| found.is_file() && found.len() > 0) {
            return Err(BindError::Foreign(path));
        }
        match bind_hidden(&path) {
            Ok((inner, file)) => Ok(Self { inner, path, file }),
            Err(error) => Err(BindError::Io(path, error)),
        }
    }

    /// Binds the socket again if its file is gone. Some systems clean up their folder of temporary
    /// files, in which the socket may be.
    pub(crate) fn restore(&mut self) -> io::Result<()> {
        match fs::symlink_metadata(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            found => return found.map(drop),
        }
        if let Some(folder) = self.path.parent() {
            require_own_folder(folder, self.file.uid())?;
        }
        let (inner, file) = bind_hidden(&self.path)?;
        self.inner = inner;
        self.file = file;
        tracing::warn!("the control socket was removed: made it again");
        Ok(())
    }
}

impl Accept for Listener {
    type Connection = tokio::net::UnixStream;

    /// Waits for the next connection of the daemon's own user, or of root, who can read the data
    /// folder anyway. All others are closed, even if somebody has changed the socket's mode.
    async fn accept(&self) -> io::Result<Self::Connection> {
        let allowed = [rustix::process::geteuid().as_raw(), 0];
        loop {
            let (stream, _) = self.inner.accept().await?;
            if stream
                .peer_cred()
                .is_ok_and(|caller| allowed.contains(&caller.uid()))
            {
                return Ok(stream);
            }
            tracing::debug!("refused another user on the control socket");
        }
    }
}

/// Binds the socket under a temporary name, restricts its mode, and only then renames it to `path`.
/// So others can never open `path`, not even for a moment. Returns the new file's metadata too.
fn bind_hidden(path: &Path) -> io::Result<(UnixListener, Metadata)> {
    let mut hidden = path.as_os_str().to_owned();
    hidden.push("~");
    let hidden = PathBuf::from(hidden);
    match fs::remove_file(&hidden) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(&hidden)?;
    fs::set_permissions(&hidden, Permissions::from_mode(0o600))?;
    let file = fs::symlink_metadata(&hidden)?;
    fs::rename(&hidden, path)?;
    Ok((listener, file))
}

/// Creates a folder for `owner` alone, or checks that nobody else can replace files in it.
fn require_own_folder(folder: &Path, owner: u32) -> io::Result<()> {
    match DirBuilder::new().mode(0o700).create(folder) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        made => return made,
    }
    let found = fs::metadata(folder)?;
    if found.uid() == owner && found.mode() & 0o022 == 0 {
        Ok(())
    } else {
        Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            format!("others can write to {}", folder.display()),
        ))
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        let is_ours = fs::symlink_metadata(&self.path)
            .is_ok_and(|found| (found.dev(), found.ino()) == (self.file.dev(), self.file.ino()));
        if is_ours {
            // If this fails, the next daemon replaces the file.
            let _ = fs::remove_file(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_socket_that_was_removed_comes_back() {
        let folder = tempfile::tempdir().expect("a folder");
        let inside = folder.path().join("inside");
        DirBuilder::new().mode(0o700).create(&inside).expect("made");
        let path = inside.join("api.sock");
        let mut listener = Listener::bind(&path).expect("bound");
        listener.restore().expect("nothing to do");
        fs::remove_file(&path).expect("removed");
        listener.restore().expect("made again");
        UnixStream::connect(&path).expect("it listens");
        fs::remove_dir_all(&inside).expect("removed");
        listener.restore().expect("made again, with its folder");
        UnixStream::connect(&path).expect("it listens");
    }

    #[tokio::test]
    async fn a_socket_does_not_return_to_a_folder_that_others_can_write_to() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("api.sock");
        let mut listener = Listener::bind(&path).expect("bound");
        fs::remove_file(&path).expect("removed");
        fs::set_permissions(folder.path(), Permissions::from_mode(0o777)).expect("opened");
        listener.restore().expect_err("not safe");
    }

    #[tokio::test]
    async fn only_its_own_file_is_removed() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("api.sock");
        let listener = Listener::bind(&path).expect("bound");
        fs::remove_file(&path).expect("removed");
        fs::write(&path, "of somebody else").expect("written");
        drop(listener);
        assert!(path.exists());
        assert!(matches!(Listener::bind(&path), Err(BindError::Foreign(_))));
    }
}
