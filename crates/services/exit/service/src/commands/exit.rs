//! `exit`: who may reach the internet through this device.
//!
//! This command writes the consent into the data folder itself. The daemon has no request for that.

use crate::{api::ExitStatus, args::ExitCommand, consent};
use pocketmesh_api::rules::CHECK_RULES;
use pocketmesh_cli::{
    context::Context,
    format::{
        quantity,
        spending::if_priced,
        table::{self, Table},
        terminal::one_line,
    },
    grants,
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
    ui::question::{confirm, terminal},
    which_peer,
};
use pocketmesh_exit::{self as exit, Consent, Destination, log};
use pocketmesh_home::Home;
use pocketmesh_types::{UnixTime, site::is_label};
use std::{path::PathBuf, time::Duration};

const MEANING: &str = "\
An exit lets others use the internet FROM YOUR ADDRESS. To the sites that they visit, and to
your provider and the police, it looks like you. You may get complaints, be liable, or have your
address blocked, and your contract may forbid it.

Nobody reaches this device, your home network or mail through it. Your rules on data and hours
hold, and each byte crosses your line twice. `exit log` shows who went where, for 30 days.
`exit disable` ends it at once.";

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: ExitCommand) -> Outcome {
    let home = context.home()?;
    match command {
        ExitCommand::Log { since, last } => return show_log(context, since, last),
        ExitCommand::List => {}
        ExitCommand::Enable => {
            ask(context)?;
            change(context, |consent| {
                consent.is_on = true;
                Ok(())
            })
            .await?;
        }
        ExitCommand::Disable => {
            change(context, |consent| {
                consent.is_on = false;
                Ok(())
            })
            .await?
        }
        ExitCommand::Allow { what } => {
            change(context, |consent| allow(context, consent, what.trim())).await?
        }
        ExitCommand::Deny { what } => change(context, |consent| deny(consent, what.trim())).await?,
        ExitCommand::Expose { name, port, .. } => {
            change(context, |consent| expose(consent, name, port)).await?
        }
    }
    let consent = read(context)?;
    if context.json {
        return output::json(&consent).map(|()| Exit::Complete);
    }
    let state = if consent.is_on {
        "ON"
    } else {
        "off, so nobody goes anywhere; with `exit enable` it would be:"
    };
    let exposed = String::from_iter(consent.exposed.iter().map(|(name, port)| {
        format!("exposed    {name}: port {port}, for your fleet, with or without the exit\n")
    }));
    output::text(format!("exit       {state}\n{}{exposed}", rights(&consent)))?;
    if home.config().provide.private && consent.friends.len() + consent.domains.len() > 0 {
        context.note("only your fleet is served, until `config set provide.private false`");
    }
    Ok(Exit::Complete)
}

fn folder(context: &Context) -> PathBuf {
    context.dir.join(exit::FOLDER)
}

fn read(context: &Context) -> Result<Consent, Error> {
    grants::table(context).map(|_| consent::read(&context.dir))
}

fn ask(context: &Context) -> Result<(), Error> {
    let consent = read(context)?;
    if consent.is_on {
        return Ok(());
    }
    let pay = if_priced(" The pay is credit, not money.");
    output::note(format!("{MEANING}{pay}\n\n{}", rights(&consent)));
    terminal().ok_or_else(|| {
        Error::usage("nobody can be asked here: type this command in a terminal of this device")
    })?;
    confirm("make this device an exit?", false)
}

fn rights(consent: &Consent) -> String {
    let friends = String::from_iter(
        consent
            .friends
            .iter()
            .map(|friend| format!("           {friend}\n")),
    );
    let domains = Vec::from_iter(
        consent
            .domains
            .iter()
            .map(|domain| format!("{domain}, on port 443")),
    );
    let domains = if domains.is_empty() {
        "nowhere".into()
    } else {
        domains.join("\n           ")
    };
    format!("anywhere   your fleet\n{friends}strangers  {domains}\n")
}

