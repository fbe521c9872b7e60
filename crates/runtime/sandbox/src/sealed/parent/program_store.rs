//! The daemon's compiled programs: files, which compiler processes produce, or which have come
//! from elsewhere with the expected hash.
//!
//! The daemon neither compiles nor loads any machine code. It only passes it on, in small pieces. A
//! compiler process knows one program and nothing else. If a hostile program takes it over, it can
//! only produce bad code for that same program, which runs sealed in any case.

use super::launch::{Launch, LaunchError};
use super::link::{Link, LinkError, Wait};
use crate::LoadError;
use crate::blob::{self, Blob};
use crate::cache::{
    CacheKey, Cacheable, CompiledFile, CompiledFileWriter, DiskCache, Fingerprint, MemoryCache,
    Needs,
};
use crate::executor::Compiling;
use crate::precompiled::CodeSource;
use crate::program::{self, ProgramError};
use crate::sealed::SealedConfig;
use crate::sealed::answer::{self, Ready};
use crate::sealed::frame::Head;
use crate::sealed::request::{self, Role};
use crate::sealed::seal::Seal;
use pocketmesh_types::{BlobId, Output};
use std::io::{self, Read};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// Limits on the programs whose files are kept open: their number, and their size together.
///
/// Only starting runners need them, which is rare, and the disk has the others. Without a disk
/// cache, these files take system memory.
const PROGRAMS_MAX: usize = 64;
const PROGRAM_BYTES_MAX: usize = 8 << 20;
/// The largest machine code of a program: what the largest programs compile to.
const CODE_BYTES_MAX: u64 = 512 << 20;
/// How much machine code is accepted for each byte of a program, and for an empty one: several
/// times the usual size.
const CODE_BYTES_PER_BYTE: u64 = 32;
const CODE_BYTES_LEAST: u64 = 32 << 20;
/// How much of a program is examined before a compiler is started for it.
const BEGINNING_BYTES: u64 = 4 << 10;

/// Code from elsewhere passes through the daemon in pieces of this size.
const PIECE_BYTES: usize = 256 << 10;

/// Processor time for compiling, in seconds: a base, and more for each mebibyte of the program.
const COMPILE_CPU_S: u64 = 45;
const COMPILE_CPU_S_PER_MIB: u64 = 15;
/// The wait for a compiler that has no time limit. Every wait for a child needs a deadline.
const FOREVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// Opens a program.
type Load = dyn Fn(BlobId) -> io::Result<Blob> + Send + Sync;

impl Cacheable for Arc<CompiledFile> {
    fn bytes(&self) -> usize {
        usize::try_from(self.len()).unwrap_or(usize::MAX)
    }
}

/// A program that can run, as far as is known before it is compiled.
pub(in crate::sealed) struct Checked {
    pub(in crate::sealed) needs: Needs,
    pub(in crate::sealed) is_compiled: bool,
}

/// Finds compiled programs in memory or on disk, and has missing ones compiled.
pub(in crate::sealed) struct ProgramStore {
    launch: Launch,
    compile_time: Duration,
    is_builtin: fn(BlobId) -> bool,
    builtin_compile_memory: u64,
    compile_bytes_min: fn(BlobId) -> u64,
    precompiled: Option<Arc<dyn CodeSource>>,
    compiling: Mutex<Option<Compiling>>,
    open_files: MemoryCache<Arc<CompiledFile>>,
    disk: Option<Arc<DiskCache>>,
    /// Reported by the first child. Children with another one are rejected.
    fingerprint: OnceLock<Fingerprint>,
    seal: OnceLock<Seal>,
    /// Held while a thread outside the executor has a program checked, so that only one does at a
    /// time.
    outside_caller: Mutex<()>,
}

impl ProgramStore {
    pub(in crate::sealed) fn new(
        launch: Launch,
        config: &SealedConfig,
        disk: Option<Arc<DiskCache>>,
    ) -> Self {
        Self {
            launch,
            compile_time: config.compile_time,
            is_builtin: config.is_builtin,
            builtin_compile_memory: config.builtin_compile_memory,
            compile_bytes_min: config.compile_bytes_min,
            precompiled: config.precompiled.clone(),
            compiling: Mutex::default(),
            open_files: MemoryCache::new(PROGRAMS_MAX, PROGRAM_BYTES_MAX),
            disk,
            fingerprint: OnceLock::new(),
            seal: OnceLock::new(),
            outside_caller: Mutex::default(),
        }
    }

    /// The restrictions that the kernel applied to the first child; `None` if none was started yet.
    pub(in crate::sealed) fn seal(&self) -> Option<Seal> {
        self.seal.get().copied()
    }

    /// The program that is being compiled. The compiler thread does one at a time.
    pub(in crate::sealed) fn compiling(&self) -> Option<Compiling> {
        *self.lock_compiling()
    }

