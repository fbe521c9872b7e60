//! `study status`, and the wording that the other commands take from it.

use super::result;
use crate::api::GET_STUDIES;
use pocketmesh_api::transfer::Transfer;
use pocketmesh_cli::{
    context::Context,
    format::{progress, table::Table, terminal::one_line},
    outcome::Error,
    output,
};

pub fn with_transfer(text: &str, transfer: Option<Transfer>) -> String {
    match transfer {
        Some(transfer) => format!("{text}; {}", progress::line(&transfer)),
        None => text.into(),
    }
}

pub fn missing(name: &str) -> Error {
    Error::usage(format!(
        "there is no such study as `{}`: see `pocketmesh study status`",
        one_line(name)
    ))
}

pub async fn show(context: &Context, name: Option<String>) -> Result<(), Error> {
    let mut all = context.client().call(GET_STUDIES, ()).await?;
    all.own
        .retain(|study| name.iter().all(|name| *name == study.name));
    all.joined
        .retain(|study| name.iter().all(|name| *name == study.name));
    let own = all.own.iter().map(|study| {
        (
            &study.name,
            study.id,
            "researcher".into(),
            with_transfer(&study.text, study.transfer),
            &study.trouble,
        )
    });
    let joined = all.joined.iter().map(|study| {
        (
            &study.name,
            study.id,
            format!("holder of {}", study.data),
            with_transfer(&study.text, study.transfer),
            &study.trouble,
        )
    });
    let rows = Vec::from_iter(own.chain(joined));
    match &name {
        Some(name) if rows.is_empty() => return Err(missing(name)),
        _ if context.json => return output::json(&all),
        _ if rows.is_empty() => {
            return output::text("there is no study: see `pocketmesh study --help`");
        }
        _ => {}
    }
    let mut table = Table::new(&["study", "id", "you are", "state"]);
    let mut below = String::new();
    for (name, id, role, text, trouble) in rows {
        table.row([name.clone(), id.short(), role, text]);
        below.extend(
            trouble
                .iter()
                .map(|trouble| format!("{name}: {}\n", one_line(trouble))),
        );
    }
    for study in all.own.iter().filter(|_| name.is_some()) {
        below += &format!(
            "\n{}\ninvitation: {}\n",
            result::page(&study.report),
            study.invitation
        );
    }
    output::text(format!("{table}{below}"))
}
