//! Writes the folder of a job's result: the standard output, what each task left behind, the report
//! and the receipts. What a job returns goes to its own paths instead: see [`returned`].

mod arranged;
pub mod misses;
pub mod returned;
mod stdout;
pub mod task_files;

use crate::{args::Layout, layout::Outputs};
use arranged::Names;
use futures::{StreamExt, stream};
use misses::Misses;
use pocketmesh_api::result::{GET_RECEIPTS, GET_REPORT, GET_STDOUT, LIST_FILES};
use pocketmesh_api::task::GET_TASK_STREAM;
use pocketmesh_api::{
    Attached, Chunks, Client, ClientError, JobState, Report, ResultScope, RunResult, TaskStream,
};
use pocketmesh_cli::{
    outcome::Error,
    system::fresh_folder::{FreshFolder, NewFile},
};
use pocketmesh_io::{Spawned, spawn};
use returned::is_returned;
use std::path::Path;
use stdout::Stdout;
use task_files::{EntryWriter, STDOUT, save};

/// How the result was computed and checked.
pub const REPORT: &str = "report.json";
/// Proof of what was paid for it.
const RECEIPTS: &str = "receipts.cbor";

/// A result folder that is being written. Dropping it removes everything.
#[derive(Debug)]
pub struct ResultFolder {
    fresh: FreshFolder,
    /// Receives the standard output while the job runs.
    live: Option<Spawned<Stdout>>,
}

impl ResultFolder {
    /// Begins a folder at `dir`, which must be empty or new.
    pub fn begin(dir: &Path) -> Result<Self, Error> {
        Ok(Self {
            fresh: FreshFolder::begin(dir)?,
            live: None,
        })
    }

    /// Where the folder will be.
    pub fn dir(&self) -> &Path {
        self.fresh.dir()
    }

    /// Writes the standard output of a running job in the background. [`write`](Self::write) then
    /// waits for the job's end, so call this only if the final result is wanted.
    pub fn follow(&mut self, client: Client, id: String) -> Result<(), Error> {
        let stdout = Stdout::new(self.fresh.create("", STDOUT)?);
        self.live = Some(spawn(stdout.follow(client, id)));
        Ok(())
    }

    /// Writes the standard output and the files of a job that is set aside, which has no report.
    pub async fn write_unreported(self, client: &Client, id: &str) -> Result<(), Error> {
        let Self { fresh, .. } = self;
        let output = client.call(GET_STDOUT, (id, ResultScope::Final)).await?;
        save(output, fresh.create("", STDOUT)?, &fresh).await?;
        write_files(
            client,
            (id, ResultScope::Final),
            &Names::default(),
            |_| false,
            &fresh,
        )
        .await?;
        fresh.finish()?;
        Ok(())
    }

