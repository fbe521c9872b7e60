//! A runner with a data folder, and blobs in memory.

use futures::future::BoxFuture;
use parking_lot::Mutex;
use pocketmesh_blobs::Uplink;
use pocketmesh_native::{
    Blobs, Ended, Lane, Runner, Setup, Task,
    loans::Loan,
    sent::{Connection, Folders, Leases, Peers},
};
use pocketmesh_types::{BlobId, Exit, Folder, JobId, Native, Output, PeerId, TaskIndex, TaskInput};
use std::{
    collections::BTreeMap,
    env, fs,
    io::{self, Cursor, Read, Write},
    net::Shutdown,
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    sync::{
        Arc, LazyLock, Weak,
        mpsc::{Receiver, sync_channel},
    },
    thread,
    time::{Duration, Instant},
};
use tempfile::TempDir;
use tokio::runtime::{Handle, Runtime};
use tokio_util::compat::TokioAsyncReadCompatExt;

/// Only a test that has failed waits so long.
pub const PATIENCE: Duration = Duration::from_secs(60);

static BLOBS: Mutex<BTreeMap<BlobId, Vec<u8>>> = Mutex::new(BTreeMap::new());

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());

pub struct Memory;

impl Blobs for Memory {
    fn open(&self, id: BlobId) -> io::Result<Box<dyn Read>> {
        let bytes = BLOBS.lock().get(&id).cloned();
        Ok(Box::new(Cursor::new(bytes.ok_or(io::ErrorKind::NotFound)?)))
    }

    fn folder(&self, list: Output) -> io::Result<Folder> {
        if list.len == 0 {
            return Ok(Folder::default());
        }
        Ok(Folder::from_text(&io::read_to_string(self.open(list.id)?)?).unwrap())
    }

    fn name_input(&self, command: &[String], _: Output, _: TaskIndex) -> io::Result<Vec<String>> {
        Ok(command.into())
    }

    fn save(&self, reader: &mut dyn Read, _: u64) -> io::Result<Output> {
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes)?;
        let output = Output::of(&bytes);
        BLOBS.lock().insert(output.id, bytes);
        Ok(output)
    }

    fn quota(&self) -> u64 {
        64 << 20
    }
}

/// Devices that reach each other through pairs of sockets.
#[derive(Default)]
pub struct Network {
    devices: Mutex<BTreeMap<PeerId, Weak<Folders>>>,
    /// Every device has a lease for each of these jobs.
    pub leases: Arc<Leases>,
    /// While a test holds it, no device serves more than 1 MiB.
    pub outage: Mutex<()>,
    /// The bytes that each device has served.
    pub served: Mutex<BTreeMap<PeerId, u64>>,
}

impl Network {
    /// A stream from `asker` to `peer`.
    pub fn connect(self: &Arc<Self>, asker: PeerId, peer: PeerId) -> io::Result<UnixStream> {
        let folders = self.devices.lock().get(&peer).and_then(Weak::upgrade);
        let folders = folders.ok_or(io::ErrorKind::NotConnected)?;
        let ((ours, near), (far, theirs)) = (UnixStream::pair()?, UnixStream::pair()?);
        RUNTIME.spawn(folders.serve(without_blocking(theirs)?, asker, Arc::clone(&self.leases)));
        let (requests, to_server) = (near.try_clone()?, far.try_clone()?);
        thread::spawn(move || relay(&requests, &to_server, |_| {}));
        let network = Arc::clone(self);
        thread::spawn(move || relay(&far, &near, |bytes| network.count(peer, bytes)));
        Ok(ours)
    }

    fn count(&self, server: PeerId, bytes: usize) {
        let mut served = self.served.lock();
        let all = served.entry(server).or_default();
        *all += bytes as u64;
        if *all > 1 << 20 {
            drop(served);
            drop(self.outage.lock());
        }
    }
}

/// Passes bytes on until either end hangs up.
fn relay(mut from: &UnixStream, mut to: &UnixStream, before_each: impl Fn(usize)) {
    let mut buffer = vec![0; 64 << 10];
    while let Ok(len @ 1..) = from.read(&mut buffer) {
        before_each(len);
        if to.write_all(&buffer[..len]).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Write);
    let _ = from.shutdown(Shutdown::Read);
}

