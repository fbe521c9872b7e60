//! `join`: from an invitation to a device that is connected.

use super::entering::{self, Arrival};
use super::{leave, lookup, members::is_alone, reply};
use crate::cli::Join;
use crate::commands::daemon::{self, Folder};
use crate::commands::{identity, service, trust};
use crate::peers::mesh::NETWORK;
use pocketmesh_api::{
    Connect,
    mesh::{GET_MESH, Mesh},
    peer::ADD_BOOTSTRAP,
    reason::mesh::LOOKUP_SILENT,
};
use pocketmesh_chain_service::test_tokens;
use pocketmesh_cli::{
    context::{Context, on_disk},
    outcome::{Error, Exit, Outcome},
    output,
    ui::question,
};
use pocketmesh_home::{
    self as home, Config, Home, Invitation, Profile, address, device_name, name_of_owner,
};
use pocketmesh_types::text::count;
use std::time::Duration;

/// The inviter looks for replies every 45 s.
const FOUND_WITHIN: Duration = Duration::from_secs(90);

pub async fn join(context: &Context, args: Join) -> Outcome {
    let code = format!("{} {}", args.invitation, args.parts.join(" "));
    let is_address = args.invitation.starts_with('/');
    let invitation = if is_address {
        to_testnet(&code)?
    } else {
        Invitation::read(&code).map_err(Error::usage)?
    };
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
    // `daemon --bootstrap` does the same without a question.
    question::confirm(
        "join?",
        args.yes || (is_address && question::person(context).is_none()),
    )?;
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
        true => come_back(context, &code, &invitation, &args).await?,
        false => None,
    };
    let entered = match returned {
        Some(arrival) => Ok(arrival),
        None => enter(context, &code, &invitation, &args, name).await,
    };
    if let (Err(_), Some(left)) = (&entered, left) {
        left.undo(context, was_running).await?;
    }
    let Arrival { mesh, failure } = entered?;
    if let Some(supervisor) = supervisor.filter(|it| args.service || !it.is_running()) {
        service::install(context, &*supervisor).await?;
    }
    let Some(failure) = failure else {
        if let Some(url) = args.chain {
            enter_chain(context, url).await?;
        }
        confirm(context, &mesh)?;
        if is_address {
            context.note(format!("see it work: `{} testnet try`", context.program));
        }
        if args.yes || is_back {
            return Ok(Exit::Complete);
        }
        return trust::offer(context).await;
    };
    let mut warnings = mesh.warnings.iter();
    let silence = warnings.find(|it| it.code == LOOKUP_SILENT.code());
    if let Some(silence) = silence {
        context.note(format!("warning: {}\n  {}", silence.text, silence.remedy));
    }
    if uses_lookup(&invitation, &args) && silence.is_none() {
        context.note(
            "the inviter's device may be off. This device joins when that is back; if you restart \
             this one before then, repeat the command. On mobile data, it needs a member that is \
             reachable from the internet",
        );
    } else if mesh.is_closed {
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

/// An invitation that consists of the addresses of a testnet.
fn to_testnet(addresses: &str) -> Result<Invitation, Error> {
    let addresses = Vec::from_iter(addresses.split_whitespace().map(String::from));
    addresses.iter().try_for_each(|it| address::check(it))?;
    Ok(Invitation {
        network: NETWORK.into(),
        addresses,
        ticket: None,
        inviter: None,
        is_reply: false,
    })
}

/// A binary without the chain still works for credit.
async fn enter_chain(context: &Context, url: String) -> Outcome {
    if let Err(lack) = test_tokens::require() {
        output::note(format!("warning: {}", lack.message()));
        return Ok(Exit::Complete);
    }
    let entered = on_disk(context, move |context| test_tokens::enter(context, &url)).await;
    entered.map_err(|error| error.advise("the mesh is joined; repeat the command for the chain"))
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
    code: &str,
    invitation: &Invitation,
    args: &Join,
) -> Result<Option<Arrival>, Error> {
    let mut folder = entering::open(context, &invitation.network, &args.device).await?;
    if let Some(name) = &args.device.name {
        folder.home.change_setting("name", Some(name))?;
    }
    choose_lookup(&mut folder, invitation, args)?;
    entering::start(context, folder, &invitation.addresses).await?;
    let arrival = meet(context, code, invitation, args).await?;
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
    code: &str,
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
            choose_lookup(&mut folder, invitation, args)?;
            home::mesh::enter(&folder.home, ticket, name).map_err(Error::failed)?;
        }
        entering::start(context, folder, &invitation.addresses).await?;
    }
    let arrival = meet(context, code, invitation, args).await?;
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

fn uses_lookup(invitation: &Invitation, args: &Join) -> bool {
    invitation.inviter.is_some() && !args.no_lookup
}

/// An invitation without the lookup leaves the owner's choice as it is.
fn choose_lookup(folder: &mut Folder, invitation: &Invitation, args: &Join) -> Result<(), Error> {
    match invitation.inviter.is_some() || args.no_lookup {
        true => lookup::set(folder, uses_lookup(invitation, args)),
        false => Ok(()),
    }
}

/// Dials the invitation's addresses. With the lookup, it then waits for the inviter's dial.
async fn meet(
    context: &Context,
    code: &str,
    invitation: &Invitation,
    args: &Join,
) -> Result<Arrival, Error> {
    if !uses_lookup(invitation, args) {
        return entering::connect(context, &invitation.addresses).await;
    }
    let (replied, arrival) = tokio::join!(
        reply::exchange(context, args.router, Some(code)),
        entering::connect(context, &invitation.addresses)
    );
    let mut arrival = replied.and(arrival)?;
    let what = "waiting for the inviter's device to find this one, which can take a minute";
    if arrival.failure.is_some() && arrival.mesh.exclusion.is_none() {
        entering::await_member(context, what, FOUND_WITHIN).await;
        arrival.mesh = context.client().call(GET_MESH, ()).await?;
        arrival.failure = arrival.failure.filter(|_| is_alone(&arrival.mesh));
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
            "this device joins the closed mesh `{network}` as {}/{name}.",
            name_of_owner(&ticket.owner)
        ),
        None => format!("this device joins the open mesh `{network}`. Anybody can use it."),
    };
    config.provide.private |= args.device.private;
    let mut gives = match args.device.profile {
        Some(profile) if !config.provide.private => format!(
            "it runs others' tasks in a sandbox: {}.",
            Vec::from_iter(profile.settings().iter().map(|it| it.meaning)).join("; ")
        ),
        _ => identity::gives(&config) + ".",
    };
    let is_portable = matches!(args.device.profile, Some(Profile::Phone | Profile::Laptop));
    let serves_strangers = invitation.ticket.is_none() && !config.provide.private;
    if config.provide.relay && !is_portable && (serves_strangers || is_back) {
        gives += "\n  it may relay connections between other peers.";
    }
    if invitation.ticket.is_some() && !is_back {
        gives += &format!("\n  {}", entering::TO_MEMBERS);
    }
    if let Some(port) = entering::opens_port(&config, invitation.ticket.is_some()) {
        gives += &format!("\n  {port}");
    }
    if uses_lookup(invitation, args) {
        gives += &format!("\n  {}", lookup::IN_USE);
    }
    format!(
        "{mesh}\n  {gives}\n  \
         it stores no backups, and runs nothing outside the sandbox, unless you say so."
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
