//! One asker and its holders, on streams in memory. Their model writes three tokens a second apart.

use futures::{StreamExt, stream::BoxStream};
use parking_lot::Mutex;
use pocketmesh_api::{Answer, Code, Failure, SubmitJob};
use pocketmesh_io::BoxStream as Stream;
use pocketmesh_models_api::{
    Model, ModelDescription, ModelKind,
    sharing::{AskShared, AskUpdate, Basis, ChooseShared, SharedModel},
};
use pocketmesh_protocol::services::answers::TwoOwners;
use pocketmesh_sharing::{
    Asker, Audience, Delivery, Engine, Holder, Host, Permission, Policy, Ran, Share, Standing, Task,
};
use pocketmesh_types::{
    BlobId, Exit, Fuel, Hash, JobId, JobSpec, Outcome, Output, PeerId, Prefix, Tree, UnixTime,
    tree::File,
};
use pocketmesh_wire::{Key, Signer, task_receipt::Execution};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{collections::BTreeSet, io, path::Path, sync::Arc, time::Duration};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio::time::{Instant, sleep, sleep_until};
use tokio::{sync::mpsc, task::JoinSet};

pub const ASKER: PeerId = PeerId([0; 32]);
pub const SECOND: Duration = Duration::from_secs(1);
pub const PRICE: u64 = 2;

/// The daemon of a holder or of the asker.
#[derive(Default)]
pub struct Daemon {
    pub state: Mutex<State>,
    devices: Vec<Arc<Device>>,
}

#[derive(Default)]
pub struct State {
    pub models: Vec<Model>,
    /// What it writes for the second token.
    pub lie: Option<&'static str>,
    pub has_other_release: bool,
    pub is_off: bool,
    pub is_starved: bool,
    pub trusts_all: bool,
    /// Of the line between this holder and the asker.
    pub round_trip: Duration,
    /// The inputs of its tasks.
    pub begun: Vec<String>,
    pub deliveries: Vec<Delivery>,
    /// Whether it neither answers nor refuses a connection.
    pub is_asleep: bool,
    /// The bytes that it has sent.
    pub sent: Arc<AtomicUsize>,
    streams: JoinSet<io::Result<()>>,
    lines: JoinSet<io::Result<()>>,
}

pub struct Device {
    /// Its first letter is its owner.
    name: &'static str,
    pub peer: PeerId,
    pub daemon: Arc<Daemon>,
    pub holder: Holder,
}

pub struct Rig {
    pub asker: Arc<Asker>,
    pub daemon: Arc<Daemon>,
    pub model: Hash,
    _folder: TempDir,
}

/// All that a caller has got.
#[derive(Debug, Default)]
pub struct Heard {
    pub places: Vec<u32>,
    pub streamed: String,
    /// The lines before the last.
    pub early: Vec<Value>,
    pub answers: Vec<Value>,
    pub basis: Option<Basis>,
    pub failure: Option<Failure>,
}

pub fn model(weights: &str) -> Model {
    Model {
        name: "tiny".into(),
        blob: BlobId::of(weights.as_bytes()),
        len: 1000,
        added: UnixTime(0),
        lost: None,
        is_default: false,
        description: ModelDescription {
            kind: ModelKind::Generate,
            architecture: "made".into(),
            licence: None,
            parameters: 1000,
            context: 256,
            dimensions: 8,
            working_memory: 1000,
            generation: None,
            revision: None,
        },
    }
}

pub fn engine(weights: &str, price: u64) -> Engine {
    let file = model(weights).blob;
    Engine::Sandbox { file, price }
}

pub fn policy(engine: Engine, audience: Audience) -> Policy {
    let share = Share {
        engine,
        audience,
        daily_limit: None,
    };
    Policy {
        shares: [("tiny".into(), share)].into(),
        sandbox: Permission::Open,
        servers: Permission::Open,
        memory: 1 << 30,
        are_cores_taken: false,
    }
}

pub fn usual_policy() -> Policy {
    policy(engine("weights", PRICE), Audience::Members)
}

pub fn prompt(id: usize) -> String {
    json!({"prompt": "Hello", "id": id}).to_string()
}

impl Device {
    fn new(name: &'static str, folder: &Path) -> Arc<Self> {
        let key = Key::from_seed(BlobId::of(name.as_bytes()).as_bytes());
        let daemon = Arc::new(Daemon::default());
        daemon.state.lock().models = vec![model("weights")];
        let device = Self {
            name,
            peer: key.peer(),
            holder: Holder::new(daemon.clone(), key.into(), &folder.join(name)),
            daemon,
        };
        device.holder.enforce(usual_policy());
        device.into()
    }

