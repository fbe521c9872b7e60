//! A mesh of daemons in this process, each with a data folder of its own.

use futures::StreamExt;
use pocketmesh_api::endpoint::{ClientInput, ClientOutput, Endpoint};
use pocketmesh_api::job::{DESCRIBE_JOB, FOLLOW_JOB};
use pocketmesh_api::result::{FOLLOW_STDOUT, GET_STDOUT};
use pocketmesh_api::{
    Chunk, Chunks, Client, Input, JobSummary, Limits, ResultScope, SubmitJob, Update,
};
use pocketmesh_api::{blob::PUT_BLOB, status::GET_STATUS, submit::SUBMIT_JOB};
use pocketmesh_home::{Home, InitOptions};
use pocketmesh_host::Service;
use pocketmesh_node::{Custody, Options, Ready, Relay, RunError, WrapExecutor, lock_folder, run};
use pocketmesh_sandbox::sabotage::{Sabotage, Saboteur};
use pocketmesh_types::{BlobId, PeerId, Policy};
use std::{ops::Range, path::PathBuf, time::Duration};
use tempfile::TempDir;
use tokio::{sync::oneshot, task::JoinHandle};

/// A safety net. No passing test waits this long.
pub const LIMIT: Duration = Duration::from_secs(120);

/// One of our guest programs with an empty custom section. So it is not built in, and has to travel.
pub fn guest(name: &str) -> Vec<u8> {
    let path =
        PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("../../guests/wasm/{name}.wasm"));
    [std::fs::read(path).expect("a built guest"), vec![0, 1, 0]].concat()
}

/// A job with two replicas.
pub fn job(program: BlobId, input: Input, args: &[&str]) -> SubmitJob {
    SubmitJob {
        name: "test".into(),
        program,
        args: args.iter().map(|&arg| arg.into()).collect(),
        env: vec![],
        input,
        files: vec![],
        input_name: String::new(),
        folder: None,
        reduce: None,
        check: None,
        ok_codes: vec![],
        native: None,
        retries: None,
        exclude: Vec::new(),
        stream: false,
        verification: Policy::Replicas(2),
        max_price: None,
        per_gib: None,
        budget: None,
        limits: Limits::default(),
        mesh: true,
        fleet_only: None,
        trusted_only: false,
        check_trusted: false,
        assume_independent: false,
        answer_risk: None,
        step: None,
        deadline_ms: None,
        max_failures: None,
        require: Default::default(),
    }
}

/// The same with a task for each number of a range.
pub fn range_job(program: BlobId, Range { start, end }: Range<u64>, args: &[&str]) -> SubmitJob {
    job(program, Input::Range { start, end }, args)
}

/// Waits for something, for at most `LIMIT`.
pub async fn within<T>(what: &str, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(LIMIT, future).await.expect(what)
}

/// A running daemon.
pub struct Daemon {
    pub ready: Ready,
    pub folder: TempDir,
    stop: oneshot::Sender<()>,
    ended: JoinHandle<Result<(), RunError>>,
}

/// Configures a data folder to run programs in this process, because a test's binary cannot start
/// executors.
fn in_process(home: &Home) -> Home {
    let text = std::fs::read_to_string(home.config_path()).expect("a configuration");
    let text = text.replace("# executor = \"sealed\"", "executor = \"in-process\"");
    std::fs::write(home.config_path(), text).expect("written");
    Home::open(home.dir()).expect("a data folder")
}

/// Starts a daemon that listens nowhere, so that it needs the relay at this address.
pub async fn start_hidden(relay: String) -> Daemon {
    let folder = tempfile::tempdir().expect("a folder");
    let dir = folder.path().join("peer");
    let config = "network = 'test'\nlisten = []\nsandbox.executor = 'in-process'";
    std::fs::create_dir(&dir).expect("a folder");
    std::fs::write(dir.join("config.toml"), config).expect("written");
    start(folder, vec![relay], false).await
}

