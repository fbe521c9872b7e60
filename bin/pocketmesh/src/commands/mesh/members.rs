//! The list of a mesh's members, for people.

use pocketmesh_api::mesh::{Gives, Mesh, MeshMember, MeshRole};
use pocketmesh_cli::format::{
    quantity::about,
    table::{self, Table},
};
use pocketmesh_io::now;
use pocketmesh_types::{UnixTime, text::count};
use std::time::Duration;

pub fn page(mesh: &Mesh) -> String {
    let network = &mesh.network;
    if !mesh.is_closed {
        let mut table = Table::new(&["peer", "version", "seen"]);
        for member in &mesh.members {
            table.row([table::peer(&member.peer), version(member), seen(member)]);
        }
        return format!(
            "{table}\n`{network}` is open, so it has no list of members: these are the neighbours{}",
            warnings(mesh)
        );
    }
    let mut table = Table::new(&["member", "gives", "version", "seen", ""]);
    for member in &mesh.members {
        table.row([
            member.name.clone().unwrap_or_default(),
            member.gives.as_ref().map_or_else(|| "-".into(), gives),
            version(member),
            seen(member),
            remarks(member),
        ]);
    }
    let mut page = table.to_string().trim_end().to_owned();
    for invited in &mesh.invited {
        page += &format!(
            "\ninvited: {} of {}, for another {}",
            count(invited.devices as u64, "device"),
            invited.owner,
            about(between(now(), invited.expires))
        );
    }
    // An officer gets a warning for each.
    for device in mesh
        .undecided
        .iter()
        .filter(|_| mesh.role == MeshRole::Member)
    {
        page += &format!("\nwaits for the founder or a deputy: {}", device.name);
    }
    if let Some(exclusion) = mesh.exclusion.filter(|_| is_alone(mesh)) {
        page += &format!("\nthis list is out of date, because {exclusion}");
    }
    page + &warnings(mesh)
}

/// Each begins with a newline.
fn warnings(mesh: &Mesh) -> String {
    let mut lines = String::new();
    for warning in &mesh.warnings {
        lines += &format!("\nwarning: {}\n  {}", warning.text, warning.remedy);
    }
    lines
}

fn remarks(member: &MeshMember) -> String {
    let clock = member.clock_ahead_ms.map(|ahead| {
        let way = if ahead > 0 { "ahead" } else { "behind" };
        format!(
            "clock {} {way}",
            about(Duration::from_millis(ahead.unsigned_abs()))
        )
    });
    let all = [
        member.is_founder.then_some("founder"),
        (member.is_deputy && !member.is_founder).then_some("deputy"),
        member.is_reachable.then_some("reachable"),
        clock.as_deref(),
    ];
    Vec::from_iter(all.into_iter().flatten()).join(", ")
}

pub fn is_alone(mesh: &Mesh) -> bool {
    !mesh.members.iter().any(|member| member.is_connected)
}

fn version(member: &MeshMember) -> String {
    member.version.clone().unwrap_or_else(|| "-".into())
}

fn gives(gives: &Gives) -> String {
    let cores = (gives.cores > 0).then(|| count(gives.cores.into(), "core"));
    let all = Vec::from_iter(cores.into_iter().chain(gives.services.iter().cloned()));
    if all.is_empty() {
        "nothing".into()
    } else {
        all.join(", ")
    }
}

fn seen(member: &MeshMember) -> String {
    match member.last_seen.map(|at| between(at, now())) {
        _ if member.is_here => "this device".into(),
        _ if member.is_connected => "connected".into(),
        _ if member.is_unreached => "online, not reached".into(),
        Some(span) if span.as_secs() < 60 => "just now".into(),
        Some(span) => format!("{} ago", about(span)),
        None => "not yet".into(),
    }
}

fn between(earlier: UnixTime, later: UnixTime) -> Duration {
    Duration::from_millis(later.0.saturating_sub(earlier.0))
}
