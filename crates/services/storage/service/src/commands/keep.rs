//! `keep`: this device as a keeper of others' files.

use crate::{args::Keep, settings::keeping_restriction};
use pocketmesh_cli::{
    context::Context,
    format::{
        quantity::{self, day},
        spending::{are_gifts, if_priced},
        table::{self, Table},
    },
    outcome::{Error, Exit, Outcome},
    output, settings,
    ui::report::{findings, report},
    which_peer,
};
use pocketmesh_home::Home;
use pocketmesh_storage_api::keeping::{DROP_KEPT, GET_KEEPING, KeepDisk, Keeping, MOVE_KEPT};
use pocketmesh_types::size::Size;
use serde_json::{Value, json};
use std::path::Path;

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Keep) -> Outcome {
    let lock = context.lock_settings();
    let mut keep = context
        .home()?
        .config()
        .table::<crate::settings::Keep>()
        .clone();
    let program = &context.program;
    match command {
        Keep::List => return list(context).await,
        Keep::Space { size } => give_space(context, size).await?,
        Keep::Disk { folder } => {
            // A move may take hours, and changes no setting.
            drop(lock);
            return move_to(context, &folder).await;
        }
        Keep::Allow { peer, forever, rm } => {
            let friend = match which_peer::among(&peer, keep.friends.clone()) {
                Ok(friend) => friend,
                Err(_) => which_peer::named(context, &[peer]).await?[0],
            };
            which_peer::refuse_self(context, friend)?;
            keep.friends.remove(&friend);
            keep.friends.extend((!rm).then_some(friend));
            let mut settings = json!({ "friends": keep.friends });
            if (forever && keep.forever.insert(friend)) || (rm && keep.forever.remove(&friend)) {
                settings["forever"] = json!(keep.forever);
            }
            set(context, settings).await?;
            let may = match keep.space {
                _ if rm => "is a stranger again; its data stays for now",
                Some(_) => "may use all of the space",
                None => "may use all of the space, once you give some with `keep space SIZE`",
            };
            context.note(format!("{} {may}", friend.short()));
            if keep.forever.contains(&friend) {
                context.note("Its files stay without pay, until you take that back with --rm.");
            }
        }
        Keep::Drop { locker } => {
            let mut rentals = context.client().call(GET_KEEPING, ()).await?.rentals;
            rentals.retain(|it| locker.len() >= 6 && it.locker.to_string().starts_with(&locker));
            let [rental] = &rentals[..] else {
                return Err(Error::usage(format!(
                    "`{locker}` names no single locker: `{program} keep list` shows them"
                )));
            };
            keep.refused.insert(rental.locker);
            set(context, json!({ "refused": keep.refused })).await?;
            context.client().call(DROP_KEPT, rental.locker).await?;
            context.note(format!(
                "{} deleted; the setting keep.refused keeps the locker away",
                Size(rental.used)
            ));
        }
        Keep::Leave => {
            set(context, json!({ "leaving": true })).await?;
            context.note(format!(
                "Clients learn of it within an hour, and copy their data elsewhere.\n\
                 Keep the daemon running until `{program} keep list` is empty, or for 14 days."
            ));
        }
    }
    Ok(Exit::Complete)
}

async fn give_space(context: &Context, size: Size) -> Result<(), Error> {
    let program = &context.program;
    if (1..1 << 20).contains(&size.0) {
        return Err(Error::usage(format!(
            "{size} hold nothing: add a unit, as in 200GiB"
        )));
    }
    set(context, json!({ "space": size.0, "leaving": false })).await?;
    let is_closed = context.is_in_closed_mesh();
    let users = if is_closed && context.home()?.config().provide.members {
        "The members of the mesh share all of the space, as far as the disk has room."
    } else {
        "Your fleet may use all of the space, and so may a friend after `keep allow PEER`.\n\
         Strangers get up to 1 GiB each as a gift, and a quarter of the space together."
    };
    let rent = if_priced(" The rent is credit, not money.");
    context.note(format!(
        "This device keeps up to {size} of other people's files, and uses its line for them.\n\
         They are encrypted: you cannot know what they are.{rent}\n\
         {users}\n\
         Others will rely on this device, so end it with `{program} keep leave`."
    ));
    let Keeping { used, folder, .. } = context
        .client()
        .call(GET_KEEPING, ())
        .await
        .unwrap_or_default();
    let disk = rustix::fs::statvfs(Path::new(&folder))
        .or_else(|_| rustix::fs::statvfs(&context.dir))
        .map_or(u64::MAX, |it| it.f_bavail.saturating_mul(it.f_frsize));
    if size.0 < used {
        context.note(format!(
            "It holds {} already. They stay, and it takes no more.",
            Size(used)
        ));
    } else if size.0 - used > disk {
        context.note(format!(
            "The disk has only {} free, so it will take less.",
            Size(disk)
        ));
    }
    warn_if_restricted(context, &context.home()?);
    Ok(())
}

