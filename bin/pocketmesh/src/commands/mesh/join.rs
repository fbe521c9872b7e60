//! `join`: from an invitation to a device that is connected.

use super::entering::{self, Arrival};
use super::{leave, members::is_alone, reply};
use crate::cli::Join;
use crate::commands::{daemon, identity, service, trust};
use crate::context::Context;
use crate::outcome::{Error, Exit, Outcome};
use crate::output;
use crate::ui::question;
use pocketmesh_api::{
    Connect,
    mesh::{GET_MESH, Mesh},
    peer::ADD_BOOTSTRAP,
};
use pocketmesh_node::Home;
use pocketmesh_node::home::{self, Config, Invitation, Profile, device_name};
use pocketmesh_types::text::count;

pub async fn join(context: &Context, args: Join) -> Outcome {
    let code = format!("{} {}", args.invitation, args.parts.join(" "));
    let invitation = Invitation::read(&code).map_err(Error::usage)?;
    if invitation.is_reply {
        return reply::answer(context, args.router, &code, &invitation).await;
    }
    let name = device_name(args.device.name.clone()).map_err(Error::usage)?;
    let mesh = invitation.ticket.as_ref().map(|ticket| ticket.mesh);
    let home = Home::is_initialised(&context.dir).then(|| context.home());
    let config = home
        .transpose()?
        .map_or_else(Config::initial, |it| it.config().clone());
    let was_running = Home::is_in_use(&context.dir);
    let must_stop = must_stop(context, &invitation, &config, &args).await?;
    let pass = home::mesh::pass_in(&context.dir).map_err(Error::usage)?;
    let is_back = pass.is_some_and(|pass| Some(pass.mesh) == mesh);
    context.note(offer(&invitation, config, &args, &name, is_back));
    question::confirm("join?", args.yes)?;
    let supervisor = match service::installed(context).filter(|it| it.is_enabled()) {
        _ if args.service => Some(service::supervisor(context)?),
        None if !args.yes => service::offer(context),
        installed => installed,
    };
    if must_stop {
        daemon::end(context).await?;
    }
    let left = leave::make_room(context, &invitation.network, mesh, args.switch).await?;

    let returned = match is_back {
        true => come_back(context, &invitation, &args).await?,
        false => None,
    };
    let entered = match returned {
        Some(arrival) => Ok(arrival),
        None => enter(context, &invitation, &args, name).await,
    };
    if let (Err(_), Some(left)) = (&entered, left) {
        left.undo(context, was_running).await?;
    }
    let Arrival { mesh, failure } = entered?;
    if let Some(supervisor) = supervisor.filter(|it| args.service || !it.is_running()) {
        service::install(context, &*supervisor).await?;
    }
    let Some(failure) = failure else {
        confirm(context, &mesh)?;
        return trust::offer(context, !args.yes && !is_back).await;
    };
    if mesh.is_closed {
        reply::offer(
            context,
            &reply::exchange(context, args.router, Some(&code)).await?,
        )?;
    }
    Err(Error::failed(format!(
        "no member has answered yet ({failure}): the daemon goes on trying; see `{} status`",
        context.program
    )))
}

/// Whether `join` has to end a daemon. Fails if that one may be of use, and the person has to decide.
async fn must_stop(
    context: &Context,
    invitation: &Invitation,
    config: &Config,
    args: &Join,
) -> Result<bool, Error> {
    if !Home::is_in_use(&context.dir) {
        return Ok(false);
    }
    let wanted = invitation.ticket.as_ref().map(|ticket| ticket.mesh);
    let pass = home::mesh::pass_in(&context.dir).map_err(Error::usage)?;
    let changes_settings = args.device.private || args.device.profile.is_some();
    let may_run_on = wanted.is_none() && config.network == invitation.network && !changes_settings;
    let is_out = |mesh: &Mesh| is_alone(mesh) || mesh.exclusion.is_some();
    match pass {
        None if may_run_on => Ok(false),
        _ if args.switch => Ok(true),
        None => entering::require_no_daemon(context).map(|()| false),
        // Leaving that mesh ends its daemon.
        Some(pass) if Some(pass.mesh) != wanted => Ok(false),
        Some(_) if is_out(&context.client().call(GET_MESH, ()).await?) => Ok(true),
        Some(_) => Err(Error::usage(format!(
            "this device is a member of that mesh, and connected: to start a new binary, end its \
             daemon with `{} stop` first",
            context.program
        ))),
    }
}

