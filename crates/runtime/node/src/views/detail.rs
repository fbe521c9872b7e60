//! Describes jobs for the control API, from the protocol's state and the daemon's notes.

use crate::{
    compute::story::Story,
    credit::sum,
    shortage::Shortage,
    views::{
        answer, cost,
        estimate::{estimate, native_ms},
        facts::JobFacts,
        job_transfer, promise, reasons, trust, wallet, warnings,
        workers::{self, count},
    },
};
use pocketmesh_api::{
    Cost, Finding, JobDetail, JobEvent, JobState, JobSummary, OfferRow, Report, ResultRow,
    Spending, reason,
};
use pocketmesh_blobs::store::Usage;
use pocketmesh_host::transfer;
use pocketmesh_io::now;
use pocketmesh_network::{DialError, Handle};
use pocketmesh_protocol::{
    End, Peer, ReduceError,
    compute::{
        dispatch::leases::lease::Relation,
        job::view::JobView,
        jobs::{Jobs, reduction::Reduction},
        lifecycle::estimate::Bottleneck,
        status::{Phase, Summary, WaitReason},
        verification::groups::Census,
    },
};
use pocketmesh_types::{Auditors, Fuel, JobId, NoBidReason, TaskIndex, outcome::Output, text};
use std::time::Duration;

/// How long nobody works on a job that has workers, before its owner is told why.
const PAUSE: Duration = Duration::from_secs(5);
/// Fewer groups do not check each other. specs/protocol/verification.md §1.
const CHECKING_GROUPS_MIN: usize = 4;
/// The most tasks of a job whose results are listed one by one.
const LISTED_MAX: TaskIndex = 1000;

/// Returns the state of a job. `None` if there is no such job, or if its owner has removed it.
pub fn state(jobs: &Jobs, id: &JobId) -> Option<JobState> {
    let view = jobs.shown(id)?;
    Some(state_of(view, jobs.reduction(id)))
}

/// Returns a job's row in the list of jobs. `None` if there is no such job, or if its owner has
/// removed it.
pub fn summary(facts: JobFacts<'_>, id: &JobId) -> Option<JobSummary> {
    let jobs = facts.peer.jobs();
    let view = jobs.shown(id)?;
    let reduction = jobs.reduction(id);
    let progress = view.progress();
    let state = state_of(view, reduction);
    let doubt =
        || trust::doubt(facts.peer, facts.grants, view).filter(|_| state == JobState::Complete);
    let loss = facts.compute.results().losses().finding(id).or_else(doubt);
    let loss = loss.map(|loss| reason::line(&loss));
    let loss = loss.or_else(|| contradiction(facts.peer, view, state));
    let state = match state {
        JobState::Complete if loss.is_some() => JobState::Partial,
        state => state,
    };
    let current = current(jobs, view);
    let wait = wait_of(facts, current);
    let refusal = refusal_of(facts, view).filter(|_| wait.is_none() && loss.is_none());
    let flows = facts.flows.of(&current.id());
    Some(JobSummary {
        id: *id,
        name: view.spec().name.clone(),
        state,
        tasks: view.spec().tasks,
        first_index: view.spec().first_index,
        native: view.spec().is_native(),
        done: progress.done,
        held: progress.held,
        running: count(progress.running),
        voided: count(progress.counts.refuted + progress.counts.dropped),
        failed_tasks: progress.counts.unsuccessful + progress.counts.unresolved,
        executions: progress.counts.executions,
        own_runs: progress.counts.own_runs,
        owed: wallet::owed(facts.peer, view),
        regime: promise::regime_of(view),
        created: view.submitted_at(),
        finished: view.closed_at().filter(|_| state.is_final()),
        message: match (loss, &refusal) {
            (Some(loss), _) => loss,
            (None, Some(why)) => format!("{}; {}", standing(facts.peer, view), reason::line(why)),
            (None, None) => message_of(facts, view, reduction, state, wait.as_ref()),
        },
        disk: None,
        waits_for: wait.map(|wait| wait.code),
        alone_ms: view.alone_ms(),
        native_ms: native_ms(view),
        refused_for: refusal.map(|why| why.code),
        estimate: estimate(facts.peer, view, facts.cores),
        transfer: flows
            .as_ref()
            .and_then(|flows| job_transfer::current(facts.network, current, flows)),
        uploaded: flows.and_then(|flows| flows.uploaded()),
        suspensions: trust::suspensions_in(facts.peer, facts.grants, view),
        warnings: warnings::of_job(facts.peer, facts.compute.attempts(), view),
        paused: current.is_running() && current.is_paused(),
        ending: !current.is_over() && (current.is_ending() || !current.is_running()),
    })
}

