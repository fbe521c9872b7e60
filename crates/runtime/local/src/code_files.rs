//! The hashes of the Python runtimes' machine code, and the compressed files that contain it.
//! specs/protocol/machine-code.md.

use parking_lot::Mutex;
use pocketmesh_api::Builtin;
use pocketmesh_blobs::{Durability, Store};
use pocketmesh_io::atomic_file::{self, Access, PendingFile};
use pocketmesh_io::spawn_blocking;
use pocketmesh_sandbox::Target;
use pocketmesh_types::{BlobId, Hash, Output};
use serde::{Deserialize, Serialize};
use std::{
    ffi::OsStr,
    fs::{self, File},
    io::{self, Read, Seek, Write},
    path::{Path, PathBuf},
    sync::{Arc, LazyLock},
};

/// A device that has compiled the code must compress it to the listed bytes, so the level is one
/// that takes seconds.
const LEVEL: i32 = 6;
/// Unpacking takes 2²³ bytes of memory.
const WINDOW_LOG: u32 = 23;
/// Where packages put the files, from the folder of the binary: installed, and in the tar file.
const PACKAGE_FOLDERS: [&str; 2] = ["../lib/pocketmesh", "machine-code"];

static LISTED: LazyLock<Vec<Listing>> = LazyLock::new(|| {
    serde_json::from_str(include_str!("machine_code.json")).expect("a test reads this list")
});

/// The code of one runtime for one target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    pub file: String,
    target: String,
    program: BlobId,
    /// Changes with the compiler, its settings and the compressor. It shows an outdated list.
    tools: Hash,
    pub(crate) code: Output,
    /// The bytes of the file, which are also a blob.
    pub(crate) compressed: Output,
}

impl Listing {
    /// What this binary expects of a program's code.
    pub fn of(program: BlobId, target: Target) -> Option<&'static Self> {
        let mut listed = LISTED.iter();
        listed.find(|it| it.program == program && it.target == target.name())
    }

    /// Compiles a runtime into a file in `folder`, unless the listed file is there and up to date.
    pub fn build(runtime: Builtin, target: Target, folder: &Path) -> io::Result<Self> {
        let file = format!("{}.{}.zst", runtime.name(), target.name());
        let path = folder.join(&file);
        let tools = tools(target)?;
        if let Some(listed) = Self::of(runtime.id(), target).filter(|it| it.tools == tools)
            && listed.open(&path).is_ok()
        {
            return Ok(listed.clone());
        }
        let code = target.compile(&runtime.to_vec());
        let code = code.map_err(io::Error::other)?;
        let compressed = compress(&mut code.as_slice(), Vec::new())?;
        fs::create_dir_all(folder)?;
        atomic_file::replace(&path, &compressed, Access::Everyone)?;
        Ok(Self {
            file,
            target: target.name().into(),
            program: runtime.id(),
            tools,
            code: Output::of(&code),
            compressed: Output::of(&compressed),
        })
    }

    /// Opens a file if it has the listed bytes.
    fn open(&self, path: &Path) -> io::Result<File> {
        let mut file = File::open(path)?;
        let hash = blake3::Hasher::new().update_reader(&file)?.finalize();
        if hash.as_bytes() != self.compressed.id.as_bytes() {
            return Err(io::Error::other("it is damaged, or of another version"));
        }
        file.rewind()?;
        Ok(file)
    }
}

fn tools(target: Target) -> io::Result<Hash> {
    let compiler = target.fingerprint().map_err(io::Error::other)?;
    let compressor = format!("{} {LEVEL} {WINDOW_LOG}", zstd::zstd_safe::version_string());
    let parts: [&[u8]; 2] = [&compiler.0, compressor.as_bytes()];
    Ok(Hash::of_parts("pocketmesh machine code tools 1", &parts))
}

fn compress<W: Write>(code: &mut dyn Read, to: W) -> io::Result<W> {
    let mut encoder = zstd::Encoder::new(to, LEVEL)?;
    encoder.window_log(WINDOW_LOG)?;
    io::copy(code, &mut encoder)?;
    encoder.finish()
}

