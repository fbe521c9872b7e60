//! The folder from which a testnet's newcomers install pocketmesh: an installer, and a tar file for
//! each processor. It is a small form of what `dist/pack` writes.

use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use pocketmesh_io::atomic_file::{self, Access, PendingFile};
use pocketmesh_local::code_files::CodeFiles;
use sha2::{Digest, Sha256};
use std::{
    env::consts::ARCH,
    fs::{self, File},
    io::{self, BufRead, BufReader, Read},
    path::Path,
};
use tar::{Archive, Builder, Header};

/// The processor of the phones.
pub const PHONES: &str = "aarch64";
/// Those for which `just dist` makes a package.
const PROCESSORS: [&str; 2] = ["x86_64", PHONES];
const VERSION: &str = env!("CARGO_PKG_VERSION");
const INSTALLER: &str = include_str!("../../../dist/installer");

/// What lies beside the binary in its tar file.
const COMPANIONS: [(&str, &str); 4] = [
    ("termux/install", include_str!("../../../termux/install")),
    ("LICENSE-MIT", include_str!("../../../../../LICENSE-MIT")),
    (
        "LICENSE-APACHE",
        include_str!("../../../../../LICENSE-APACHE"),
    ),
    (
        "LICENSES.txt",
        include_str!("../../../../../crates/guests/python/dist/LICENSES.txt"),
    ),
];

type Tar = Builder<GzEncoder<PendingFile>>;

/// What the folder holds.
#[derive(Debug)]
pub struct Offered {
    /// That of the installer.
    pub sha256: String,
    pub has_phones: bool,
}

/// The name of a release's tar file, which has a static binary.
pub fn static_package(processor: &str) -> String {
    format!("pocketmesh-{VERSION}-{processor}-unknown-linux-musl.tar.gz")
}

/// The folder that has all files of a package.
fn folder_in(package: &str) -> &str {
    package.trim_end_matches(".tar.gz")
}

/// Fills `served` from the release's tar files in `given`, and from `binary` if none is for its
/// processor. `code` gets the machine code of those tar files. Blocks.
pub fn prepare(
    given: &Path,
    binary: &Path,
    code: &CodeFiles,
    served: &Path,
) -> io::Result<Offered> {
    let mut names = Vec::from_iter(PROCESSORS.map(static_package));
    names.retain(|name| given.join(name).exists());
    for name in &names {
        let source = given.join(name);
        let fill = |tar: &mut Tar| copy_without_code(&source, folder_in(name), code, tar);
        refresh(&source, &served.join(name), Compression::default(), fill).map_err(|error| {
            let source = source.display();
            io::Error::other(format!(
                "cannot pack {source} ({error}): copy it again, or remove it"
            ))
        })?;
    }
    if !names.contains(&static_package(ARCH)) {
        let name = cfg_select! {
            target_env = "musl" => static_package(ARCH),
            _ => format!("pocketmesh-{VERSION}-{ARCH}-unknown-linux-gnu.tar.gz"),
        };
        let fill = |tar: &mut Tar| add_binary(binary, folder_in(&name), tar);
        // Every first start waits for this one.
        refresh(binary, &served.join(&name), Compression::fast(), fill)?;
        names.push(name);
    }
    let sha256 = write_installer(served, &names)?;
    names.push(format!("install-{sha256}.sh"));
    for entry in fs::read_dir(served)? {
        let entry = entry?;
        if !names.iter().any(|name| entry.file_name() == **name) {
            fs::remove_file(entry.path())?;
        }
    }
    let has_phones = names.contains(&static_package(PHONES));
    Ok(Offered { sha256, has_phones })
}

/// Writes a tar file, unless it has the time of its source.
fn refresh(
    source: &Path,
    package: &Path,
    level: Compression,
    fill: impl FnOnce(&mut Tar) -> io::Result<()>,
) -> io::Result<()> {
    let modified = source.metadata()?.modified()?;
    if package.metadata().and_then(|it| it.modified()).ok() == Some(modified) {
        return Ok(());
    }
    let folder = package.parent().ok_or(io::ErrorKind::NotFound)?;
    let file = PendingFile::new_in(folder, Access::Everyone)?;
    let mut tar = Builder::new(GzEncoder::new(file, level));
    fill(&mut tar)?;
    let file = tar.into_inner()?.finish()?;
    file.as_file().set_modified(modified)?;
    file.commit(package)
}

/// The machine code of the Python runtimes is over half of a package. A newcomer fetches it from
/// the host's peers when a job first needs it.
fn copy_without_code(
    source: &Path,
    folder: &str,
    code: &CodeFiles,
    tar: &mut Tar,
) -> io::Result<()> {
    let mut archive = Archive::new(GzDecoder::new(File::open(source)?));
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
        if !path.starts_with(folder) {
            let path = path.display();
            return Err(io::Error::other(format!(
                "it has `{path}`, of another package"
            )));
        }
        if path.iter().all(|part| part != "machine-code") {
            tar.append_data(&mut entry.header().clone(), &path, &mut entry)?;
        } else if let Some(name) = path.file_name() {
            code.keep_file(name, &mut entry)?;
        }
    }
    // Only gzip's checksum at the very end shows that a copy is whole.
    io::copy(&mut archive.into_inner(), &mut io::sink()).map(drop)
}