    fn lock_compiling(&self) -> MutexGuard<'_, Option<Compiling>> {
        self.compiling
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a runner.
    pub(super) fn start_runner(&self, wait: &Wait<'_>) -> Result<Link, LaunchError> {
        self.start(&self.launch, Role::Runner, 0, wait)
    }

    fn start(
        &self,
        launch: &Launch,
        role: Role,
        cpu_s: u64,
        wait: &Wait<'_>,
    ) -> Result<Link, LaunchError> {
        let (
            link,
            Ready {
                fingerprint, seal, ..
            },
        ) = launch.start(role, cpu_s, wait)?;
        if *self.fingerprint.get_or_init(|| fingerprint) != fingerprint {
            return Err(LaunchError::OtherVersion(self.launch.command.clone()));
        }
        self.seal.get_or_init(|| seal);
        Ok(link)
    }

    /// Starts and ends a runner, unless a child has been started before. Afterwards, it is known
    /// which restrictions the kernel applies, and the disk can be searched.
    pub(in crate::sealed) fn probe(&self, wait: &Wait<'_>) -> Result<(), LaunchError> {
        match self.fingerprint.get() {
            Some(_) => Ok(()),
            None => self.start_runner(wait).map(drop),
        }
    }

    /// Whether the program is in memory or may be on disk.
    ///
    /// The disk can be searched only once a child has reported the engine's fingerprint. Before
    /// that, the answer is yes, so that the first child is a runner, which is needed anyway.
    pub(super) fn may_have(&self, id: BlobId) -> bool {
        self.fingerprint.get().is_none() || self.open_files.get(id).is_some()
    }

    /// The program, if it is already compiled. Starts no process.
    pub(super) fn get(&self, id: BlobId) -> Option<Arc<CompiledFile>> {
        self.open_files.get(id).or_else(|| {
            // Open the file first: another thread may hold the lock for as long as it compiles.
            let stored = self.open_file(id)?;
            self.open_files.get_or(id, || Ok::<_, !>(stored)).ok()
        })
    }

    /// Removes a program whose file turned out to be damaged.
    pub(super) fn forget(&self, id: BlobId) {
        tracing::warn!(program = %id.short(), "compiled program damaged, compiling again");
        self.open_files.remove(id);
        if let (Some(disk), Some(key)) = (&self.disk, self.key(id)) {
            disk.remove(key);
        }
    }

    /// The program. If it is not compiled yet, `load` opens its bytes and a compiler compiles them.
    pub(super) fn load(
        &self,
        id: BlobId,
        load: &Load,
        wait: &Wait<'_>,
    ) -> Result<Arc<CompiledFile>, LoadError> {
        self.probe(wait).map_err(no_compiler)?;
        self.open_files.get_or(id, || match self.open_file(id) {
            Some(stored) => Ok(stored),
            None => {
                let obtained = self.obtain(id, load, wait);
                *self.lock_compiling() = None;
                obtained.map(Arc::new)
            }
        })
    }

    /// Finds the code of a program elsewhere, or has it compiled.
    fn obtain(&self, id: BlobId, load: &Load, wait: &Wait<'_>) -> Result<CompiledFile, LoadError> {
        let can_compile = (self.compile_bytes_min)(id) <= self.builtin_compile_memory;
        let compile = |kind| {
            if !can_compile {
                return Err(self.lack_of_memory("its compiler needs more memory"));
            }
            self.ask_compiler(id, load(id)?, wait, |link, wasm, wait| {
                self.compile(kind, link, wasm, wait)
            })
        };
        let source = self.precompiled.as_deref();
        let Some((source, expected)) = source.and_then(|it| Some((it, it.expected(id)?))) else {
            return compile(request::kind::COMPILE);
        };
        let import = |copy| {
            let imported = self.import(id, expected, copy).inspect_err(|error| {
                tracing::warn!(program = %id.short(), %error, "machine code refused");
            });
            imported.ok()
        };
        let on_progress = |percent| {
            self.set_progress(id, percent);
            wait.check_interruption().is_ok()
        };
        let download = || import(source.download(id, can_compile, &on_progress)?);
        if let Some(found) = source.local_copy(id).and_then(import).or_else(download) {
            return Ok(found);
        }
        let compiled = compile(request::kind::PRECOMPILE)?;
        let needs = compiled.needs().to_bits().to_le_bytes();
        source.on_compiled(id, &mut needs.as_slice().chain(compiled.code()));
        Ok(compiled)
    }