/// Says so if two runs of a task on this device have differed. That may come out after the job has
/// ended, when no task can fail any more.
fn contradiction(peer: &Peer, view: JobView<'_>, state: JobState) -> Option<String> {
    let has_any = |view: JobView<'_>| view.counts().contradictions > 0;
    let is_contradicted = has_any(view) || wallet::levels_of(peer, view).any(has_any);
    let why = "two runs of a task on this device had different outcomes, so no result of this job \
               is certain: test the device's hardware, and run the job again";
    (is_contradicted && matches!(state, JobState::Complete | JobState::Partial)).then(|| why.into())
}

fn state_of(view: JobView<'_>, reduction: Option<&Reduction>) -> JobState {
    match view.phase() {
        Phase::Over(End::Stopped) => JobState::Stopped,
        Phase::Over(end) => match reduction.map(Reduction::outcome) {
            Some(None) => JobState::Reducing,
            // The outputs are not merged, and so they are the result.
            Some(Some(Err(ReduceError::TasksFailed(_)))) => JobState::Partial,
            Some(Some(Err(_))) => JobState::Failed,
            // The disk has lost outputs since the job ended.
            None if view.finals().len() < view.spec().tasks => JobState::Partial,
            _ if end == End::Complete && view.counts().unsuccessful == 0 => JobState::Complete,
            _ => JobState::Partial,
        },
        _ if view.live().next().is_none()
            && view.finals().is_empty()
            && view.held() == 0
            && !view.takes_part() =>
        {
            JobState::Waiting
        }
        _ if is_queued(view) => JobState::Waiting,
        _ => JobState::Running,
    }
}

/// Whether a native job has tasks left, and none of them is on a device.
fn is_queued(view: JobView<'_>) -> bool {
    view.spec().is_native()
        && view.waiting_tasks() > 0
        && view.own_runs().is_idle()
        && view
            .live()
            .all(|(_, granted)| granted.assignments().is_empty())
}

/// The job, or the level of its reduction that runs now.
pub fn current<'a>(jobs: &'a Jobs, view: JobView<'a>) -> JobView<'a> {
    current_level(jobs, jobs.reduction(&view.id())).unwrap_or(view)
}

/// What a job waits for. `None` if somebody works on it, or did a moment ago.
pub fn wait_of(facts: JobFacts<'_>, view: JobView<'_>) -> Option<Finding> {
    // On a full disk, tasks may seem to run while their results wait for the journal.
    if view.is_running() && facts.space.is_full() {
        return Some(lack_of_room(facts, view));
    }
    if let Some(finding) = shortage_of(facts, view) {
        return Some(finding);
    }
    // Workers may deliver, but this device cannot check them.
    let has_failed_self_test = facts.peer.capacity().pause_reason() == NoBidReason::OtherProfile;
    if has_failed_self_test && view.is_running() && !view.spec().is_native() {
        return Some(reason::device::SELF_TEST_FAILED.finding());
    }
    let wait = facts.peer.wait_of(&view.id())?;
    let has_nobody = view.progress().workers == 0 && !view.takes_part();
    (has_nobody || wait.lasts >= PAUSE || wait.reason == WaitReason::Queued)
        .then(|| explain(facts, view, &wait.reason))
}