/// The code in a compressed file.
pub(crate) fn decompress(file: File) -> Option<Box<dyn Read>> {
    let mut decoder = zstd::Decoder::new(file).ok()?;
    decoder.window_log_max(WINDOW_LOG).ok()?;
    Some(Box::new(decoder))
}

/// The compressed files on this device: from its package, or of code that it has compiled.
#[derive(Debug, Clone, Default)]
pub struct CodeFiles {
    package: Arc<[PathBuf]>,
    cache: Option<Arc<Path>>,
    /// Files with wrong bytes. Otherwise each request of a peer would have them read again.
    refused: Arc<Mutex<Vec<PathBuf>>>,
}

impl CodeFiles {
    /// `cache` is the folder of compiled programs.
    pub fn new(cache: Option<&Path>) -> Self {
        let binary = std::env::current_exe().ok();
        let beside = binary.as_deref().and_then(Path::parent).into_iter();
        let package = beside.flat_map(|folder| PACKAGE_FOLDERS.map(|it| folder.join(it)));
        Self {
            package: package.collect(),
            cache: cache.map(Arc::from),
            refused: Arc::default(),
        }
    }

    /// The first file that has the listed bytes. Blocks.
    pub fn open(&self, listing: &Listing) -> Option<File> {
        let package = self.package.iter().map(PathBuf::as_path);
        for folder in package.chain(self.cache.as_deref()) {
            let path = folder.join(&listing.file);
            if self.refused.lock().contains(&path) {
                continue;
            }
            match listing.open(&path) {
                Ok(file) => return Some(file),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => {
                    tracing::warn!("refused the machine code in {}: {error}", path.display());
                    self.refused.lock().push(path);
                }
            }
        }
        None
    }

    /// Keeps code that this device has compiled, for its peers. Blocks.
    pub fn keep(&self, listing: &Listing, code: &mut dyn Read) -> io::Result<()> {
        let Some(cache) = &self.cache else {
            return Ok(());
        };
        let path = cache.join(&listing.file);
        compress(code, PendingFile::new_in(cache, Access::Owner)?)?.commit(&path)?;
        self.refused.lock().retain(|refused| *refused != path);
        Ok(())
    }

    /// Keeps a compressed file of any target for peers, if its name is listed. Its bytes are
    /// checked when it is opened. Blocks.
    pub fn keep_file(&self, name: &OsStr, bytes: &mut dyn Read) -> io::Result<()> {
        let listing = LISTED.iter().find(|it| name == it.file.as_str());
        let Some((listing, cache)) = listing.zip(self.cache.as_deref()) else {
            return Ok(());
        };
        atomic_file::create_folder(cache)?;
        let mut file = PendingFile::new_in(cache, Access::Owner)?;
        io::copy(bytes, &mut file)?;
        file.commit(&cache.join(&listing.file))
    }

    /// A peer asks for a blob. If that is one of the files, it enters the store now, and so takes
    /// no room there on a device that nobody asks.
    pub async fn supply(&self, blob: BlobId, store: &Store) {
        static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
        let Some(listing) = LISTED.iter().find(|it| it.compressed.id == blob) else {
            return;
        };
        // Many workers ask at once.
        let turn = TURN.lock().await;
        let len = listing.compressed.len;
        if store.contains(blob) || store.room() < len {
            return;
        }
        let (files, store) = (self.clone(), store.clone());
        let storing = spawn_blocking(move || {
            let _turn = turn;
            let mut file = files.open(listing)?;
            store
                .put_reader(&mut file, len, Durability::Refetchable)
                .ok()
        });
        // After a failure, the peer hears that the blob is not here.
        drop(storing.await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_api::builtin::Runtime;

    #[test]
    fn the_list_is_of_these_runtimes_and_these_tools() {
        for runtime in Runtime::all().iter().map(Builtin::Python) {
            for target in Target::ALL {
                assert_eq!(
                    Listing::of(runtime.id(), target).map(|it| it.tools),
                    Some(tools(target).unwrap()),
                    "run `bin/pocketmesh/dist/machine-code --update`"
                );
            }
        }
    }
}