    /// Stores code from elsewhere, if it has the expected hash.
    ///
    /// That hash and the file's checksum are computed from the same buffer, and the checksum is
    /// verified on the way to each runner. So no byte can change between the check and the loading.
    fn import(
        &self,
        id: BlobId,
        expected: Output,
        copy: Box<dyn Read>,
    ) -> io::Result<CompiledFile> {
        let hash = *expected.id.as_bytes();
        let mut copy = blob::Checked::new(expected.len, copy, blake3::Hasher::new(), hash);
        let mut needs = [0; 8];
        copy.read_exact(&mut needs)?;
        let mut incoming = self.incoming(id, Needs::from_bits(u64::from_le_bytes(needs)))?;
        let mut piece = vec![0; PIECE_BYTES];
        loop {
            match copy.read(&mut piece)? {
                0 => return incoming.finish(),
                len => incoming.write(&piece[..len])?,
            }
        }
    }

    fn incoming(&self, id: BlobId, needs: Needs) -> io::Result<CompiledFileWriter> {
        let key = self.key(id).expect("a child has reported it");
        match &self.disk {
            Some(disk) => disk.incoming(key, needs),
            None => CompiledFileWriter::unnamed(key, needs),
        }
    }

    fn set_progress(&self, program: BlobId, percent: u8) {
        *self.lock_compiling() = Some(Compiling { program, percent });
    }

    /// Checks a program. If it is not compiled yet, a compiler checks its bytes, but does not
    /// compile them. For callers outside the executor's threads, who wait for the answer.
    pub(super) fn check(&self, id: BlobId, load: &Load) -> Result<Checked, LoadError> {
        let _one_at_a_time = self
            .outside_caller
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let wait = Wait::until(self.compile_deadline(id));
        self.probe(&wait).map_err(no_compiler)?;
        let compiled = self.get(id);
        Ok(Checked {
            is_compiled: compiled.is_some(),
            needs: match compiled {
                Some(file) => file.needs(),
                None => self.ask_compiler(id, load(id)?, &wait, check)?,
            },
        })
    }

    /// The deadline for a compiler that is started now, including the time it may take to start.
    pub(super) fn compile_deadline(&self, id: BlobId) -> Instant {
        Instant::now() + super::launch::START_WAIT + self.compile_time_of(id)
    }

    fn compile_time_of(&self, id: BlobId) -> Duration {
        if (self.is_builtin)(id) {
            FOREVER
        } else {
            self.compile_time
        }
    }

    fn key(&self, id: BlobId) -> Option<CacheKey> {
        Some(CacheKey {
            engine: *self.fingerprint.get()?,
            id,
        })
    }

    fn open_file(&self, id: BlobId) -> Option<Arc<CompiledFile>> {
        self.disk.as_ref()?.get(self.key(id)?).map(Arc::new)
    }

