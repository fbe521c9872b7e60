//! Finds the custodian that a job names, and asks once before one outside the fleet gets a job.
//! Suggests one for a long job.

use crate::{
    args::Run,
    custody::{describe, offers},
    run::lines::row,
};
use pocketmesh_api::{custody::GET_TERMS, fleet::GET_FLEET, peer::LIST_PEERS};
use pocketmesh_cli::{
    context::{Context, Custodian},
    format::names,
    grants,
    outcome::Error,
    output,
    ui::question,
    which_peer,
};
use pocketmesh_home::grants::{Grant, Kind, Row};

/// The context in which the requests for a job go to its custodian, if it names one.
pub async fn of(context: &Context, job: &Run) -> Result<Context, Error> {
    let Some(name) = job.custodian.as_ref().filter(|_| !job.submitting.dry_run) else {
        return Ok(context.clone());
    };
    let members = context.client().call(GET_FLEET, ()).await?.members;
    let mut members = members.into_iter();
    match members.find(|member| member.name == *name || member.peer.to_string() == *name) {
        Some(member) if member.is_here => Ok(context.clone()),
        Some(member) => Ok(context.at(Custodian {
            peer: member.peer,
            name: member.name,
        })),
        None => outside_fleet(context, name, job).await,
    }
}

/// Names a peer that would run such a job while this device is off, if there is one.
pub async fn suggestion(context: &Context) -> Option<String> {
    if context.custodian.is_some() || context.quiet {
        return None;
    }
    let (Custodian { peer, name }, _) = offers(context).await.ok()?.into_iter().next()?;
    let word = names::of(&peer).map_or_else(|| peer.to_string(), Into::into);
    let text = format!(
        "{name} would run such a job while this device is off, if you trust it: add `--custodian \
         {word} --detach`"
    );
    Some(row("hint", text))
}

async fn outside_fleet(context: &Context, name: &str, job: &Run) -> Result<Context, Error> {
    let table = grants::table(context)?;
    let agreed = table.read().devices(Kind::Custodian, "");
    let connected = context.client().call(LIST_PEERS, ()).await?;
    let mut known = std::collections::BTreeSet::from_iter(agreed.keys().copied());
    known.extend(connected.iter().map(|connection| connection.peer));
    let advice = format!("`{} fleet list` shows your own devices", context.program);
    let peer = which_peer::among(name, known).map_err(|error| error.advise(advice))?;
    which_peer::refuse_self(context, peer)?;
    let name = names::of(&peer).map_or_else(|| peer.short(), Into::into);
    let is_private = context.home()?.config().jobs.fleet_only && !job.trusted.trusted_only;
    if job.privacy.choice().unwrap_or(is_private) {
        return Err(Error::usage(format!(
            "the job has to stay in your fleet, and {name} is no member: use --no-fleet-only"
        )));
    }
    let there = context.at(Custodian {
        peer,
        name: name.clone(),
    });
    if let Some(terms) = there.client().call(GET_TERMS, ()).await? {
        context.note(row("limits", format!("at {name}: {}", describe(&terms))));
    }
    if !agreed.contains_key(&peer) {
        output::note(format!(
            "{name} will read the programs, inputs and results of the jobs that you hand to it.\n  \
             It also does the checking, so it could give you any result, and you could not tell."
        ));
        question::confirm(&format!("trust {name} with jobs?"), job.submitting.yes)?;
        let grant = Grant::new(peer, Kind::Custodian);
        let given = table.give(&grant, &Row::new(&name, ()));
        given.map_err(grants::unusable)?;
        grants::apply(context).await?;
    }
    Ok(there)
}