fn add_binary(binary: &Path, folder: &str, tar: &mut Tar) -> io::Result<()> {
    let mut add = |name: &str, mode: u32, len: u64, bytes: &mut dyn Read| {
        let mut header = Header::new_gnu();
        header.set_mode(mode);
        header.set_size(len);
        tar.append_data(&mut header, format!("{folder}/{name}"), bytes)
    };
    let mut binary = File::open(binary)?;
    add("pocketmesh", 0o755, binary.metadata()?.len(), &mut binary)?;
    for (name, text) in COMPANIONS {
        add(name, 0o644, text.len() as u64, &mut text.as_bytes())?;
    }
    Ok(())
}

/// Returns the installer's hash, which is in its name too.
fn write_installer(folder: &Path, packages: &[String]) -> io::Result<String> {
    let mut list = String::new();
    for name in packages {
        let file = File::open(folder.join(name))?;
        list += &format!("{name} {} {}\n", file.metadata()?.len(), sha256(file)?);
    }
    let script = INSTALLER.replace("@PACKAGES@", &list);
    let hash = sha256(script.as_bytes())?;
    let path = folder.join(format!("install-{hash}.sh"));
    atomic_file::replace(&path, script.as_bytes(), Access::Everyone)?;
    Ok(hash)
}

fn sha256(bytes: impl Read) -> io::Result<String> {
    let (mut reader, mut hasher) = (BufReader::new(bytes), Sha256::new());
    while let chunk @ [_, ..] = reader.fill_buf()? {
        let len = chunk.len();
        hasher.update(chunk);
        reader.consume(len);
    }
    Ok(hex::encode(hasher.finalize()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::PathBuf;
    use std::time::UNIX_EPOCH;
    use tempfile::TempDir;

    const CODE: &str = "python.aarch64.zst";

    struct Host(TempDir);

    impl Host {
        fn new() -> Self {
            let host = Self(TempDir::new().unwrap());
            fs::write(host.path("binary"), "own").unwrap();
            for folder in ["given", "served"] {
                fs::create_dir(host.path(folder)).unwrap();
            }
            host
        }

        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        fn give(&self, processor: &str) -> PathBuf {
            let package = static_package(processor);
            let path = self.path("given").join(&package);
            let file = GzEncoder::new(File::create(&path).unwrap(), Compression::none());
            let mut tar = Builder::new(file);
            for name in ["pocketmesh", &format!("machine-code/{CODE}")] {
                let name = Path::new(folder_in(&package)).join(name);
                let mut header = Header::new_gnu();
                header.set_size(6);
                tar.append_data(&mut header, name, &b"static"[..]).unwrap();
            }
            tar.into_inner().unwrap().finish().unwrap();
            path
        }

        fn prepare(&self) -> io::Result<Offered> {
            let [given, binary, cache, served] =
                ["given", "binary", "cache", "served"].map(|it| self.path(it));
            prepare(&given, &binary, &CodeFiles::new(Some(&cache)), &served)
        }

        fn served(&self) -> usize {
            fs::read_dir(self.path("served")).unwrap().count()
        }
    }

    #[test]
    fn the_line_changes_with_the_binary_and_only_then() {
        let host = Host::new();
        let first = host.prepare().unwrap().sha256;
        assert_eq!(host.prepare().unwrap().sha256, first);
        fs::write(host.path("binary"), "older").unwrap();
        let binary = File::open(host.path("binary")).unwrap();
        binary.set_modified(UNIX_EPOCH).unwrap();
        assert_ne!(host.prepare().unwrap().sha256, first);
        assert_eq!(host.served(), 2);
    }

    #[test]
    fn given_packages_replace_the_binary_and_leave_their_machine_code_to_the_peers() {
        let host = Host::new();
        host.prepare().unwrap();
        for processor in PROCESSORS {
            host.give(processor);
        }
        assert!(host.prepare().unwrap().has_phones);
        assert_eq!(host.served(), 3);
        let served = File::open(host.path("served").join(static_package(PHONES))).unwrap();
        let mut archive = Archive::new(GzDecoder::new(served));
        let paths = archive.entries().unwrap();
        let paths = Vec::from_iter(paths.map(|it| it.unwrap().path().unwrap().into_owned()));
        let folder = PathBuf::from(folder_in(&static_package(PHONES)));
        assert_eq!(paths, [folder.join("pocketmesh")]);
        assert_eq!(fs::read(host.path("cache").join(CODE)).unwrap(), b"static");
    }

    #[test]
    fn a_package_that_was_renamed_to_another_processor_is_not_served() {
        let host = Host::new();
        let renamed = host.path("given").join(static_package(PHONES));
        fs::rename(host.give("x86_64"), renamed).unwrap();
        let error = host.prepare().unwrap_err().to_string();
        assert!(error.contains("x86_64"), "{error}");
        assert_eq!(host.served(), 0);
    }

    #[test]
    fn a_damaged_package_is_named_and_not_served() {
        let host = Host::new();
        let package = host.give(PHONES);
        let mut bytes = fs::read(&package).unwrap();
        let at = memchr::memmem::find(&bytes, b"static").unwrap();
        bytes[at] ^= 1;
        fs::write(&package, bytes).unwrap();
        let error = host.prepare().unwrap_err().to_string();
        assert!(error.contains(&static_package(PHONES)), "{error}");
        assert_eq!(host.served(), 0);
    }
}
