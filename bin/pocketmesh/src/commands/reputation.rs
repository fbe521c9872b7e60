//! `reputation`: what this peer has observed of others.

use crate::cli;
use pocketmesh_api::{Reputation, reputation::LIST_REPUTATIONS};
use pocketmesh_cli::{
    context::Context,
    format::{
        quantity,
        table::{self, Table},
    },
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_home::Size;

/// Printed below every answer, so that nobody mistakes reputation for proof.
const PURPOSE: &str = "Reputation orders bids and shortens waits. It never reduces audits: a peer \
                       that has always been right is checked as often as any other.";

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: cli::Reputation) -> Outcome {
    let known = context.client().call(LIST_REPUTATIONS, ()).await?;
    match command {
        cli::Reputation::List if context.json => output::json(&known)?,
        cli::Reputation::List if known.is_empty() => {
            context.note(
                "nothing is known about other peers yet: they earn a reputation by working on your \
                 jobs",
            );
        }
        cli::Reputation::List => output::page(format!("{}{PURPOSE}", table(&known)))?,
        cli::Reputation::Show { peer } => {
            let reputation = find(&known, &peer)?;
            if context.json {
                output::json(reputation)?
            } else {
                output::page(format!("{}{PURPOSE}", description(reputation)))?
            }
        }
    }
    Ok(Exit::Complete)
}

fn find<'a>(known: &'a [Reputation], text: &str) -> Result<&'a Reputation, Error> {
    let matches = |reputation: &&Reputation| {
        let name = reputation.peer.to_string();
        match pocketmesh_cli::format::names::find(text) {
            Some(member) => member == reputation.peer,
            None => !text.is_empty() && (name.starts_with(text) || name.ends_with(text)),
        }
    };
    let mut matching = known.iter().filter(matches);
    let shown = pocketmesh_cli::format::terminal::one_line(text);
    match (matching.next(), matching.next()) {
        (Some(reputation), None) => Ok(reputation),
        (None, _) => Err(Error::usage(format!(
            "nothing is known about {shown}: `pocketmesh reputation list` shows the known peers"
        ))),
        (Some(_), Some(_)) => Err(Error::usage(format!(
            "more than one peer matches {shown}: give more digits of the id"
        ))),
    }
}

fn table(known: &[Reputation]) -> Table {
    let mut table = Table::new(&[
        "peer",
        ">accepted",
        ">refuted",
        ">late",
        ">leases served",
        ">failed",
        ">windows final",
        ">void",
        ">s per task",
        ">sent",
        ">proofs",
        "",
    ]);
    for reputation in known {
        table.row([
            table::peer(&reputation.peer),
            reputation.accepted.to_string(),
            reputation.refuted.to_string(),
            reputation.late.to_string(),
            reputation.served.to_string(),
            reputation.failed.to_string(),
            reputation.windows_final.to_string(),
            reputation.windows_voided.to_string(),
            reputation
                .seconds
                .map(|seconds| format!("{seconds:.3}"))
                .unwrap_or_default(),
            Size(reputation.sent_bytes).to_string(),
            reputation.proofs.len().to_string(),
            status(reputation).into(),
        ]);
    }
    table
}

fn status(reputation: &Reputation) -> &'static str {
    match reputation {
        Reputation {
            turned_away: true, ..
        } => "refuted: gets no lease",
        Reputation { contested: 1.., .. } => "rejected correct results: not served",
        _ => "",
    }
}

fn description(reputation: &Reputation) -> String {
    let mut text = format!(
        "peer             {}\n\
         claimed          {} executions\n\
         accepted         {}, {} of them late\n\
         refuted          {} claims\n\
         leases           {} served, {} failed\n\
         windows          {} final, {} void\n\
         reliability      {}: the estimated chance that it delivers, which orders bids\n",
        reputation.peer,
        reputation.claimed,
        reputation.accepted,
        reputation.late,
        reputation.refuted,
        reputation.served,
        reputation.failed,
        reputation.windows_final,
        reputation.windows_voided,
        quantity::percent(reputation.delivers),
    );
    if let Some(seconds) = reputation.seconds {
        text +=
            &format!("speed            {seconds:.3} s per execution, from assignment to claim\n");
    }
    text += &format!(
        "sent             {} of programs, inputs and files, from this peer to it\n",
        Size(reputation.sent_bytes)
    );
    if !status(reputation).is_empty() {
        text += &format!("status           {}\n", status(reputation));
    }
    for proof in &reputation.proofs {
        text += &format!("proof            {proof}\n");
    }
    text
}
