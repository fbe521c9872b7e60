//! Why devices do not take the tasks of a native job, one by one. specs/protocol/native.md §4.

use crate::{compute::names::device_name, views::facts::JobFacts};
use pocketmesh_api::{Finding, trust::Lender};
use pocketmesh_home::Size;
use pocketmesh_protocol::{
    Peer,
    compute::{
        dispatch::{leases::lease::Relation, native::devices::Obstacle},
        job::view::JobView,
    },
};
use pocketmesh_types::{JobSpec, Native, PeerId, text::count};

/// A line of progress has no room for more.
const DEVICES_NAMED_MAX: usize = 3;

/// Replaces a general finding by what keeps each device from running the tasks, if that is known.
pub fn add_details(
    finding: &mut Finding,
    facts: JobFacts<'_>,
    job: JobView<'_>,
    lenders: &[Lender],
) {
    let Some(native) = &job.spec().native else {
        return;
    };
    let peer = facts.peer;
    let members = peer
        .fleet()
        .listed()
        .map(|it| it.peer)
        .filter(|it| *it != peer.me());
    let own = members.chain([peer.me()]).filter_map(|device| {
        let why = known_obstacle(facts, job, device)?;
        Some(format!("{} {why}", device_name(peer, &device)))
    });
    let lenders = lenders.iter().filter(|_| !job.is_fleet_only()).map(|it| {
        let why = known_obstacle(facts, job, it.peer).filter(|_| it.is_connected);
        let why = why.unwrap_or_else(|| obstacle_of_lender(peer, it, job.spec(), native));
        format!("{} {why}", it.name)
    });
    let mut named = Vec::from_iter(lenders.chain(own));
    if named.len() > DEVICES_NAMED_MAX {
        let more = named.split_off(DEVICES_NAMED_MAX).len();
        named.push(format!("{more} more"));
    }
    if !named.is_empty() {
        finding.text = format!("no device takes your native tasks ({})", named.join("; "));
        finding.remedy = "they start when one can; `pocketmesh lend` shows the lenders, and \
                          `pocketmesh job stop` ends the job"
            .into();
    }
}

/// Names the devices that would suit a new job, but for what it sends.
pub fn notes(peer: &Peer, job: JobView<'_>) -> Vec<String> {
    let Some(native) = &job.spec().native else {
        return Vec::new();
    };
    let mut devices = peer.native_devices();
    devices.retain(|it| it.relation == Relation::Member || !job.is_fleet_only());
    devices.retain(|it| job.attempts().admits(&it.peer));
    let notes = devices.iter().filter_map(|device| {
        let why = describe(&device.obstacle(native)?, native);
        Some(format!(
            "{} gets no task: it {why}",
            device_name(peer, &device.peer)
        ))
    });
    let takes_part = job.takes_part() && peer.consent().allows(&peer.me());
    let cannot_mount = !native.sent.is_empty() && !peer.capacity().equipment().can_mount;
    let here = (takes_part && cannot_mount).then(|| {
        "this device gets no task: it cannot mount sent folders; `pocketmesh doctor` says why"
            .into()
    });
    notes.chain(here).collect()
}

/// What the job itself, or the device's own word, says against it.
fn known_obstacle(facts: JobFacts<'_>, job: JobView<'_>, device: PeerId) -> Option<String> {
    let native = job.spec().native.as_ref()?;
    let mut devices = facts.peer.native_devices().into_iter();
    if job.attempts().placement().excluded.contains(&device) {
        Some("is excluded".into())
    } else if !job.attempts().admits(&device) {
        Some("fails tasks that others finish".into())
    } else if let Some(found) = devices
        .find(|it| it.peer == device)
        .and_then(|it| it.obstacle(native))
    {
        Some(describe(&found, native))
    } else {
        let complaint = facts.compute.attempts().complaint_of(job.id(), device)?;
        Some(format!("says: {complaint}"))
    }
}

fn describe(obstacle: &Obstacle, native: &Native) -> String {
    match obstacle {
        Obstacle::NoMounts => {
            "cannot mount sent folders; `pocketmesh doctor` there says why".into()
        }
        Obstacle::Platform(platform) => {
            format!("has another system or processor than the sent programs need: {platform}")
        }
        Obstacle::Disk(bytes) => format!(
            "lends only {} of disk, and the sent files take {}; its owner can give more with \
             `pocketmesh lend --disk`",
            Size(*bytes),
            Size(native.sent_bytes())
        ),
    }
}

fn obstacle_of_lender(peer: &Peer, lender: &Lender, job: &JobSpec, native: &Native) -> String {
    let needs = &native.needs;
    let terms = peer.consent().offers().get(&lender.peer);
    let cards = terms.map_or(0, |terms| terms.gpus);
    if !lender.is_connected {
        "is not connected".into()
    } else if !lender.is_trusted {
        "is not trusted".into()
    } else if lender.cores == 0 {
        "is paused, or has ended the loan".into()
    } else if let Some(label) = needs.labels.iter().find(|it| !lender.labels.contains(*it)) {
        format!("lacks the label `{label}`")
    } else if needs.cores() > lender.cores {
        format!("lends only {}", count(lender.cores.into(), "core"))
    } else if needs.memory > Some(lender.memory) {
        format!("lends only {} of memory", Size(lender.memory))
    } else if needs.gpus > Some(cards) {
        format!("lends {}", count(cards.into(), "GPU"))
    } else {
        // No note of the lender has said which of these it is.
        let own = job.args.first().filter(|_| native.python.is_none());
        let commands = needs.commands.iter().chain(own);
        let mut missing = Vec::from_iter(commands.map(|it| format!("the command {it:?}")));
        missing.extend(
            native
                .python
                .iter()
                .map(|_| "uv or a Python package".into()),
        );
        format!("has declined, and may lack {}", missing.join(" or "))
    }
}