    pub fn kill(&self) {
        let mut state = self.daemon.state.lock();
        state.is_off = true;
        state.streams.abort_all();
    }

    /// Its streams break, but it goes on. It needs a round trip above 0.
    pub fn lose_line(&self) {
        let mut state = self.daemon.state.lock();
        state.is_off = true;
        state.lines.abort_all();
    }

    pub fn tasks(&self) -> usize {
        self.daemon.state.lock().begun.len()
    }
}

impl Rig {
    /// The asker has not chosen their model yet.
    pub fn unchosen(names: &[&'static str]) -> Self {
        pocketmesh_io::simulate_on_this_thread();
        let _folder = tempfile::tempdir().expect("a folder");
        let devices = names.iter().map(|name| Device::new(name, _folder.path()));
        let daemon = Arc::new(Daemon {
            devices: devices.collect(),
            ..Daemon::default()
        });
        Self {
            asker: Asker::new(daemon.clone(), &TwoOwners, _folder.path()).into(),
            daemon,
            model: Hash::default(),
            _folder,
        }
    }

    pub async fn new(names: &[&'static str]) -> Self {
        let mut rig = Self::unchosen(names);
        rig.choose().await;
        rig
    }

    pub async fn trusting(names: &[&'static str]) -> Self {
        let rig = Self::new(names).await;
        rig.daemon.state.lock().trusts_all = true;
        rig
    }

    pub async fn list(&self) -> Vec<SharedModel> {
        self.asker.list(true).await.expect("a list")
    }

    /// Chooses the first model, with all its holders.
    pub async fn choose(&mut self) {
        let SharedModel { id, holders, .. } = self.list().await.remove(0);
        let holders = holders.iter().map(|it| it.peer).collect();
        let request = ChooseShared {
            id,
            holders,
            price_max: Some(PRICE),
        };
        let chosen = self.asker.choose(request).await;
        self.model = chosen.expect("it is offered").id;
    }

    pub fn devices(&self) -> &[Arc<Device>] {
        &self.daemon.devices
    }

    pub fn request(&self, lines: Vec<String>) -> AskShared {
        AskShared {
            model: self.model,
            job: JobId(BlobId::of(lines.concat().as_bytes()).0),
            first: 0,
            lines,
            defaults: None,
            stream: true,
            fleet_only: None,
            route: None,
        }
    }

    pub async fn start(&self, request: AskShared) -> BoxStream<'static, AskUpdate> {
        let updates = Arc::clone(&self.asker).ask(request).await;
        updates.expect("the request is valid")
    }

    pub async fn ask(&self, line: String) -> Heard {
        self.hear(self.request(vec![line])).await
    }

    pub async fn hear(&self, request: AskShared) -> Heard {
        let parse = |line: &String| serde_json::from_str::<Value>(line).expect("JSON");
        let mut updates = self.start(request).await;
        let mut heard = Heard::default();
        while let Some(update) = updates.next().await {
            match update {
                AskUpdate::Queued { place } => heard.places.push(place),
                AskUpdate::Token { line } => {
                    heard.streamed.extend(parse(&line)["text"].as_str());
                    heard.early.push(parse(&line));
                }
                AskUpdate::Failed { error } => heard.failure = Some(error),
                AskUpdate::Answered { lines, basis } => {
                    heard.answers.extend(lines.iter().map(parse));
                    basis.add_to(&mut heard.basis);
                }
            }
        }
        heard
    }
}

impl Heard {
    #[track_caller]
    pub fn assert_failed(&self, words: &str) {
        let has_words = self.failure.iter().any(|it| it.message.contains(words));
        assert!(has_words && self.answers.is_empty(), "{self:?}");
    }
}

#[async_trait::async_trait]
impl Host for Daemon {
    async fn open(&self, peer: PeerId) -> io::Result<Stream> {
        let device = self.devices.iter().find(|it| it.peer == peer);
        let device = device.expect("a known peer");
        if device.daemon.state.lock().is_asleep {
            std::future::pending::<()>().await;
        }
        let mut state = device.daemon.state.lock();
        if state.is_off {
            return Err(io::ErrorKind::NotConnected.into());
        }
        let (ours, mut theirs) = duplex(4096);
        if !state.round_trip.is_zero() {
            theirs = behind_line(theirs, &mut state);
        }
        let device = Arc::clone(device);
        let serve = async move { device.holder.serve(ASKER, Box::new(theirs)).await };
        state.streams.spawn(serve);
        Ok(Box::new(ours))
    }

    async fn search(&self) -> BTreeSet<PeerId> {
        self.devices.iter().map(|it| it.peer).collect()
    }

    async fn standing(&self, peer: PeerId) -> Standing {
        let device = self.devices.iter().find(|it| it.peer == peer);
        let name = device.map_or("phone", |it| it.name);
        Standing {
            name: name.into(),
            owner: Some(Prefix::V4([name.as_bytes()[0]; 3])),
            is_member: true,
            is_admitted: true,
            is_trusted: self.state.lock().trusts_all,
            ..Standing::default()
        }
    }

    async fn models(&self) -> Answer<Vec<Model>> {
        Ok(self.state.lock().models.clone())
    }

    async fn run(&self, task: Task) -> Answer<Ran> {
        let input = String::from_utf8_lossy(&task.input);
        self.state.lock().begun.push(input.to_string());
        if self.state.lock().is_starved {
            return Err(Failure::new(Code::Busy, "other programs take all cores"));
        }
        let tokens = ["a", self.state.lock().lie.unwrap_or("b"), "c"];
        let mut stdout = String::new();
        for line in input.lines() {
            for token in tokens {
                stdout += &format!("{{\"token\":1,\"text\":\"{token}\"}}\n");
                (task.on_output)(0, stdout.as_bytes());
                sleep(SECOND).await;
            }
            let line: Value = serde_json::from_str(line).expect("JSON");
            let last = json!({"id": line["id"], "text": tokens.concat(), "prompt_tokens": 7});
            stdout += &format!("{last}\n");
        }
        let mut job = spec_of(task.job);
        if self.state.lock().has_other_release {
            job.program = BlobId::of(b"another program");
        }
        let outcome = outcome(&stdout);
        Ok(Ran {
            execution: Execution { job, outcome },
            stdout: stdout.into(),
            stderr: Vec::new(),
        })
    }

    async fn on_served(&self, delivery: Delivery) {
        self.state.lock().deliveries.push(delivery);
    }

    async fn on_received(&self, delivery: Delivery) {
        self.state.lock().deliveries.push(delivery);
    }
}

/// The same stream, with a delay in each direction.
fn behind_line(stream: DuplexStream, state: &mut State) -> DuplexStream {
    let delay = state.round_trip / 2;
    let sent = Arc::clone(&state.sent);
    let (line, far_end) = duplex(4096);
    let (from_stream, to_stream) = split(stream);
    let (from_line, to_line) = split(line);
    state
        .lines
        .spawn(carry(from_stream, to_line, delay, Arc::default()));
    state.lines.spawn(carry(from_line, to_stream, delay, sent));
    far_end
}

async fn carry(
    mut from: ReadHalf<DuplexStream>,
    mut to: WriteHalf<DuplexStream>,
    delay: Duration,
    count: Arc<AtomicUsize>,
) -> io::Result<()> {
    let (sent, mut under_way) = mpsc::channel(64);
    let read = async move {
        let mut bytes = Vec::new();
        while from.read_buf(&mut bytes).await? > 0 {
            count.fetch_add(bytes.len(), Ordering::Relaxed);
            let piece = (Instant::now() + delay, std::mem::take(&mut bytes));
            sent.send(piece).await.map_err(io::Error::other)?;
        }
        Ok(())
    };
    let write = async move {
        while let Some((arrival, bytes)) = under_way.recv().await {
            sleep_until(arrival).await;
            to.write_all(&bytes).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}

fn spec_of(job: SubmitJob) -> JobSpec {
    let files = job.files.into_iter().map(|file| File {
        path: file.path,
        content: Output {
            id: file.blob,
            len: file.len,
        },
    });
    let files = Tree::new(files.collect()).expect("valid paths");
    JobSpec {
        program: job.program,
        program_len: 1,
        name: job.name,
        args: job.args,
        env: job.env,
        files: Output::of(files.to_text().as_bytes()),
        inputs: Output::default(),
        input_name: String::new(),
        folder: None,
        tasks: 1,
        first_index: 0,
        check: None,
        stream: false,
        ok_codes: Vec::new(),
        native: None,
        limits: job.limits.resolve(),
        policy: pocketmesh_types::Policy::Replicas(1),
        max_price: Default::default(),
        per_gib: Default::default(),
        budget: None,
        profile: Default::default(),
        epoch: UnixTime(0),
        nonce: [0; 16],
    }
}

fn outcome(stdout: &str) -> Outcome {
    Outcome {
        exit: Exit::Code(0),
        fuel: Fuel(1),
        stdout: Output::of(stdout.as_bytes()),
        stderr: Output::of(&[]),
        files: Output::of(&[]),
        files_bytes: 0,
    }
}