/// The line in the device's `status`.
pub async fn status_line(context: &Context) -> Option<String> {
    let keeping = context.client().call(GET_KEEPING, ()).await.ok()?;
    (keeping.space > 0 || keeping.used > 0).then(|| format!("\nkeeping    {}", line(&keeping)))
}

/// An owner who only wants to limit computing would otherwise end friends' backups unawares.
pub fn warn_if_restricted(context: &Context, home: &Home) {
    if let Some(finding) = keeping_restriction(home.config()) {
        context.note(format!("warning: {}: {}", finding.text, finding.remedy));
    }
}

async fn move_to(context: &Context, folder: &Path) -> Outcome {
    let absolute = folder
        .canonicalize()
        .map_err(|error| Error::unreadable("folder", folder, &error))?;
    let folder = absolute
        .into_os_string()
        .into_string()
        .map_err(|_| Error::usage("the path of the folder is not UTF-8: choose another"))?;
    let client = context.client();
    let used = client.call(GET_KEEPING, ()).await?.used;
    if used > 0 {
        context.note(format!(
            "moving up to {}; clients get no answer until that ends",
            Size(used)
        ));
    }
    client.call(MOVE_KEPT, &KeepDisk { folder }).await?;
    let folder = client.call(GET_KEEPING, ()).await?.folder;
    let note = format!("the files of others are kept in {folder}");
    report(context, json!({ "folder": folder }), note)
}

async fn set(context: &Context, settings: Value) -> Result<(), Error> {
    settings::apply(context, "keep", &settings).await?;
    if context.json {
        output::json(&settings)?;
    }
    Ok(())
}

fn line(keeping: &Keeping) -> String {
    let lockers = quantity::count(keeping.rentals.len() as u64, "locker");
    format!(
        "{} of {} used, by {lockers} of others",
        Size(keeping.used),
        Size(keeping.space)
    )
}

async fn list(context: &Context) -> Outcome {
    let keeping = context.client().call(GET_KEEPING, ()).await?;
    if context.json {
        return output::json(&keeping).map(|()| Exit::Complete);
    }
    let mut table = Table::new(&[
        "locker",
        if are_gifts() { "for" } else { "paid by" },
        "as",
        ">size",
        ">price",
        if are_gifts() {
            "if it stays off, until"
        } else {
            "unpaid, until"
        },
        "",
    ]);
    for rental in &keeping.rentals {
        let kind = match rental.price {
            0 => "fleet",
            _ if rental.is_welcome
                && pocketmesh_cli::format::names::of(&rental.client).is_some() =>
            {
                "member"
            }
            _ if rental.is_welcome => "friend",
            _ => "stranger",
        };
        table.row([
            format!("{:.12}", rental.locker.to_string()),
            table::peer(&rental.client),
            kind.into(),
            Size(rental.used).to_string(),
            rental.price.to_string(),
            rental.kept_until.map_or("no end".into(), day),
            if rental.is_released {
                "replaced; you may drop it".into()
            } else {
                String::new()
            },
        ]);
    }
    let table = if keeping.rentals.is_empty() {
        String::new()
    } else {
        format!("\n{}", table.with_prices_in(&[">price"]))
    };
    output::page(format!(
        "{}\n{}{table}",
        line(&keeping),
        findings(&keeping.findings)
    ))?;
    Ok(Exit::Complete)
}