/// Starts a daemon in a folder.
pub async fn start(folder: TempDir, bootstrap: Vec<String>, sabotage: bool) -> Daemon {
    let dir = folder.path().join("peer");
    let network = Some("test".into());
    let options = InitOptions {
        network,
        ..InitOptions::default()
    };
    let home = Home::open(&dir).or_else(|_| Home::init(&dir, options));
    let home = in_process(&home.expect("a data folder"));
    let me = home.seed().expect("a key").peer();
    let patience = tokio::time::Instant::now() + LIMIT;
    loop {
        let wrong: WrapExecutor = Box::new(move |executor, loader| {
            Saboteur::new(Sabotage::Wrong, me).wrap(executor, loader)
        });
        let options = Options {
            services: vec![Relay::declaration(), Custody::declaration()],
            home: home.clone(),
            lock: lock_folder(home.dir()).await.expect("a free folder"),
            listen: Vec::from_iter(
                home.config()
                    .listen
                    .first()
                    .map(|_| "/ip4/127.0.0.1/tcp/0".into()),
            ),
            bootstrap: bootstrap.clone(),
            mdns: false,
            dedicated: true,
            wrap_executor: sabotage.then_some(wrong),
        };
        let (stop, stopped) = oneshot::channel();
        let (tell, ready) = oneshot::channel();
        let on_ready = move |ready: &Ready| drop(tell.send(ready.clone()));
        let stopped = Box::pin(async move { drop(stopped.await) });
        let ended = tokio::spawn(run(options, Box::new(on_ready), stopped));
        if let Ok(ready) = tokio::time::timeout(LIMIT, ready).await.expect("in time") {
            return Daemon {
                ready,
                folder,
                stop,
                ended,
            };
        }
        match ended.await.expect("no panic") {
            // Tasks of a previous daemon may outlive it in this process, and keep its index open
            // until they end.
            Err(RunError::Index(_)) if tokio::time::Instant::now() < patience => {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            other => panic!("the daemon does not start: {other:?}"),
        }
    }
}

impl Daemon {
    /// Stops the daemon, and returns its folder.
    pub async fn stop(self) -> TempDir {
        drop(self.stop);
        self.ended.await.expect("no panic").expect("a good end");
        self.folder
    }
}

/// Daemons that all know the address of the first one.
pub struct Mesh {
    pub daemons: Vec<Daemon>,
}

impl Mesh {
    /// Starts honest daemons.
    pub async fn start(count: usize) -> Self {
        Self::start_with(count, |_| false).await
    }

    /// Starts daemons, some of which are saboteurs. Returns when all of them are connected.
    pub async fn start_with(count: usize, sabotage: impl Fn(usize) -> bool) -> Self {
        let mut daemons: Vec<Daemon> = Vec::new();
        for number in 0..count {
            let bootstrap = daemons
                .first()
                .map(|first| first.ready.addresses[0].clone());
            let folder = tempfile::tempdir().expect("a folder");
            daemons.push(start(folder, bootstrap.into_iter().collect(), sabotage(number)).await);
        }
        let mesh = Self { daemons };
        mesh.all_connected().await;
        mesh
    }

    /// Waits until all daemons are connected.
    pub async fn all_connected(&self) {
        let wanted = self.daemons.len() - 1;
        let all = async {
            for number in 0..self.daemons.len() {
                while self.ask(number, GET_STATUS, ()).await.peers < wanted as u32 {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
        };
        within("all peers find each other", all).await;
    }

    pub fn client(&self, number: usize) -> Client {
        Client::new(
            &self.daemons[number].ready.socket,
            self.daemons[number].folder.path(),
        )
    }

    /// Sends a request that must succeed to a daemon.
    pub async fn ask<I: ClientInput, O: ClientOutput>(
        &self,
        number: usize,
        endpoint: Endpoint<I, O>,
        input: I::Given<'_>,
    ) -> O::Received {
        let reply = self.client(number).call(endpoint, input).await;
        reply.expect("an answer")
    }

    /// The address of each daemon.
    pub fn addresses(&self) -> Vec<String> {
        self.daemons
            .iter()
            .map(|daemon| daemon.ready.addresses[0].clone())
            .collect()
    }

    /// The id of a daemon's peer.
    pub fn peer(&self, number: usize) -> PeerId {
        self.daemons[number].ready.peer
    }

    /// Uploads a blob to a daemon.
    pub async fn upload(&self, number: usize, bytes: &[u8]) -> BlobId {
        let chunks = futures::stream::iter([Ok(Chunk::copy_from_slice(bytes))]).boxed();
        self.ask(number, PUT_BLOB, chunks).await.id
    }

    /// The final output of a job.
    pub async fn stdout(&self, number: usize, id: &str) -> Vec<u8> {
        joined(self.ask(number, GET_STDOUT, (id, ResultScope::Final)).await).await
    }

    /// Runs a job to its end. Returns its last summary and its standard output.
    pub async fn run(&self, number: usize, job: SubmitJob) -> (JobSummary, Vec<u8>) {
        let client = self.client(number);
        let id = self.ask(number, SUBMIT_JOB, &job).await.id.to_string();
        let live = client.call(FOLLOW_STDOUT, &id).await.expect("a stream");
        let (summary, live) = tokio::join!(finish(&client, &id), joined(live));
        let stdout = self.stdout(number, &id).await;
        let expected: &[u8] = if job.reduce.is_some() { &[] } else { &stdout };
        assert!(live == expected, "the live output differs");
        (summary, stdout)
    }
}

/// All bytes of a download.
pub async fn joined(chunks: Chunks) -> Vec<u8> {
    chunks
        .map(|chunk| chunk.expect("bytes").to_vec())
        .concat()
        .await
}

/// Follows a job to its end, and returns its last summary.
pub async fn finish(client: &Client, id: &str) -> JobSummary {
    let follow = async {
        let mut updates = client.call(FOLLOW_JOB, id).await.expect("updates");
        let mut last = None;
        while let Some(update) = updates.next().await {
            if let Update::Progress(summary) = update.expect("an update") {
                last = Some(summary);
            }
        }
        last.expect("at least one snapshot")
    };
    match tokio::time::timeout(LIMIT, follow).await {
        Ok(summary) => summary,
        Err(_) => panic!(
            "not finished in time: {:#?}",
            client.call(DESCRIBE_JOB, id).await
        ),
    }
}
