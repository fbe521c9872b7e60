//! `fleet`: the devices of one owner, which trust each other.

use crate::cli::Fleet;
use pocketmesh_api::fleet::{CHANGE_FLEET, GET_FLEET, INVITE_DEVICE};
use pocketmesh_api::{self as api, FleetChange, InviteDevice};
use pocketmesh_cli::{
    context::Context,
    format::table::{self, Table},
    outcome::{Exit, Outcome},
    output,
    ui::{activity::Activity, qr},
};
use pocketmesh_types::limits::FLEET_INVITATION_LIFE;

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Fleet) -> Outcome {
    let client = context.client();
    let fleet = match command {
        Fleet::Invite { name } => return invite(context, name).await,
        Fleet::List => client.call(GET_FLEET, ()).await?,
        Fleet::Join { code, name } => {
            let activity = Activity::new(context, &[]);
            activity.show("waiting for the device that made the code");
            let join = FleetChange::Join { code, name };
            activity.wait_for(client.call(CHANGE_FLEET, &join)).await?
        }
        Fleet::Remove { member } => {
            let remove = FleetChange::Remove(member);
            client.call(CHANGE_FLEET, &remove).await?
        }
        Fleet::Leave => client.call(CHANGE_FLEET, &FleetChange::Leave).await?,
    };
    if context.json {
        output::json(&fleet)?;
    } else if fleet.members.is_empty() {
        let program = &context.program;
        context.note(format!(
            "this device belongs to no fleet: `{program} fleet invite` creates one"
        ));
    } else {
        output::text(table(&fleet).to_string())?;
    }
    Ok(Exit::Complete)
}

async fn invite(context: &Context, name: Option<String>) -> Outcome {
    let request = InviteDevice { name };
    let invited = context.client().call(INVITE_DEVICE, &request).await?;
    if context.json {
        output::json(&invited)?;
        return Ok(Exit::Complete);
    }
    let code = &invited.code;
    output::text(format!(
        "{}\n\non the other device, within {} minutes:\n\n  pocketmesh fleet join {code}\n\n\
         the code is good for one device: show it to nobody else.",
        qr::picture(code)?,
        FLEET_INVITATION_LIFE.as_secs() / 60,
    ))?;
    Ok(Exit::Complete)
}

fn table(fleet: &api::Fleet) -> Table {
    let mut table = Table::new(&["name", "peer", ""]);
    for member in &fleet.members {
        let notes = [
            (member.is_here, "this device"),
            (member.is_connected, "connected"),
            (member.is_owner, "owns the fleet"),
            (
                member.is_removed,
                "removed from the mesh, so without rights",
            ),
        ];
        let notes: Vec<&str> = notes
            .into_iter()
            .filter_map(|(holds, note)| holds.then_some(note))
            .collect();
        table.row([
            member.name.clone(),
            table::peer(&member.peer),
            notes.join(", "),
        ]);
    }
    table
}