/// Why no peer helps with a job that the owner's devices run.
fn refusal_of(facts: JobFacts<'_>, view: JobView<'_>) -> Option<Finding> {
    let is_at_work = view.takes_part() || view.believed() > 0;
    let reason = facts.peer.refusal_of(&view.id()).filter(|_| is_at_work)?;
    Some(explain(facts, view, &reason))
}

/// Why nobody works on a job whose deadline has just passed. `None` for any other job.
pub fn why_expired(facts: JobFacts<'_>, id: &JobId) -> Option<String> {
    let jobs = facts.peer.jobs();
    let view = jobs.get(id)?;
    let finding = match view.phase() {
        Phase::Storing(End::Expired) => match shortage_of(facts, view) {
            Some(finding) => finding,
            None => explain(facts, view, &view.waited_for()?),
        },
        _ => return None,
    };
    Some(reason::line(&finding))
}

/// The shortage on this device that a run, a read or a fetch of the job waits for.
fn shortage_of(facts: JobFacts<'_>, view: JobView<'_>) -> Option<Finding> {
    Some(match facts.compute.shortage_of(view, facts.peer.jobs())? {
        Shortage::Device(cause) if !facts.space.is_full() => reasons::of_device(&cause),
        Shortage::Device(_) | Shortage::Room(_) => lack_of_room(facts, view),
    })
}

/// Says whether the disk or the quota is full. Either one stops work, and lowers the quota of the
/// blob store.
fn lack_of_room(facts: JobFacts<'_>, view: JobView<'_>) -> Finding {
    let usage = facts.compute.store_usage();
    if facts.space.is_the_limit(usage.used_bytes, facts.quota) {
        return reasons::of_job(&WaitReason::DiskFull, &view.needs(now()));
    }
    let records = facts.quota.saturating_sub(usage.quota_bytes);
    reasons::of_quota(&Usage {
        quota_bytes: facts.quota,
        pinned_bytes: usage.pinned_bytes + records,
        ..usage
    })
}

fn message_of(
    facts: JobFacts<'_>,
    view: JobView<'_>,
    reduction: Option<&Reduction>,
    state: JobState,
    wait: Option<&Finding>,
) -> String {
    match state {
        JobState::Waiting | JobState::Running => match wait {
            Some(wait) => reason::line(wait),
            None => standing(facts.peer, view),
        },
        JobState::Reducing => reducing(facts.peer.jobs(), reduction, wait),
        JobState::Complete => "every task has a result".into(),
        JobState::Partial => match reduction.and_then(Reduction::outcome) {
            Some(Err(ReduceError::TasksFailed(_))) => format!(
                "{}; the outputs are not merged, because that would hide it: `--reduce-partial` \
                 merges what there is",
                partial(view)
            ),
            _ => partial(view),
        },
        JobState::Failed => match reduction.and_then(Reduction::outcome) {
            Some(Err(error)) => format!(
                "the reduce program failed: {error}; `pocketmesh job rerun {} --failed` merges the \
                 same outputs again, and takes a higher --memory, --fuel or --output-limit",
                view.id().short()
            ),
            _ => "failed".into(),
        },
        JobState::Stopped if !pocketmesh_sandbox::profile_id().covers(view.spec().profile) => {
            format!(
                "an upgrade has changed how programs run; `pocketmesh job rerun {} --failed` \
                 continues the job",
                view.id().short(),
            )
        }
        JobState::Stopped if view.finals().is_empty() => "stopped by its owner".into(),
        JobState::Stopped => format!(
            "stopped by its owner after {} of {}{}",
            view.finals().len(),
            text::count(view.spec().tasks.into(), "task"),
            reduction.map_or("", |_| ", whose outputs are not merged")
        ),
    }
}

/// Why the last attempt to reach a peer failed.
pub fn unreached(network: &Handle) -> Option<String> {
    if pocketmesh_network::is_clock_unset() {
        return Some("the clock of this device is years behind: correct it".into());
    }
    network.failure().map(|error| match error {
        DialError::OtherNetwork { .. } => {
            format!("{error}: to join it, restart the daemon with `--network NAME`")
        }
        _ => error.to_string(),
    })
}