    /// Fetches what is missing of a job's result, and puts the folder into its place. `sent` is
    /// what the daemon has sent with the job's end. Returned paths are left out if they `go_home`.
    pub async fn write(
        self,
        client: &Client,
        (id, which): (&str, ResultScope),
        layout: Layout,
        go_home: bool,
        sent: Option<RunResult>,
        misses: &mut Misses,
    ) -> Result<Report, Error> {
        let Self { fresh, live } = self;
        let (report, output, receipts) = sent
            .map(|sent| (Some(sent.report), sent.stdout, sent.receipts))
            .unwrap_or_default();
        // Requested first: the daemon answers when the last payments are made, so the report then
        // includes them.
        let receipts = unless_sent(receipts, client.call(GET_RECEIPTS, id)).await?;
        let report = async {
            match report {
                Some(report) => Ok(report),
                None => Ok(client.call(GET_REPORT, (id, which)).await?),
            }
        };
        let receipts = save(receipts, fresh.create("", RECEIPTS)?, &fresh);
        let (mut report, _) = tokio::try_join!(report, receipts)?;
        // A custodian could leave its own name out.
        report.custodian = client.custodian();
        misses.judge(client, which, &mut report).await?;
        let (written, names, stdout) = if layout.is_plain() {
            let mut stdout = match live {
                Some(live) => live.await.map_err(Error::failed)?,
                None => Stdout::new(fresh.create("", STDOUT)?),
            };
            let output = unless_sent(output, client.call(GET_STDOUT, (id, which)));
            let written = stdout.complete(report.stdout, output).await?;
            (written, Names::default(), Some(stdout.into_file()))
        } else {
            let outputs = Outputs::open(client, id, which).await?;
            let (written, names) = arranged::write(outputs, layout, &fresh).await?;
            report.outputs_apart = false;
            (written, names, None)
        };
        if which != ResultScope::SoFar && written != report.stdout {
            return Err(Error::failed(
                "the standard output does not have the hash in the report",
            ));
        }
        if report.files > 0 || which == ResultScope::SoFar {
            let goes_home = |index| go_home && !misses.has(index);
            let is_whole = write_files(client, (id, which), &names, goes_home, &fresh).await?;
            if !is_whole && report.state == JobState::Complete {
                report.state = JobState::Partial;
                report.message = "links that lead out of the result are left out".into();
            }
        }
        // The report says where to cut, unless a running job has got further results since.
        let joined = stdout.as_ref().filter(|_| written == report.stdout);
        write_outputs(client, id, &report, joined, &names, &fresh).await?;
        if which == ResultScope::SoFar {
            // More tasks may have become final since the report was requested.
            report.stdout = written;
        }
        if let Some(stdout) = stdout {
            fresh.close(stdout)?;
        }
        let text = serde_json::to_string_pretty(&report)
            .map_err(|error| Error::failed(format!("{REPORT}: {error}")))?;
        let mut file = fresh.create("", REPORT)?;
        file.write((text + "\n").as_bytes())?;
        fresh.close(file)?;
        fresh.finish()?;
        Ok(report)
    }
}

/// The bytes that were sent, or else those of a download.
async fn unless_sent(
    sent: Option<Attached>,
    download: impl Future<Output = Result<Chunks, ClientError>>,
) -> Result<Chunks, ClientError> {
    match sent {
        Some(Attached(bytes)) => Ok(stream::iter([Ok(bytes.into())]).boxed()),
        None => download.await,
    }
}

/// Writes the files that the tasks left, except for the returned ones of a task that `goes_home`.
/// Says whether none was left out.
async fn write_files(
    client: &Client,
    (id, which): (&str, ResultScope),
    names: &Names,
    goes_home: impl Fn(u64) -> bool,
    fresh: &FreshFolder,
) -> Result<bool, Error> {
    let mut is_whole = true;
    let mut writer = EntryWriter::new(client, fresh);
    let mut lists = client.call(LIST_FILES, (id, which)).await?;
    while let Some(mut list) = lists.next().await.transpose()? {
        let folder = names.folder(list.index);
        let go_home = goes_home(list.index);
        let roots = std::mem::take(&mut list.returned);
        for (path, entry) in task_files::entries(list) {
            if !(go_home && is_returned(&roots, &path)) {
                is_whole &= writer.write((&folder, &path), &entry).await?;
            }
        }
    }
    writer.finish().await?;
    Ok(is_whole)
}

/// Writes what failed tasks said, and each task's standard output if the joined one does not show
/// which part of it is whose.
async fn write_outputs(
    client: &Client,
    id: &str,
    report: &Report,
    joined: Option<&NewFile>,
    names: &Names,
    fresh: &FreshFolder,
) -> Result<(), Error> {
    let write = async |index: u64, stream: TaskStream, known: Option<&[u8]>| {
        let mut file = fresh.create_beside_others(&names.folder(index), stream.name())?;
        if let Some(bytes) = known {
            file.write(bytes)?;
            return fresh.close(file);
        }
        let bytes = client.call(GET_TASK_STREAM, ((id, index), stream)).await?;
        save(bytes, file, fresh).await.map(drop)
    };
    for task in report.failed.iter().filter(|task| !task.stderr.is_empty()) {
        write(task.index, TaskStream::Stderr, task.whole_stderr()).await?;
    }
    if !report.outputs_apart {
        return Ok(());
    }
    let mut offset = 0;
    for task in report.results.iter().filter(|task| task.stdout > 0) {
        let cut = joined.map(|joined| joined.read(offset, task.stdout));
        write(task.index, TaskStream::Stdout, cut.transpose()?.as_deref()).await?;
        offset += task.stdout;
    }
    Ok(())
}