/// Connects with the pass that this device has, as after an upgrade. `None` if it needs a new one.
async fn come_back(
    context: &Context,
    invitation: &Invitation,
    args: &Join,
) -> Result<Option<Arrival>, Error> {
    let mut folder = entering::open(context, &invitation.network, &args.device).await?;
    if let Some(name) = &args.device.name {
        folder.home.change_setting("name", Some(name))?;
    }
    entering::start(context, folder, &invitation.addresses).await?;
    let arrival = entering::connect(context, &invitation.addresses).await?;
    // Only a member that has let it in sends the list.
    if arrival.mesh.members.len() > 1 && arrival.mesh.exclusion.is_none() {
        context.note("this device has kept its place, so the invitation is unused");
        return Ok(Some(arrival));
    }
    daemon::end(context).await?;
    Ok(None)
}

async fn enter(
    context: &Context,
    invitation: &Invitation,
    args: &Join,
    name: String,
) -> Result<Arrival, Error> {
    let earlier_pass = home::mesh::pass_in(&context.dir).map_err(Error::failed)?;
    if Home::is_in_use(&context.dir) {
        for address in &invitation.addresses {
            let request = Connect::to(address);
            context.client().call(ADD_BOOTSTRAP, &request).await?;
        }
    } else {
        let mut folder = entering::open(context, &invitation.network, &args.device).await?;
        if let Some(ticket) = &invitation.ticket {
            if earlier_pass.is_none() {
                entering::welcome_members(&mut folder)?;
            }
            home::mesh::enter(&folder.home, ticket, name).map_err(Error::failed)?;
        }
        entering::start(context, folder, &invitation.addresses).await?;
    }
    let arrival = entering::connect(context, &invitation.addresses).await?;
    if let Some(exclusion) = &arrival.mesh.exclusion
        && arrival.failure.is_some()
        && arrival.mesh.is_closed
    {
        // With a pass that counts for nothing, the folder could never connect again.
        daemon::end(context).await?;
        home::mesh::set_pass(&context.dir, earlier_pass.as_ref()).map_err(Error::failed)?;
        context.note("this device has not joined, so its daemon is stopped again");
        return Err(Error::failed(exclusion));
    }
    Ok(arrival)
}

/// What the person agrees to.
fn offer(
    invitation: &Invitation,
    mut config: Config,
    args: &Join,
    name: &str,
    is_back: bool,
) -> String {
    let network = &invitation.network;
    let mesh = match &invitation.ticket {
        _ if is_back => {
            format!("this device has accepted an invitation to `{network}` before, and reconnects.")
        }
        Some(ticket) => format!(
            "this device joins the closed mesh `{network}` as {}/{name}. Only members can use it.",
            ticket.owner
        ),
        None => format!("this device joins the open mesh `{network}`. Anybody can use it."),
    };
    config.provide.private |= args.device.private;
    let mut gives = match args.device.profile {
        Some(profile) if !config.provide.private => format!(
            "it runs tasks of others in a sandbox, with the settings of its profile:\n{}",
            identity::profile_lines(&profile.settings()).trim_end()
        ),
        _ => identity::gives(&config) + ".",
    };
    let is_portable = matches!(args.device.profile, Some(Profile::Phone | Profile::Laptop));
    if config.provide.relay && !is_portable {
        gives += "\n  it may relay connections between other peers.";
    }
    if invitation.ticket.is_some() && !is_back {
        gives += &format!("\n  {}", entering::TO_MEMBERS);
    }
    format!(
        "{mesh}\n\n  {gives}\n\n\
         joining turns nothing else on: no backups of others, web hosting, proxy, programs outside \
         the sandbox or studies of your data."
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
