//! `join`: from an invitation to a device that is connected.

use super::entering::{self, Arrival};
use crate::cli::Join;
use crate::commands::{daemon, identity, service};
use crate::context::Context;
use crate::exit::{Error, Exit, Outcome};
use crate::output;
use crate::question;
use pocketmesh_api::{Connect, mesh::Mesh, peer::ADD_BOOTSTRAP};
use pocketmesh_node::Home;
use pocketmesh_node::home::{self, Config, Invitation, device_name};
use pocketmesh_types::text::count;

pub async fn join(context: &Context, args: Join) -> Outcome {
    let invitation = Invitation::read(&args.invitation).map_err(Error::usage)?;
    let name = device_name(args.device.name.clone()).map_err(Error::usage)?;
    let mesh = invitation.ticket.as_ref().map(|ticket| ticket.mesh);
    home::mesh::require(&context.dir, mesh).map_err(Error::usage)?;
    let home = Home::is_initialised(&context.dir).then(|| context.home());
    let home = home.transpose()?;
    let is_there = |home: &Home| home.config().network == invitation.network;
    let changes_settings = args.device.private || args.device.profile.is_some();
    let may_run_on = mesh.is_none() && home.as_ref().is_some_and(is_there) && !changes_settings;
    let earlier_pass = home::mesh::pass_in(&context.dir).map_err(Error::failed)?;
    if earlier_pass.is_some() && Home::is_in_use(&context.dir) {
        return Err(Error::usage(format!(
            "this device has joined that mesh before, and its daemon runs: to join again, or to \
             start a new binary, end it with `{} stop` first",
            context.program
        )));
    }
    if !may_run_on {
        entering::require_no_daemon(context)?;
    }
    let config = home.as_ref().map(|home| home.config().clone());
    context.note(offer(
        &invitation,
        config.unwrap_or_else(Config::initial),
        &args,
        &name,
    ));
    question::confirm("join?", args.yes)?;
    let supervisor = match (args.service, args.yes) {
        (true, _) => Some(service::supervisor(context)?),
        (false, false) => service::offer(context),
        (false, true) => None,
    };

    if Home::is_in_use(&context.dir) {
        for address in &invitation.addresses {
            let request = Connect::to(address);
            context.client().call(ADD_BOOTSTRAP, &request).await?;
        }
    } else {
        let folder = entering::open(context, &invitation.network, &args.device).await?;
        if let Some(ticket) = &invitation.ticket {
            home::mesh::enter(&folder.home, ticket, name).map_err(Error::failed)?;
        }
        entering::start(context, folder, &invitation.addresses).await?;
    }
    let Arrival { mesh, failure } = entering::connect(context, &invitation.addresses).await?;
    if let Some(exclusion) = &mesh.exclusion
        && failure.is_some()
        && mesh.is_closed
    {
        // With a pass that counts for nothing, the folder could never connect again.
        daemon::end(context).await?;
        home::mesh::set_pass(&context.dir, earlier_pass.as_ref()).map_err(Error::failed)?;
        context.note("this device has not joined, so its daemon is stopped again");
        return Err(Error::failed(exclusion));
    }
    if let Some(supervisor) = supervisor {
        service::install(context, &*supervisor).await?;
    }
    match failure {
        None => confirm(context, &mesh),
        Some(failure) => Err(Error::failed(format!(
            "no member has answered yet ({failure}): the daemon goes on trying; see `{} status`",
            context.program
        ))),
    }
}

/// What the person agrees to.
fn offer(invitation: &Invitation, mut config: Config, args: &Join, name: &str) -> String {
    let network = &invitation.network;
    let mesh = match &invitation.ticket {
        Some(ticket) => format!(
            "this device joins the closed mesh `{network}` as {}/{name}. Only members can use it.",
            ticket.owner
        ),
        None => format!("this device joins the open mesh `{network}`. Anybody can use it."),
    };
    config.provide.private |= args.device.private;
    let gives = match args.device.profile {
        Some(profile) if !config.provide.private => format!(
            "it runs tasks of others in a sandbox, with the settings of its profile:\n{}",
            identity::profile_lines(&profile.settings()).trim_end()
        ),
        _ => identity::gives(&config) + ".",
    };
    format!(
        "{mesh}\n\n  {gives}\n  it may relay connections between other peers.\n\n\
         joining turns nothing else on: no keeping of files, edge, exit, native task or study."
    )
}

fn confirm(context: &Context, mesh: &Mesh) -> Outcome {
    if context.json {
        output::json(mesh)?;
        return Ok(Exit::Complete);
    }
    let own = mesh.members.iter().find(|member| member.is_here);
    let name = own.and_then(|member| member.name.as_ref());
    let name = name.map(|name| format!(" as {name}")).unwrap_or_default();
    let connected = mesh.members.iter().filter(|member| member.is_connected);
    output::text(format!(
        "joined `{}`{name}, and connected to {}",
        mesh.network,
        count(connected.count() as u64, "peer")
    ))?;
    Ok(Exit::Complete)
}