    /// Starts a compiler for a program. `exchange` sends it one request and receives the answer.
    fn ask_compiler<T>(
        &self,
        id: BlobId,
        wasm: Blob,
        wait: &Wait<'_>,
        exchange: impl FnOnce(&mut Link, Wasm, &Wait<'_>) -> Exchange<T>,
    ) -> Result<T, LoadError> {
        let wasm = Wasm::new(id, wasm)?;
        let is_builtin = (self.is_builtin)(id);
        let mut launch = self.launch.clone();
        let mut cpu_s = cpu_s_of(wasm.len);
        if is_builtin {
            launch.compiler_bytes = self.builtin_compile_memory;
            cpu_s = 0;
        }
        let mut link = self
            .start(&launch, Role::Compiler, cpu_s, wait)
            .map_err(no_compiler)?;
        let wait = wait.at_most(self.compile_time_of(id));
        let answer = exchange(&mut link, wasm, &wait);
        // Our limit on processor time kills too. Far below it, the program is not to blame.
        let was_killed = matches!(answer, Err(LinkError::Died(_)))
            && link.was_killed_before(Duration::from_secs(cpu_s / 2));
        let end = link.terminate();
        let answer = answer.map_err(|error| {
            tracing::warn!(
                program = %id.short(),
                %error,
                end,
                "checking or compiling a program failed"
            );
            match error {
                _ if was_killed => {
                    ProgramError::NoCompiler("the system killed the compiler".into()).into()
                }
                LinkError::Interrupted | LinkError::Abandoned => {
                    ProgramError::NoCompiler(error.to_string()).into()
                }
                LinkError::Died(_) if is_builtin => {
                    self.lack_of_memory("its compiler ended early, probably for lack of memory")
                }
                LinkError::TimedOut | LinkError::Died(_) | LinkError::StoreFailed(_) => {
                    ProgramError::TooExpensive.into()
                }
                LinkError::ReadFailed(error) => read_error(id, error),
            }
        })?;
        Ok(answer?)
    }

    /// Why a built-in program is not compiled, and what its user can do.
    fn lack_of_memory(&self, cause: &str) -> LoadError {
        let why = format!(
            "{cause}. It may use {} MiB: close other programs, and run `pocketmesh programs \
             --compile` once, which `provide.memory` does not limit",
            self.builtin_compile_memory >> 20
        );
        ProgramError::NoCompiler(why).into()
    }

    /// Has a program compiled, and writes its code to a file.
    fn compile(
        &self,
        kind: u8,
        link: &mut Link,
        wasm: Wasm,
        wait: &Wait<'_>,
    ) -> Exchange<CompiledFile> {
        let id = wasm.id;
        let code_max = CODE_BYTES_PER_BYTE
            .saturating_mul(wasm.len)
            .saturating_add(CODE_BYTES_LEAST)
            .min(CODE_BYTES_MAX);
        wasm.send(kind, link, wait)?;
        let mut percent = 0;
        let (needs, code_len) = loop {
            self.set_progress(id, percent);
            let (frame, bulk_len) = link.receive_head(code_max as usize, wait)?;
            match (frame.kind, bulk_len) {
                (answer::kind::PROGRESS, 0) => {
                    percent = answer::decode_progress(frame.fields(), percent)?;
                }
                (answer::kind::COMPILED, 1..) => {
                    break (answer::decode_needs(frame.fields())?, bulk_len);
                }
                (answer::kind::UNFIT, _) => return Ok(Err(answer::decode_unfit(frame.fields())?)),
                _ => return Err(LinkError::Died("it sent an unexpected answer".into())),
            }
        };
        let mut incoming = self.incoming(id, needs);
        let mut left = code_len;
        while left > 0 {
            let piece = link.receive_piece(left, wait)?;
            left -= piece.len();
            incoming = incoming.and_then(|mut incoming| incoming.write(piece).map(|()| incoming));
        }
        let stored = incoming.and_then(CompiledFileWriter::finish);
        Ok(stored.map_err(|error| {
            ProgramError::Device(format!("failed to store the compiled program: {error}"))
        }))
    }
}

/// The end of an exchange with a compiler, which may refuse the program.
type Exchange<T> = Result<Result<T, ProgramError>, LinkError>;

/// Has a program checked without compiling it.
fn check(link: &mut Link, wasm: Wasm, wait: &Wait<'_>) -> Exchange<Needs> {
    wasm.send(request::kind::CHECK, link, wait)?;
    let frame = link.receive(wait)?;
    match frame.kind {
        answer::kind::FIT => Ok(Ok(answer::decode_needs(frame.fields())?)),
        answer::kind::UNFIT => Ok(Err(answer::decode_unfit(frame.fields())?)),
        _ => Err(LinkError::Died("it sent an unexpected answer".into())),
    }
}

fn no_compiler(error: LaunchError) -> ProgramError {
    ProgramError::Device(format!("no compiler could be started ({error})"))
}

/// A program whose first bytes have been examined.
struct Wasm {
    id: BlobId,
    len: u64,
    bytes: Box<dyn Read>,
}

impl Wasm {
    fn new(id: BlobId, blob: Blob) -> Result<Self, LoadError> {
        let len = blob.len();
        let mut bytes = blob.checked(blake3::Hasher::new(), *id.as_bytes());
        let mut beginning = Vec::new();
        let read = bytes
            .by_ref()
            .take(BEGINNING_BYTES)
            .read_to_end(&mut beginning);
        read.map_err(|error| read_error(id, error))?;
        if let Err(unfit) = program::check_beginning(len, &beginning) {
            // First verify the hash: the error must not blame a program for bytes that are not its
            // own.
            io::copy(&mut bytes, &mut io::sink()).map_err(|error| read_error(id, error))?;
            return Err(unfit.into());
        }
        Ok(Self {
            id,
            len,
            bytes: Box::new(io::Cursor::new(beginning).chain(bytes)),
        })
    }

    /// Sends the program to a compiler, as the bulk of a request of this kind.
    fn send(self, kind: u8, link: &mut Link, wait: &Wait<'_>) -> Result<(), LinkError> {
        link.push_from(kind, &Head::default(), self.len, self.bytes, wait)?;
        link.flush(wait)
    }
}

/// Why a program could not be read to its end.
fn read_error(id: BlobId, error: io::Error) -> LoadError {
    match error.kind() {
        io::ErrorKind::InvalidData => LoadError::WrongBytes(id),
        _ => LoadError::Read(error),
    }
}

/// How much processor time a compiler may use for a program, in seconds.
///
/// Large real programs take 3 s per mebibyte on a desktop, and several times that on a phone.
/// Programs written to exhaust the compiler take minutes, whatever their size.
fn cpu_s_of(wasm_len: u64) -> u64 {
    COMPILE_CPU_S + COMPILE_CPU_S_PER_MIB * (wasm_len >> 20)
}