/// Explains a reason to the job's owner.
fn explain(facts: JobFacts<'_>, view: JobView<'_>, reason: &WaitReason) -> Finding {
    if *reason == WaitReason::DiskFull {
        return lack_of_room(facts, view);
    }
    if *reason == WaitReason::NoGain(Bottleneck::Checks) && lacks_groups(facts.peer, view) {
        return if view.trust().checks {
            // Trust would spare it no check.
            reason::job::FEW_GROUPS.advising("connect to peers at more addresses")
        } else {
            reason::job::FEW_GROUPS.finding()
        };
    }
    if *reason == WaitReason::NoPeers && facts.peer.peers().next().is_some() {
        let text = "every connected peer has another release, and shares no jobs with this one";
        let remedy = reason::mesh::OTHER_RELEASE.remedy();
        return Finding::new(reason::job::NO_PEERS, text, remedy);
    }
    let mut finding = reasons::of_job(reason, &view.needs(now()));
    if *reason == WaitReason::NoPeers && facts.network.is_offline() {
        finding = transfer::offline(reason::job::NO_PEERS);
    } else if *reason == WaitReason::NoPeers && facts.peer.membership().is_some() {
        finding.remedy = "`pocketmesh mesh members` says how to reach the other members".into();
    }
    if let Some(error) = unreached(facts.network).filter(|_| *reason == WaitReason::NoPeers) {
        finding.remedy += &format!("; the last attempt failed: {error}");
    }
    if matches!(reason, WaitReason::NoTrusted { .. }) && facts.peer.consent().trusted().is_empty() {
        finding.remedy = "you trust nobody yet: run `pocketmesh trust NAME`".into();
    }
    if matches!(reason, WaitReason::NoConsent | WaitReason::NeedsUnmet) {
        let lenders = trust::lenders(facts.peer, facts.grants);
        super::needs::add_details(&mut finding, facts, view, &lenders);
        if let Some(hint) = trust::untrusted_lender(&lenders) {
            finding.remedy += &format!("; {hint}");
        }
        if view.is_fleet_only() {
            finding.remedy += "; lenders need a new job with --trusted-only";
        }
    }
    let lacks_devices = matches!(
        reason,
        WaitReason::NoMember | WaitReason::NoTrusted { .. } | WaitReason::NoConsent
    );
    if lacks_devices && let Some(warning) = super::health::release_warning(facts.peer) {
        finding.remedy += &format!("; {}", warning.text);
    }
    finding
}

/// Whether a job is checked as a whole, and its workers would be too few to check each other.
fn lacks_groups(peer: &Peer, view: JobView<'_>) -> bool {
    let plan = view.plan();
    let connected = Census::of(
        peer.compatible_peers()
            .map(|id| view.trust().group_by(peer.group_of(id))),
    );
    plan.answer_risk().is_some()
        && plan.target().is_some_and(|it| it.by == Auditors::Auto)
        && connected.groups.max(plan.census().groups) < CHECKING_GROUPS_MIN
}

/// Who works on a job.
fn standing(peer: &Peer, view: JobView<'_>) -> String {
    let workers = view.progress().workers;
    let believed = view.believed();
    let seats = view.replicas();
    if !view.is_running() {
        "about to end".into()
    } else if view.is_ending() && view.spec().is_native() {
        "it ends when its tasks have saved their work, and have returned it".into()
    } else if view.is_ending() {
        let held = text::count(view.held() as u64, "delivered result");
        format!("it ends after the audits of {held}")
    } else if view.is_paused() {
        "paused; it finishes and audits the tasks that were under way".into()
    } else if workers == 0 && !view.takes_part() && view.live().next().is_some() {
        "the last workers finish what they have begun, and leave".into()
    } else if workers == 0 && view.spec().is_native() && view.own_runs().is_idle() {
        "it waits for a device".into()
    } else if workers == 0 {
        "this device runs the tasks".into()
    } else if workers == believed {
        let works_here = match view.spec().is_native() {
            true => view.own_runs().taken() > 0,
            false => view.takes_part() && peer.consent().covers(&peer.me(), view.spec()),
        };
        let devices = believed + usize::from(works_here);
        let devices = text::count(devices as u64, "device");
        let is_fleet = view.live().all(|(_, it)| it.relation() == Relation::Member);
        let whose = if is_fleet {
            "of your fleet"
        } else {
            "that you trust"
        };
        format!("the tasks run on {devices} {whose}")
    } else if believed == 0 && workers < seats {
        let few = WaitReason::FewWorkers {
            workers,
            seats,
            refused: None,
        };
        reasons::of_job(&few, &view.needs(now())).text
    } else if view.held() > 0 {
        format!(
            "{}; {} results have arrived and are held until their audits agree",
            text::count(workers as u64, "worker"),
            view.held()
        )
    } else {
        text::count(workers as u64, "worker")
    }
}

