//! `allow` and `deny`: edit the lists of peers and programs in the configuration.

pub mod consequences;

use crate::cli::Admission;
use pocketmesh_api::{
    ClientError, builtin::versions_of, peer::LIST_PEERS, rules::CHECK_RULES, why::GET_MARKET,
};
use pocketmesh_cli::{
    context::Context,
    format::names,
    grants,
    outcome::{Error, Exit, Outcome},
    output, which_peer,
};
use pocketmesh_home::{Home, List};
use pocketmesh_jobs::program::Program;
use pocketmesh_types::{BlobId, PeerId};
use serde_json::json;
use std::collections::BTreeSet;
use std::path::Path;

/// One of the two lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Section {
    Allow,
    Deny,
}

impl Section {
    fn name(self) -> &'static str {
        match self {
            Self::Allow => "allow",
            Self::Deny => "deny",
        }
    }

    fn list(self, home: &Home) -> &List {
        match self {
            Self::Allow => &home.config().allow,
            Self::Deny => &home.config().deny,
        }
    }
}

/// Runs one of the commands, and prints the list.
pub async fn dispatch(context: &Context, section: Section, command: Admission) -> Outcome {
    let lock = context.lock_settings();
    let mut home = context.home()?;
    let mut named_peers = Vec::new();
    if let Admission::Add { name } | Admission::Rm { name } = &command {
        let mut list = section.list(&home).clone();
        let (key, value) = if let Some(program) = program(name)? {
            let mut versions = versions_of(program).into_iter();
            let listed = versions.find(|id| list.programs.contains(id));
            edit(
                &mut list.programs,
                listed.unwrap_or(program),
                section,
                &command,
            )?;
            ("programs", json!(list.programs))
        } else {
            named_peers = devices(context, &list.requesters, name, &command).await?;
            for &peer in &named_peers {
                edit(&mut list.requesters, peer, section, &command)?;
            }
            ("requesters", json!(list.requesters))
        };
        // A list of ids looks the same in JSON and in TOML.
        home.change_setting(
            &format!("{}.{key}", section.name()),
            Some(&value.to_string()),
        )?;
        // A daemon would notice the change by itself, but only after seconds.
        match context.client().call(CHECK_RULES, ()).await {
            Ok(_) | Err(ClientError::NoDaemon(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    drop(lock);
    let list = section.list(&home);
    if context.json {
        output::json(list)?;
    } else {
        let requesters =
            list.requesters
                .iter()
                .map(|id| match (names::of(id), names::of_removed(id)) {
                    (Some(name), _) => format!("requester  {id}  {name}\n"),
                    (None, Some(name)) => format!("requester  {id}  {name}, removed\n"),
                    (None, None) => format!("requester  {id}\n"),
                });
        let programs = list.programs.iter().map(|id| format!("program    {id}\n"));
        output::text(requesters.chain(programs).collect::<String>())?;
        context.note(meaning(section, list));
    }
    if section == Section::Allow && !named_peers.is_empty() {
        context.warn_of_settings(&home);
    }
    if let (Section::Deny, Admission::Add { .. }) = (section, command) {
        for peer in named_peers {
            consequences::warn(context, peer).await;
        }
    }
    Ok(Exit::Complete)
}

fn edit<T: Ord>(
    ids: &mut BTreeSet<T>,
    id: T,
    section: Section,
    command: &Admission,
) -> Result<(), Error> {
    if matches!(command, Admission::Add { .. }) {
        ids.insert(id);
    } else if !ids.remove(&id) {
        let list = section.name();
        return Err(Error::usage(format!(
            "that is not in the list: `pocketmesh {list} list` shows it"
        )));
    }
    Ok(())
}

/// The program with this hash or path. `None` if the name can only mean a peer.
fn program(name: &str) -> Result<Option<BlobId>, Error> {
    if name.contains(['.', '/', ':']) && !names::is_of_member(name) {
        let program = Program::read(Path::new(name), "the program")?;
        return Ok(Some(program.id));
    }
    Ok(name.parse().ok())
}

/// The devices that a name means. An owner's name means all of them, and for `rm` also the removed
/// ones, whose entries would pass on to a further device.
async fn devices(
    context: &Context,
    listed: &BTreeSet<PeerId>,
    name: &str,
    command: &Admission,
) -> Result<Vec<PeerId>, Error> {
    let mut devices = names::devices_of(name);
    if matches!(command, Admission::Rm { .. }) {
        let removed = listed.iter();
        let removed = removed.filter_map(|it| Some((*it, names::of_removed(it)?.to_owned())));
        devices.retain(|it| listed.contains(it));
        devices.extend(grants::matching(&removed.collect(), name).into_keys());
        devices.extend(names::find(name).filter(|it| listed.contains(it) && name.contains('/')));
    }
    // An id means only its own device, even if an owner has taken it as a name.
    if devices.is_empty() || which_peer::by_id(name, listed.iter().copied()).is_some() {
        return Ok(vec![requester(context, listed.clone(), name).await?]);
    }
    Ok(devices)
}

/// A short name may mean a listed peer, a connected one, or the author of a recent offer.
pub async fn requester(
    context: &Context,
    listed: BTreeSet<PeerId>,
    name: &str,
) -> Result<PeerId, Error> {
    // Without a daemon, a whole id still works.
    let client = context.client();
    let connected = client.call(LIST_PEERS, ()).await.unwrap_or_default();
    let market = client.call(GET_MARKET, ()).await.unwrap_or_default();
    let mut known = listed;
    known.extend(connected.iter().map(|peer| peer.peer));
    known.extend(market.heard.iter().map(|auction| auction.requester));
    which_peer::among(name, known)
}

/// The first allowed name shuts out all others, and removing the last lets them in. So say it.
fn meaning(section: Section, list: &List) -> String {
    let allowed = match (list.requesters.is_empty(), list.programs.is_empty()) {
        (true, true) => "works for everybody who is not denied",
        (false, true) => "works only for these requesters and its projects",
        (true, false) => "runs only these programs",
        (false, false) => {
            "runs only these programs, and only for these requesters and its projects"
        }
    };
    let denied = match (list.requesters.is_empty(), list.programs.is_empty()) {
        (true, _) => "runs none of these programs",
        (false, true) => "neither serves nor hires these peers",
        (false, false) => "neither serves nor hires these peers, and runs none of these programs",
    };
    match section {
        Section::Allow => format!("outside your fleet, this device {allowed}"),
        Section::Deny if *list == List::default() => "nothing is denied".into(),
        Section::Deny => format!("outside your fleet, this device {denied}"),
    }
}
