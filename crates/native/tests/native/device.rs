//! A runner with a data folder, and blobs in memory.

use parking_lot::Mutex;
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
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    sync::{
        Arc, Weak,
        mpsc::{Receiver, sync_channel},
    },
    thread,
    time::{Duration, Instant},
};
use tempfile::TempDir;

/// Only a test that has failed waits so long.
pub const PATIENCE: Duration = Duration::from_secs(60);

static BLOBS: Mutex<BTreeMap<BlobId, Vec<u8>>> = Mutex::new(BTreeMap::new());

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
    pub leases: Leases,
    /// While a test holds it, no device sends a long message.
    pub outage: Mutex<()>,
    /// The bytes that each device has served.
    pub served: Mutex<BTreeMap<PeerId, u64>>,
}

/// The way of one device into the network.
struct Port(Arc<Network>, PeerId);

/// The serving end of a stream.
struct Counted(UnixStream, Port);

impl Peers for Port {
    fn connect(&self, peer: PeerId) -> io::Result<Box<dyn Connection>> {
        let folders = self.0.devices.lock().get(&peer).and_then(Weak::upgrade);
        let folders = folders.ok_or(io::ErrorKind::NotConnected)?;
        let (ours, theirs) = UnixStream::pair()?;
        let mut theirs = Counted(theirs, Self(Arc::clone(&self.0), peer));
        let (network, asker) = (Arc::clone(&self.0), self.1);
        thread::spawn(move || folders.serve(&mut theirs, asker, &network.leases));
        Ok(Box::new(ours))
    }
}

impl Read for Counted {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for Counted {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Port(network, peer) = &self.1;
        *network.served.lock().entry(*peer).or_default() += bytes.len() as u64;
        if bytes.len() > 64 << 10 {
            drop(network.outage.lock());
        }
        self.0.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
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
        let port = Port(Arc::clone(network), id);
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
