//! `custody`: whose jobs this device runs while they are away, and who would run its own.

use crate::cli::Custody;
use pocketmesh_api::custody::Terms;
use pocketmesh_cli::{
    args::Grantees,
    context::Context,
    format::{
        quantity::{nano_roughly, utc},
        table::Table,
    },
    grants::{self, Devices, names_of, unusable},
    outcome::{Error, Exit, Outcome},
    output,
    ui::{question, report::report},
};
use pocketmesh_home::{
    Size,
    grants::{Grant, Kind, Row},
};
use pocketmesh_jobs::custody::{describe, offers};
use serde_json::json;

/// The name of the row that this device has for all peers without a row of their own.
const ANYBODY: &str = "anybody";

pub async fn run(context: &Context, args: Custody) -> Outcome {
    if let Some(name) = args.forget {
        let named = Grantees {
            names: vec![name],
            ..args.guests
        };
        return withdraw(context, Kind::Custodian, &named).await;
    }
    if args.guests.is_empty() && !args.anybody {
        return list(context).await.map(|()| Exit::Complete);
    }
    if args.guests.remove {
        let mut named = args.guests;
        if args.anybody {
            named.names.push(me(context)?.to_string());
        }
        return withdraw(context, Kind::Guest, &named).await;
    }
    give(context, &args).await
}

fn me(context: &Context) -> Result<pocketmesh_types::PeerId, Error> {
    Ok(context.home()?.seed().map_err(Error::failed)?.peer())
}

async fn give(context: &Context, args: &Custody) -> Outcome {
    let devices = match args.anybody {
        true => Devices::from([(me(context)?, ANYBODY.into())]),
        false => grants::chosen(context, &args.guests).await?,
    };
    let table = grants::table(context)?;
    let since = pocketmesh_io::now();
    let terms = Terms {
        budget: args.budget,
        disk: args.disk.0,
        since,
        until: since + args.time,
    };
    let whose = match args.anybody {
        true => "All of them together get",
        false => "Each device gets",
    };
    output::note(format!(
        "This device will run the jobs of {} as it runs yours: in the sandbox on its own cores, \
         on your fleet, and on workers that you pay.\n  \
         {whose} {}.\n  \
         A guest reaches none of your files, jobs or commands.",
        names_of(&devices),
        describe(&terms)
    ));
    question::confirm("take their jobs?", args.guests.yes)?;
    for (&peer, name) in &devices {
        let grant = Grant::new(peer, Kind::Guest);
        let row = Row::new(name, terms);
        table.give(&grant, &row).map_err(unusable)?;
    }
    grants::apply(context).await?;
    let note = format!(
        "next, on their side: `pocketmesh run PROGRAM --custodian {}`",
        me(context)?
    );
    report(context, json!({ "devices": devices, "terms": terms }), note)
}

async fn withdraw(context: &Context, kind: Kind, named: &Grantees) -> Outcome {
    let table = grants::table(context)?;
    let devices = grants::revoked(named, table.read().devices(kind, ""))?;
    for &peer in devices.keys() {
        table.withdraw(&Grant::new(peer, kind)).map_err(unusable)?;
    }
    grants::apply(context).await?;
    let note = format!("no longer a {}: {}", kind.name(), names_of(&devices));
    report(context, json!({ "devices": devices }), note)
}

async fn list(context: &Context) -> Result<(), Error> {
    let rows = grants::table(context)?.read();
    let guests = rows.guests();
    let offers = offers(context).await?;
    if context.json {
        let offers = offers.iter().map(|(by, terms)| (by.peer, terms));
        let offers = std::collections::BTreeMap::from_iter(offers);
        return output::json(&json!({ "guests": guests, "offers": offers }));
    }
    let names = rows.devices(Kind::Guest, "");
    let guests = guests
        .iter()
        .map(|(peer, terms)| (names[peer].clone(), terms));
    let offers = offers
        .iter()
        .map(|(by, terms)| (by.peer.to_string(), terms));
    let pages = [
        table("guest", guests).unwrap_or("you take only the jobs of your fleet\n".into()),
        table("custodian", offers).unwrap_or("no peer that you know takes your jobs\n".into()),
    ];
    output::text(pages.join("\n"))
}

/// `None` if there are no rows.
fn table<'a>(who: &'static str, rows: impl Iterator<Item = (String, &'a Terms)>) -> Option<String> {
    let mut rows = rows.peekable();
    rows.peek()?;
    let mut table = Table::new(&[who, ">nano-credits", ">disk", "until (UTC)"]);
    for (name, terms) in rows {
        let budget = nano_roughly(terms.budget);
        table.row([name, budget, Size(terms.disk).to_string(), utc(terms.until)]);
    }
    Some(table.to_string())
}
