//! `demo`: the whole system in one command.
//!
//! It starts a mesh of real processes, which find each other and render a picture together. They
//! check each other, and a cheat is caught. The demo then replays the proofs of fraud, compares
//! the picture with one computed in this process, and animates who computed what.

mod animation;
mod picture;
mod round;
mod story;
mod timeline;

use super::receipts;
use crate::{
    cli::Demo,
    peers::mesh::{Child, Mesh, Plan},
};
use futures::TryStreamExt;
use pocketmesh_api::{Builtin, Client, Input, Limits, ResultScope, SubmitJob, Submitted};
use pocketmesh_api::{job::DESCRIBE_JOB, result::GET_STDOUT, submit::SUBMIT_JOB};
use pocketmesh_bench::mandelbrot::{self, HEIGHT, TILES, WIDTH};
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Exit, Outcome},
    system::wait,
};
use pocketmesh_home::{Home, Sandbox};
use pocketmesh_io::{Spawned, spawn_blocking};
use pocketmesh_jobs::run::{progress::Progress, state_text};
use pocketmesh_node::proofs::{self, ProofStore, Verdict};
use pocketmesh_types::{Auditors, PeerId, Policy, Target};
use round::{Replay, Round};
use std::path::Path;
use std::time::{Duration, Instant};
use story::{ANIMATION, PICTURE};
use timeline::{REQUESTER, Timeline};

/// Peers on one machine connect within seconds, or not at all.
const MEET_WITHIN: Duration = Duration::from_secs(30);
/// In a large mesh, peers stop looking for neighbours at about this number.
const NEIGHBOURS_ENOUGH: usize = 8;
/// Each round leaves out a given saboteur with a chance of about one in three.
const ROUNDS_MAX: usize = 12;
/// How often the demo looks at the job. A wrong result is refuted within a task's time.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// How long the daemon may take to write its proofs.
const PROOFS_WITHIN: Duration = Duration::from_secs(10);

/// Runs the demo. It fails if the picture is wrong, a saboteur got away, or an honest peer was
/// blamed.
pub async fn run(context: &Context, args: Demo) -> Outcome {
    if !args.out.is_dir() {
        return Err(Error::usage(format!(
            "the folder {} does not exist: create it, or name another one with --out",
            args.out.display()
        )));
    }
    // The pictures are written after minutes, so the folder is tried now.
    if let Err(error) = tempfile::tempfile_in(&args.out) {
        let shown = args.out.display();
        return Err(Error::usage(format!(
            "cannot write to the folder {shown}: {error}"
        )));
    }
    let native = spawn_blocking(|| {
        let start = Instant::now();
        (mandelbrot::pixels(), start.elapsed())
    });
    let mut interrupted = Box::pin(wait::interrupted().map_err(Error::failed)?);
    context.note(format!("1  Starting {} peers on this machine.", args.peers));
    let plan = Plan::new(args.peers, &args.cheats, 1, args.dir)?;
    let mesh = tokio::select! {
        mesh = Mesh::start(plan) => mesh?,
        () = &mut interrupted => return Err(Error::failed("interrupted")),
    };
    let ended = tokio::select! {
        ended = demonstrate(context, &mesh, native, &args.out) => ended,
        () = interrupted => Err(Error::failed("interrupted")),
    };
    mesh.stop().await;
    ended
}

type Native = Spawned<(Vec<u16>, Duration)>;

async fn demonstrate(context: &Context, mesh: &Mesh, native: Native, out: &Path) -> Outcome {
    let wanted = NEIGHBOURS_ENOUGH.min(mesh.peers().len() - 1);
    let took = mesh.meet(wanted, MEET_WITHIN).await?;
    context.note(story::connected(took));

    let (native, alone) = native.await.map_err(Error::failed)?;
    let mut rounds: Vec<Round> = Vec::new();
    // Workers are drawn at random. In a larger mesh a saboteur may get no task in the first round.
    while rounds.len() < ROUNDS_MAX && story::has_idle_saboteur(mesh, &rounds) {
        context.note(story::submission(rounds.len()));
        rounds.push(round(context, mesh).await?);
    }
    let identical = rounds.iter().all(|round| round.pixels == native);
    let shown = rounds.iter().find(|round| round.timeline.has_void());
    let Some(shown) = shown.or(rounds.last()) else {
        return Err(Error::failed("no job has run"));
    };
    let identical = write_pictures(shown, &native, out)? && identical;
    let proofs = proofs(&mesh.peers()[REQUESTER], &rounds).await?;
    let books = mesh.books().await;
    story::table(context, mesh, &rounds, &proofs, &books)?;
    context.note(story::figures(shown, alone));
    context.note(story::files(identical, out));
    conclude(identical, all_caught(mesh.peers(), &rounds), &proofs)
}