/// Returns when the change is in force.
async fn change(
    context: &Context,
    edit: impl FnOnce(&mut Consent) -> Result<(), Error>,
) -> Result<(), Error> {
    let _lock = context.lock_settings();
    let mut consent = read(context)?;
    edit(&mut consent)?;
    if consent.is_too_long() {
        return Err(Error::usage(format!(
            "each list has at most {} entries: remove one",
            Consent::ITEMS_MAX
        )));
    }
    let written = consent::write(&context.dir, &consent).map_err(|error| {
        // A full disk must not keep an exit on.
        let is_off = !consent.is_on
            && Consent::read(&folder(context)).is_on
            && Consent::withdraw(&folder(context)).is_ok();
        let outcome = if is_off {
            "the exit is off, and its domains and ports are lost"
        } else {
            "nothing has changed"
        };
        Error::failed(format!(
            "cannot write to the data folder ({error}), so {outcome}: check its free space"
        ))
    });
    if Home::is_in_use(&context.dir) {
        context.client().call(CHECK_RULES, ()).await?;
    }
    written
}

/// A short name is not enough: a stranger could make a key that has it.
fn allow(context: &Context, consent: &mut Consent, what: &str) -> Result<(), Error> {
    match (what.parse(), Destination::parse(what, 443)) {
        (Ok(peer), _) => {
            which_peer::refuse_self(context, peer).map(|()| consent.friends.insert(peer))?
        }
        (_, Ok(Destination::Name(domain))) => consent.domains.insert(domain),
        _ => {
            return Err(Error::usage(
                "give a peer's whole id, or one public domain such as www.example.org, \
                 without `*`, `https://` or a port",
            ));
        }
    };
    Ok(())
}

fn deny(consent: &mut Consent, what: &str) -> Result<(), Error> {
    let friend = which_peer::among(what, consent.friends.clone());
    if friend.is_ok_and(|friend| consent.friends.remove(&friend))
        || what
            .parse()
            .is_ok_and(|domain| consent.domains.remove(&domain))
    {
        return Ok(());
    }
    Err(Error::usage(
        "`pocketmesh exit list` does not have that; \
         `deny add PEER` shuts a stranger out, and `fleet remove` a member",
    ))
}

fn expose(consent: &mut Consent, name: String, port: Option<u16>) -> Result<(), Error> {
    match port {
        None if consent.exposed.remove(&name).is_some() => {}
        None => {
            return Err(Error::usage(
                "no port has that name: `pocketmesh exit list` shows them",
            ));
        }
        Some(port) if is_label(&name) && name.starts_with(char::is_alphabetic) => {
            consent.exposed.insert(name, port);
        }
        Some(_) => {
            return Err(Error::usage(
                "write a name in lower case and then the port, as in `exit expose ssh 22`",
            ));
        }
    }
    Ok(())
}

fn show_log(context: &Context, span: Duration, last: usize) -> Outcome {
    let since = UnixTime(wait::since(UnixTime(0)).saturating_sub(span).as_millis() as u64);
    let folder = folder(context);
    let entries = log::read(&folder, since, last)
        .map_err(|error| Error::unreadable("the log in", &folder, &error))?;
    if context.json {
        return output::json(&entries).map(|()| Exit::Complete);
    }
    let mut table = Table::new(&["time (UTC)", "client", "to", "address"]);
    for entry in &entries {
        let outcome = entry
            .refused
            .map(|refusal| format!("refused: {refusal}"))
            .or(entry.address.map(|address| address.to_string()));
        table.row([
            quantity::utc(entry.at),
            table::peer(&entry.client),
            one_line(&entry.to),
            outcome.unwrap_or_default(),
        ]);
    }
    if !entries.is_empty() {
        output::text(table.to_string())?;
    }
    let more = if entries.len() == last {
        "; -n shows more"
    } else {
        ""
    };
    context.note(format!(
        "{}{more}; each is deleted after {} days",
        quantity::count(entries.len() as u64, "connection"),
        log::DAYS
    ));
    Ok(Exit::Complete)
}

/// The lines of `status`. Empty while nobody can get through.
pub fn status_lines(exit: &ExitStatus) -> String {
    let on = exit.is_on.then(|| {
        let peers = quantity::count(exit.friends.len() as u64, "named peer");
        let domains = quantity::count(exit.domains.len() as u64, "domain");
        format!(
            "exit       ON: your fleet and {peers} go anywhere from your address, \
             strangers to {domains}\n"
        )
    });
    let exposed = exit
        .exposed
        .iter()
        .map(|(name, port)| format!("exposed    {name}: port {port}, for your fleet\n"));
    on.into_iter().chain(exposed).collect()
}