fn partial(view: JobView<'_>) -> String {
    let left = view.spec().tasks.saturating_sub(view.finals().len());
    if view.phase() == Phase::Over(End::Expired) {
        let why = view.why_expired().map(|why| format!("; {why}"));
        return format!(
            "{} without a final result when the deadline passed{}",
            text::count(left.into(), "task"),
            why.unwrap_or_default()
        );
    }
    let failed = u64::from(view.counts().unsuccessful + view.counts().unresolved);
    let failed = text::count(failed, "task");
    if view.phase() == Phase::Over(End::FailedTooOften) {
        return format!("{failed} failed, so --max-failures has ended the job with {left} left");
    }
    if view.phase() == Phase::Over(End::Complete) && left > 0 {
        let lost = text::count(left.into(), "result");
        return format!(
            "the disk has lost {lost}: `pocketmesh job rerun --failed` makes up for it"
        );
    }
    if view.budget_limit().is_some() && left > 0 {
        return format!(
            "the budget does not cover {left} tasks: `pocketmesh job rerun {} --failed --budget X` \
             continues with a new one, and `--fuel` lowers what a task reserves of it",
            view.id().short()
        );
    }
    format!("{failed} failed")
}

fn reducing(jobs: &Jobs, reduction: Option<&Reduction>, wait: Option<&Finding>) -> String {
    match current_level(jobs, reduction) {
        None if reduction.is_some_and(|reduction| reduction.ready().is_some()) => {
            "all tasks are done; the reduce program runs when the last worker has stopped, because \
             its pay counts against the budget"
                .into()
        }
        None => "all tasks are done; the reduce program runs".into(),
        Some(level) => {
            let number = reduction.map_or(0, |reduction| reduction.levels().len());
            let why = wait.map(|wait| format!("; {}", reason::line(wait)));
            format!(
                "all tasks are done; level {number} of the reduce tree is job {}: {} of {} runs \
                 are done{}",
                level.id().short(),
                level.progress().done,
                level.spec().tasks,
                why.unwrap_or_default()
            )
        }
    }
}

/// The level of a reduction that is under way.
fn current_level<'a>(jobs: &'a Jobs, reduction: Option<&'a Reduction>) -> Option<JobView<'a>> {
    let level = reduction?.levels().last()?;
    let level = jobs.get(level);
    level.filter(|level| level.closed_at().is_none())
}

/// Returns everything about a job, except its final results and the number of its files.
pub fn detail(facts: JobFacts<'_>, id: &JobId) -> Option<JobDetail> {
    let view = facts.peer.jobs().get(id)?;
    let story = facts.compute.story(id)?;
    let offers = (1..)
        .zip(view.auctioned())
        .map(|(attempt, auctioned)| OfferRow {
            attempt,
            bids: count(auctioned.bids),
            leases: count(auctioned.leases),
            waited_ms: u64::try_from(auctioned.open_for.as_millis()).unwrap_or(u64::MAX),
        });
    Some(JobDetail {
        summary: summary(facts, id)?,
        files: None,
        promise: answer::promise(facts.peer, facts.compute.results(), view),
        unchecked: trust::unchecked(facts.peer, facts.grants, view),
        retracted: warnings::retracted(facts.compute.results(), view),
        cost: cost(facts, view),
        spending: spending(facts, view),
        workers: workers::rows(facts.peer, view, story),
        results: (view.spec().tasks <= LISTED_MAX).then(|| {
            let rows = view.delivered().into_iter();
            rows.map(|(task, workers)| ResultRow {
                task: view.spec().index_of(task),
                is_final: false,
                workers,
            })
            .collect()
        }),
        failed: Vec::new(),
        offers: offers.collect(),
        events: events(story).collect(),
        not_kept: not_kept(&[
            ("workers", workers::are_incomplete(facts.peer, view, story)),
            ("offers", view.is_restored()),
            ("events", view.is_restored() && story.events().is_empty()),
        ]),
        native: view.spec().native.clone(),
    })
}