async fn round(context: &Context, mesh: &Mesh) -> Result<Round, Error> {
    let client = &mesh.peers()[REQUESTER].client;
    let peers: Vec<PeerId> = mesh.peers().iter().map(|peer| peer.peer).collect();
    let start = Instant::now();
    let id = submit(client, policy(mesh)).await?.id.to_string();
    let mut progress = Progress::new(context);
    let mut timeline = Timeline::default();
    let detail = loop {
        let detail = client.call(DESCRIBE_JOB, &id).await?;
        timeline.record(start.elapsed(), &detail, &peers);
        progress.update(&detail.summary);
        if detail.summary.state.is_final() {
            break detail;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    };
    if !detail.summary.has_result() {
        return Err(Error::failed(format!(
            "the job ended as {}",
            state_text(&detail.summary)
        )));
    }
    Ok(Round {
        detail,
        took: start.elapsed(),
        timeline,
        pixels: fetch(client, &id).await?,
    })
}

/// The picture must be exact. Several cheats could confirm each other, so the requester then checks
/// every tile itself.
fn policy(mesh: &Mesh) -> Policy {
    let cheats = mesh.peers().iter().filter(|peer| peer.sabotage.is_some());
    if cheats.count() > 1 {
        return Policy::default();
    }
    Policy::Audited(Target {
        by: Auditors::Mesh,
        ..Target::default()
    })
}

async fn submit(client: &Client, verification: Policy) -> Result<Submitted, Error> {
    let program = Builtin::Zoom.id();
    let job = SubmitJob {
        name: "mandelbrot".into(),
        program,
        args: vec!["{index}".into()],
        env: Vec::new(),
        files: Vec::new(),
        input_name: String::new(),
        folder: None,
        input: Input::Range {
            start: 0,
            end: TILES as u64,
        },
        reduce: None,
        check: None,
        ok_codes: Vec::new(),
        native: None,
        retries: None,
        exclude: Vec::new(),
        stream: false,
        verification,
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
        require: Default::default(),
        deadline_ms: None,
        max_failures: None,
    };
    Ok(client.call(SUBMIT_JOB, &job).await?)
}

/// Replays the proofs that the requester's daemon wrote, as a stranger could. Returns the accused
/// worker of each, and whether the proof holds.
async fn proofs(requester: &Child, rounds: &[Round]) -> Result<Vec<Replay>, Error> {
    let mut refuted: Vec<PeerId> = rounds
        .iter()
        .flat_map(|round| &round.detail.cost.claims)
        .map(|claim| claim.peer)
        .collect();
    refuted.sort();
    refuted.dedup();
    let store = ProofStore::new(Home::proofs_of(&requester.dir));
    let until = Instant::now() + PROOFS_WITHIN;
    // The daemon writes proofs in the background.
    let paths = loop {
        let paths = store
            .list()
            .map_err(|error| Error::failed(format!("cannot read the proofs: {error}")))?;
        if paths.len() >= refuted.len() || Instant::now() > until {
            break paths;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    let replay = move || {
        let replayed = paths.iter().map(|path| {
            let account = receipts::read(path)?;
            let verdict = proofs::verify(&account, Vec::new(), Sandbox::default());
            let holds = matches!(
                verdict,
                Verdict::Fraud {
                    requester_agrees: true,
                    ..
                }
            );
            Ok(Replay {
                worker: account.worker,
                holds,
            })
        });
        replayed.collect()
    };
    spawn_blocking(replay).await.map_err(Error::failed)?
}

/// Fetches the tiles, which are 16-bit little-endian numbers, and joins them.
async fn fetch(client: &Client, id: &str) -> Result<Vec<u16>, Error> {
    let bytes = client
        .call(GET_STDOUT, (id, ResultScope::Final))
        .await?
        .try_fold(Vec::new(), |mut bytes, chunk| async move {
            bytes.extend_from_slice(&chunk);
            Ok(bytes)
        });
    let bytes = bytes
        .await
        .map_err(|error| Error::failed(format!("the result ended early: {error}")))?;
    let pixels = WIDTH * HEIGHT;
    if bytes.len() == 2 * pixels {
        let (pairs, _) = bytes.as_chunks();
        let tiles: Vec<u16> = pairs.iter().copied().map(u16::from_le_bytes).collect();
        Ok(mandelbrot::join(&tiles))
    } else {
        Err(Error::failed(format!(
            "the result has {} bytes, but {pixels} pixels take two bytes each",
            bytes.len()
        )))
    }
}

/// Writes the picture and the animation. Returns whether the picture has the colours of the native
/// one when it is read back.
fn write_pictures(round: &Round, native: &[u16], folder: &Path) -> Result<bool, Error> {
    let cannot =
        |path: &Path, error| Error::failed(format!("cannot write {}: {error}", path.display()));
    let path = folder.join(PICTURE);
    let read = picture::write(&path, &picture::colours(&round.pixels))
        .and_then(|()| picture::read(&path))
        .map_err(|error| cannot(&path, error))?;
    let path = folder.join(ANIMATION);
    animation::write(&path, &round.pixels, round.timeline.moments())
        .map_err(|error| cannot(&path, error))?;
    Ok(read == picture::colours(native))
}

/// Whether every saboteur that delivered wrong results was caught, at least one was, and no honest
/// peer was.
fn all_caught(peers: &[Child], rounds: &[Round]) -> bool {
    let rows = |peer: &Child| story::row_of(rounds, &peer.peer);
    let is_voided = |peer: &Child| rows(peer).is_some_and(|row| row.voided > 0);
    let (cheats, honest): (Vec<&Child>, Vec<&Child>) =
        peers.iter().partition(|peer| peer.sabotage.is_some());
    let cheated = cheats
        .iter()
        .filter(|peer| story::has_cheated(peer, rounds))
        .all(|peer| is_voided(peer));
    cheated
        && (cheats.is_empty() || cheats.iter().any(|peer| is_voided(peer)))
        && !honest.iter().any(|peer| is_voided(peer))
}

fn conclude(identical: bool, all_caught: bool, proofs: &[Replay]) -> Outcome {
    match (identical, all_caught) {
        (false, _) => Err(Error::failed(
            "the picture differs from the one computed here",
        )),
        (true, false) => Err(Error::failed(
            "a saboteur was not caught, or an honest peer was blamed",
        )),
        (true, true) if proofs.iter().any(|proof| !proof.holds) => Err(Error::failed(
            "a proof of fraud does not hold when it is replayed",
        )),
        (true, true) => Ok(Exit::Complete),
    }
}
