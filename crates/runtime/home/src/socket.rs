//! Chooses the path of the control socket. It is in the data folder if the path is short enough, and
//! the file system has sockets. Otherwise it is in a runtime folder of the system, and a file in the
//! data folder names it.
//!
//! Clients read the recorded path instead of computing it, because their environment may differ
//! from the daemon's.

use pocketmesh_api::SOCKET_PATH_BYTES_MAX;
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_types::Hash;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

const SOCKET: &str = "api.sock";
/// Holds the path of the socket if it is outside the data folder.
const RECORD: &str = "api.path";

/// Why there is no path for the socket.
#[derive(Debug, thiserror::Error)]
pub enum PlaceError {
    #[error(
        "no path for the control socket: {} is too long or cannot hold one, and {problem}; use a \
         shorter data folder on a local disk",
        .home.display()
    )]
    Nowhere {
        home: PathBuf,
        /// What is wrong with the path in the runtime folder.
        problem: String,
    },
    #[error(
        "failed to record the path of the control socket in {home}: {error}",
        home = .0.display(),
        error = .1
    )]
    Io(PathBuf, #[source] io::Error),
}

/// Returns the path at which clients find the socket of the data folder `home`, whether or not a
/// daemon runs.
pub(super) fn find(home: &Path) -> PathBuf {
    let recorded = fs::read(home.join(RECORD))
        .ok()
        .filter(|path| path.len() <= SOCKET_PATH_BYTES_MAX);
    // After a reboot, another user may have made a folder with the recorded name.
    let is_safe = |folder: &Path| check_private(folder, home).is_ok();
    match recorded.map(|bytes| PathBuf::from(std::ffi::OsString::from_vec(bytes))) {
        Some(path) if path.is_absolute() && path.parent().is_some_and(is_safe) => path,
        _ => home.join(SOCKET),
    }
}

/// Chooses and records the path for a daemon that is about to start.
pub(super) fn place(home: &Path, runtime: &Path) -> Result<PathBuf, PlaceError> {
    let io_error = |error| PlaceError::Io(home.into(), error);
    let inside = home.join(SOCKET);
    if inside.as_os_str().len() <= SOCKET_PATH_BYTES_MAX && has_sockets(home) {
        return match fs::remove_file(home.join(RECORD)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(io_error(error)),
            _ => Ok(inside),
        };
    }
    let home = &home.canonicalize().map_err(io_error)?;
    let folder = runtime.join(format!(
        "pocketmesh-{}",
        Hash::of(home.as_os_str().as_bytes()).short()
    ));
    let path = folder.join(SOCKET);
    let nowhere = |problem: String| PlaceError::Nowhere {
        home: home.clone(),
        problem,
    };
    if path.as_os_str().len() > SOCKET_PATH_BYTES_MAX || !path.is_absolute() {
        return Err(nowhere(format!("{} is too long", path.display())));
    }
    require_private_folder(&folder, home)
        .map_err(|error| nowhere(format!("{} cannot be used: {error}", folder.display())))?;
    atomic_file::replace(
        &home.join(RECORD),
        path.as_os_str().as_bytes(),
        Access::Owner,
    )
    .map_err(io_error)?;
    Ok(path)
}

/// Whether the folder's file system can hold a socket. SMB, sshfs and exFAT cannot.
fn has_sockets(home: &Path) -> bool {
    // The listener begins under this name too, and reports it if it cannot be removed.
    let trial = home.join(format!("{SOCKET}~"));
    let _ = fs::remove_file(&trial);
    let is_bound = UnixListener::bind(&trial).is_ok();
    let _ = fs::remove_file(&trial);
    is_bound
}

/// The folder in which the system keeps short-lived files of this user.
pub(super) fn runtime_folder() -> PathBuf {
    std::env::var_os("XDG_RUNTIME_DIR")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute())
        .unwrap_or_else(std::env::temp_dir)
}

/// Creates `folder`, or checks the one that exists.
fn require_private_folder(folder: &Path, home: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o700).create(folder) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => check_private(folder, home),
        other => other,
    }
}

/// Checks that `folder` is a real folder, belongs to the owner of `home`, and is closed to others.
/// That is necessary because others can write to the folder above it.
fn check_private(folder: &Path, home: &Path) -> io::Result<()> {
    let metadata = fs::symlink_metadata(folder)?;
    let ours = metadata.is_dir() && metadata.uid() == fs::metadata(home)?.uid();
    if ours && metadata.permissions().mode() & 0o077 == 0 {
        Ok(())
    } else {
        Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            "it is not a private folder of this user",
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::Permissions;
    use std::os::unix::fs::symlink;

    fn deep(root: &Path) -> PathBuf {
        let home = root.join("d".repeat(SOCKET_PATH_BYTES_MAX));
        fs::create_dir(&home).expect("made");
        home
    }

    #[test]
    fn a_short_folder_keeps_its_socket_inside() {
        let root = tempfile::tempdir().expect("a folder");
        let home = root.path();
        fs::write(home.join(RECORD), "/elsewhere/api.sock").expect("an old record");
        assert_eq!(
            place(home, Path::new("/nowhere")).expect("placed"),
            home.join(SOCKET)
        );
        assert_eq!(find(home), home.join(SOCKET));
    }

    #[test]
    fn a_long_folder_gets_a_short_socket_path_that_clients_find() {
        let root = tempfile::tempdir().expect("a folder");
        let home = deep(root.path());
        let socket = place(&home, root.path()).expect("placed");
        assert!(socket.as_os_str().len() <= SOCKET_PATH_BYTES_MAX);
        assert_eq!(find(&home), socket);
        assert_eq!(
            place(&home, root.path()).expect("again"),
            socket,
            "a restart finds the same path"
        );
        let folder = socket.parent().expect("a folder");
        assert_eq!(
            fs::metadata(folder).expect("there").permissions().mode() & 0o777,
            0o700
        );
        fs::set_permissions(folder, Permissions::from_mode(0o777)).expect("opened");
        assert_ne!(find(&home), socket, "anybody could listen there now");
    }

    #[test]
    fn a_folder_that_others_prepared_is_refused() {
        let root = tempfile::tempdir().expect("a folder");
        let home = deep(root.path());
        let folder = place(&home, root.path())
            .expect("placed")
            .parent()
            .expect("a folder")
            .to_owned();
        fs::set_permissions(&folder, Permissions::from_mode(0o777)).expect("opened");
        assert!(place(&home, root.path()).is_err(), "open to others");
        fs::remove_dir(&folder).expect("removed");
        symlink("/", &folder).expect("a trap");
        assert!(place(&home, root.path()).is_err(), "a link");
    }

    #[test]
    fn if_every_path_is_too_long_the_error_says_so() {
        let root = tempfile::tempdir().expect("a folder");
        let home = deep(root.path());
        let error = place(&home, &home).expect_err("too long");
        assert!(
            error.to_string().contains("use a shorter data folder"),
            "{error}"
        );
    }

    #[test]
    fn a_damaged_record_is_ignored() {
        let root = tempfile::tempdir().expect("a folder");
        for record in [
            b"".to_vec(),
            b"relative".to_vec(),
            vec![b'/'; 5000],
            vec![0xff; 10],
        ] {
            fs::write(root.path().join(RECORD), record).expect("written");
            assert_eq!(find(root.path()), root.path().join(SOCKET));
        }
    }
}
