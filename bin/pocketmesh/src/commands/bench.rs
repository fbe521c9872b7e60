//! `bench`: starts a mesh for each work of `pocketmesh-bench`, and prints the figures.

use super::testnet::{MEET_WITHIN, NEIGHBOURS_ENOUGH};
use crate::cli::{self, BenchCommand, Cheats, Compare, Load};
use crate::peers::mesh::{Child, Mesh, Plan};
use pocketmesh_bench::compare::{Row, Series, policies, run_script};
use pocketmesh_bench::{Bench, LOG_FILTER, Policy, Work};
use pocketmesh_cli::{
    context::Context,
    format::table::Table,
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
};
use serde_json::{Value, json};

/// Runs a benchmark or a comparison. An interruption stops the daemons and removes their folders.
pub async fn run(context: &Context, args: cli::Bench) -> Outcome {
    if cfg!(debug_assertions) {
        output::note(
            "warning: this is not a release build, so it is several times slower: \
             measure with `cargo run --release -- bench`",
        );
    }
    let interrupted = wait::interrupted().map_err(Error::failed)?;
    let measuring = async {
        match &args.command {
            Some(BenchCommand::Compare(args)) => compare(context, args).await,
            None => alone(context, &args).await,
        }
    };
    tokio::select! {
        biased;
        () = interrupted => Err(Error::interrupted("interrupted")),
        ended = measuring => ended,
    }
}

async fn alone(context: &Context, args: &cli::Bench) -> Outcome {
    let load = &args.load;
    let policy = match args.replicas {
        Some(count) if u16::from(count) > load.workers => {
            return Err(Error::usage("each replica needs a worker: raise --workers"));
        }
        Some(count) => Policy::Replicas(count),
        None if args.local => Policy::Local,
        None => Policy::Audits,
    };
    let mut line = json!({
        "system": concat!("pocketmesh ", env!("CARGO_PKG_VERSION")),
        "workers": load.workers,
        "policy": policy.to_string(),
    });
    let mut right = true;
    for &work in &load.works {
        context.note(format!("measuring {work}…"));
        let figures = measure(work, policy, load).await?;
        right &= figures["right"] == true;
        line[work.to_string()] = figures;
    }
    output::json_line(&line)?;
    if !right {
        return Err(Error::failed("an output is wrong; please report this bug"));
    }
    Ok(Exit::Complete)
}

async fn compare(context: &Context, args: &Compare) -> Outcome {
    std::fs::metadata(&args.script)
        .map_err(|error| Error::unreadable("the script", &args.script, &error))?;
    let load = &args.load;
    let mut rows = Vec::new();
    for &work in &load.works {
        let mut all: Vec<_> = policies(work)
            .iter()
            .map(|&policy| Series::new(work, policy))
            .collect();
        for round in 1..=args.rounds {
            let theirs = run_script(&args.python, &args.script, work, load.workers, load.sizes())
                .await
                .map_err(|error| failed(work, error))?;
            context.note(format!("{work}, round {round}, theirs: {theirs}"));
            for series in &mut all {
                let ours = measure(work, series.policy, load).await?;
                context.note(format!("{work}, round {round}, {}: {ours}", series.policy));
                series
                    .add(ours, theirs.clone())
                    .map_err(|error| failed(work, error))?;
            }
        }
        rows.extend(all.iter().flat_map(|series| series.rows(args.others_max)));
    }
    if context.json {
        output::json_line(&rows)?;
    } else {
        output::text(table(&rows).to_string())?;
    }
    if rows.iter().any(|row| row.ours.is_none()) {
        context.note("some figures have only void runs: stop other programs, and try again");
        return Ok(Exit::Partial);
    }
    Ok(Exit::Complete)
}

/// Measures on a fresh mesh, so that no work inherits the debts, bans or memory of another.
async fn measure(work: Work, policy: Policy, load: &Load) -> Result<Value, Error> {
    let workers = work.workers(load.workers);
    let plan = Plan::new(1 + workers, &Cheats::default(), work.saboteurs(), None)?
        .with_setting("provide.cores", 1)
        .with_setting("jobs.cores", load.workers);
    let plan = match work {
        Work::Auction => plan.with_log(LOG_FILTER),
        // Its keep-alives are much of an idle daemon's traffic.
        Work::Idle => plan.with_quic(),
        _ => plan,
    };
    let mesh = Mesh::start(plan).await?;
    mesh.meet(NEIGHBOURS_ENOUGH.min(workers.into()), MEET_WITHIN)
        .await?;
    let pids: Vec<_> = mesh.peers().iter().filter_map(Child::pid).collect();
    let bench = Bench {
        binary: &std::env::current_exe().map_err(Error::failed)?,
        scratch: mesh.folder(),
        requester_dir: &mesh.peers()[0].dir,
        requester_pid: pids[0],
        worker_pids: &pids[1..],
        policy,
    };
    let figures = bench.measure(work, load.sizes()).await;
    mesh.stop().await;
    figures.map_err(|error| failed(work, error))
}

fn failed(work: Work, error: impl std::fmt::Display) -> Error {
    Error::failed(format!("failed to measure {work}: {error:#}"))
}

fn table(rows: &[Row]) -> Table {
    let mut table = Table::new(&[
        "work", "policy", "figure", ">ours", ">theirs", ">ratio", ">min", ">max", ">void",
    ]);
    for row in rows {
        let range = row.ratio.or(row.ours);
        table.row([
            row.work.to_string(),
            row.policy.clone(),
            row.figure.into(),
            cell(row.ours.map(|ours| ours.median)),
            cell(row.theirs.map(|theirs| theirs.median)),
            cell(row.ratio.map(|ratio| ratio.median)),
            cell(range.map(|range| range.min)),
            cell(range.map(|range| range.max)),
            row.void.to_string(),
        ]);
    }
    table
}

fn cell(number: Option<f64>) -> String {
    match number {
        Some(number) if number < 10.0 => format!("{number:.3}"),
        Some(number) => format!("{number:.1}"),
        None => "-".into(),
    }
}
