//! Writes rows of floats in numpy's format, version 1.0.

use pocketmesh_cli::{context::Context, outcome::Error};
use pocketmesh_io::atomic_file::{Access, PendingFile};
use pocketmesh_jobs::run::row;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// With the 10 bytes before it, the data begins at a multiple of 64.
const HEADER_BYTES: u16 = 118;

/// If the output `folder` is meant as an array, returns that, and names a folder beside it instead.
pub fn divert(folder: &mut Option<PathBuf>, is_binary: bool) -> Result<Option<PathBuf>, Error> {
    let array =
        folder.take_if(|it| is_binary && it.to_string_lossy().ends_with(".npy") && !it.is_dir());
    if let Some(array) = &array {
        if array.exists() {
            return Err(Error::usage(format!(
                "{} exists: choose another name",
                array.display()
            )));
        }
        *folder = Some(array.with_added_extension("part"));
    }
    Ok(array)
}

/// Writes the `array` if one is wanted, and says how to load the rows.
pub fn conclude(
    context: &Context,
    folder: &Path,
    width: u32,
    array: Option<PathBuf>,
) -> Result<(), Error> {
    let stdout = folder.join("stdout");
    let code = match array {
        Some(array) => {
            replace(folder, width, &array)?;
            context.note(row("saved", format!("as {array:?}")));
            format!("numpy.load({array:?})")
        }
        None => format!("numpy.fromfile({stdout:?}, \"<f4\").reshape(-1, {width})"),
    };
    context.note(row("load", code));
    Ok(())
}

/// Turns the result in `folder` into the new file `target`, and removes the folder.
fn replace(folder: &Path, width: u32, target: &Path) -> Result<(), Error> {
    let write = || {
        let mut floats = File::open(folder.join("stdout"))?;
        let rows = floats.metadata()?.len() / (4 * u64::from(width.max(1)));
        let header =
            format!("{{'descr': '<f4', 'fortran_order': False, 'shape': ({rows}, {width})}}");
        let mut file = PendingFile::new_in(folder, Access::Everyone)?;
        file.write_all(b"\x93NUMPY\x01\x00")?;
        file.write_all(&HEADER_BYTES.to_le_bytes())?;
        writeln!(file, "{header:<0$}", usize::from(HEADER_BYTES) - 1)?;
        io::copy(&mut floats, &mut file)?;
        file.commit_new(target)?;
        // On NFS and FUSE, a folder with an open file cannot be removed.
        drop(floats);
        fs::remove_dir_all(folder)
    };
    write().map_err(|error| {
        Error::failed(format!("cannot write {}: {error}", target.display()))
            .advise(format!("the rows are in {}/stdout", folder.display()))
    })
}