fn without_blocking(stream: UnixStream) -> io::Result<Box<dyn Connection>> {
    let _runtime = RUNTIME.enter();
    stream.set_nonblocking(true)?;
    Ok(Box::new(tokio::net::UnixStream::from_std(stream)?.compat()))
}

/// The way of one device into the network.
struct Port(Arc<Network>, PeerId, Uplink);

impl Peers for Port {
    fn connect(&self, peer: PeerId) -> BoxFuture<'_, io::Result<Box<dyn Connection>>> {
        Box::pin(async move { without_blocking(self.0.connect(self.1, peer)?) })
    }

    fn uplink(&self) -> Uplink {
        self.2.clone()
    }

    fn runtime(&self) -> &Handle {
        RUNTIME.handle()
    }
}

pub struct Device {
    pub id: PeerId,
    pub runner: Runner,
    pub done: Receiver<(u64, io::Result<Ended>)>,
    root: TempDir,
}

impl Device {
    /// Its data folder is `lent/data`, inside the folder that [`Self::loan`] names.
    pub fn new() -> Self {
        Self::in_network(&Arc::default(), 1, &env::temp_dir())
    }

    /// One of several devices, with its folder on this `disk`.
    pub fn in_network(network: &Arc<Network>, number: u8, disk: &Path) -> Self {
        let id = PeerId([number; 32]);
        let root = tempfile::tempdir_in(disk).unwrap();
        let dir = root.path().join("lent/data");
        fs::create_dir_all(&dir).unwrap();
        let (report, done) = sync_channel(8);
        let port = Port(Arc::clone(network), id, Uplink::default());
        let runner = Runner::new(
            &dir,
            id,
            Memory,
            port,
            |path| path.ends_with("lent/data"),
            move |id, ended| {
                let _ = report.send((id, ended));
            },
        );
        runner.set_cores(Lane::Members, 2);
        network
            .devices
            .lock()
            .insert(id, Arc::downgrade(runner.folders()));
        Self {
            id,
            runner,
            done,
            root,
        }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    pub fn loan(&self) -> Loan {
        Loan {
            folders: vec![self.path("lent")],
            ..Loan::default()
        }
    }

    /// A line of the shell, in which `$ROOT` is the device's folder.
    pub fn task(&self, line: &str, confinement: Option<Loan>) -> Task {
        Task {
            job: JobId::default(),
            index: 0,
            setup: Setup {
                requester: PeerId([1; 32]),
                native: Native::default(),
                env: vec![("ROOT".into(), self.root.path().display().to_string())],
                files: Output::default(),
                confinement,
            },
            command: ["sh", "-c", line].map(Into::into).into(),
            named_input: None,
            stdin: TaskInput::None,
            input_name: String::new(),
            limits: Native::default_limits(),
            tap: None,
            memory: None,
            memory_share: 1 << 30,
            checkpoint: Output::default(),
            on_checkpoint: None,
            folder_bytes_max: Native::default_limits().output,
        }
    }

    pub fn confined(&self, line: &str) -> Task {
        self.task(line, Some(Loan::default()))
    }

    /// Both streams of the task, as an error unless its exit code is 0.
    pub fn run(&self, task: Task) -> Result<String, String> {
        let ended = self.end_of(task).unwrap();
        let streams = ended.inline.iter();
        let text = streams
            .map(|bytes| String::from_utf8_lossy(bytes))
            .collect();
        if ended.outcome.exit == Exit::Code(0) {
            Ok(text)
        } else {
            Err(text)
        }
    }

    #[track_caller]
    pub fn assert_fails(&self, task: Task, reason: &str) {
        let text = self.run(task).unwrap_err();
        assert!(text.lines().last().unwrap().contains(reason), "{text}");
    }

    #[track_caller]
    pub fn assert_lacks(&self, task: Task, what: &str) {
        let error = self.end_of(task).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::Unsupported);
        assert!(error.to_string().contains(what), "{error}");
    }

    pub fn end_of(&self, task: Task) -> io::Result<Ended> {
        self.runner.submit(0, Lane::Members, task);
        self.done.recv_timeout(PATIENCE).unwrap().1
    }
}

/// A line of the shell that runs this code.
pub fn python(code: &str) -> String {
    format!("python3 -c \"import ctypes, os, sys, time; from socket import *\n{code}\"")
}

#[track_caller]
pub fn wait_until(holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < PATIENCE);
        thread::park_timeout(Duration::from_millis(10));
    }
}