/// What a job has cost so far in credits, and its expected total.
pub fn spending(facts: JobFacts<'_>, view: JobView<'_>) -> Spending {
    wallet::spending(facts.peer, view, estimate(facts.peer, view, facts.cores))
}

fn cost(facts: JobFacts<'_>, view: JobView<'_>) -> Cost {
    cost::of(facts.peer, view, facts.compute)
}

/// The latest events of a job, oldest first.
pub fn events(story: &Story) -> impl Iterator<Item = JobEvent> {
    let events = story.events().iter().cloned();
    events.map(|(time, text)| JobEvent { time, text })
}

/// The names of those fields that lack what happened before the daemon's last start.
fn not_kept(fields: &[(&str, bool)]) -> Vec<String> {
    let lacking = fields.iter().filter(|&&(_, is_lacking)| is_lacking);
    lacking.map(|&(name, _)| name.into()).collect()
}

/// Returns the parts of a report that the event loop knows.
/// [`TaskLister::complete`](crate::views::report::TaskLister::complete) adds the others.
pub fn report(facts: JobFacts<'_>, id: &JobId) -> Option<Report> {
    let view = facts.peer.jobs().get(id)?;
    let summary = summary(facts, id)?;
    let reduction = facts.peer.jobs().reduction(id);
    let Summary {
        owed,
        since_restart,
        ..
    } = view.summary(facts.peer.reputation());
    let story = facts.compute.story(id)?;
    let rows = workers::rows(facts.peer, view, story);
    let are_incomplete = workers::are_incomplete(facts.peer, view, story);
    Some(Report {
        job: *id,
        name: summary.name,
        state: summary.state,
        message: summary.message,
        requester: facts.network.peer_id(),
        program: view.spec().program,
        args: view.spec().args.clone(),
        reduce: reduction.map(|reduction| reduction.spec().program),
        profile: view.spec().profile,
        provisional: !summary.state.is_final(),
        promise: answer::promise(facts.peer, facts.compute.results(), view),
        unchecked: trust::unchecked(facts.peer, facts.grants, view),
        retracted: warnings::retracted(facts.compute.results(), view),
        cost: cost(facts, view),
        spending: spending(facts, view),
        tasks: summary.tasks,
        done: summary.done,
        held: summary.held,
        voided: summary.voided,
        executions: summary.executions,
        fuel: Fuel(0),
        owed: owed.max(sum(rows.iter().map(workers::without_fees))),
        created: summary.created,
        finished: summary.finished.unwrap_or_else(now),
        stdout: match reduction.and_then(Reduction::outcome) {
            Some(Ok(outcome)) => outcome.stdout,
            _ => Output::default(),
        },
        files: 0,
        working_folder: (view.spec().native.as_ref())
            .filter(|native| !native.returns.is_empty() || native.sends_working_folder())
            .map(|native| native.working_folder.clone()),
        returns_since: (view.spec().folder.as_ref())
            .filter(|folder| !folder.returns.is_empty())
            .map(|folder| folder.first_epoch.unwrap_or(view.spec().epoch)),
        has_lookups: false,
        workers: rows,
        failed: Vec::new(),
        custodian: None,
        outputs_apart: false,
        results: Vec::new(),
        not_kept: not_kept(&[
            ("workers", are_incomplete),
            ("owed", are_incomplete && since_restart),
        ]),
    })
}
