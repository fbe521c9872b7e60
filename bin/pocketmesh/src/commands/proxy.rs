//! `proxy`: the daemon serves the port, for as long as this command runs.

use super::{peers, storage};
use crate::{
    activity::Activity,
    cli::exit::{Forward, Proxy},
    context::Context,
    exit::{Error, Exit, Outcome},
    output, quantity,
    terminal::one_line,
    wait,
};
use futures::TryStreamExt;
use pocketmesh_api::exit::{ProxyEvent, ProxyPort, RUN_PROXY, RunProxy};
use pocketmesh_types::site::Domain;

pub async fn run(context: &Context, args: Proxy) -> Outcome {
    let mut request = RunProxy {
        port: args.port,
        require: args.require.unwrap_or_default(),
        to: args.to,
        password: args.password,
        ..RunProxy::default()
    };
    let mut via = args.via;
    if let Some(Forward::Forward { local_port, target }) = args.forward {
        let (member, port) = target
            .rsplit_once(':')
            .ok_or_else(|| Error::usage("write MEMBER:PORT, as in nas:ssh"))?;
        via = Some(member.into());
        request.port = local_port;
        request.forward = Some(port.into());
    }
    request.via = storage::others(context, via.as_slice()).await?.pop();
    tokio::select! {
        ended = serve(context, &request) => ended,
        () = wait::interrupted().map_err(Error::failed)? => Ok(Exit::Complete),
    }
}

async fn serve(context: &Context, request: &RunProxy) -> Outcome {
    let activity = Activity::new(context, &[]);
    activity.show("asking for the terms of the exit");
    let mut events = activity
        .wait_for(context.client().call(RUN_PROXY, request))
        .await?;
    drop(activity);
    while let Ok(Some(event)) = events.try_next().await {
        if let ProxyEvent::Listening(port) = &event
            && request.forward.is_none()
        {
            output::note(terms(port));
        }
        match event {
            ProxyEvent::Quiet => {}
            _ if context.json => output::json_line(&event)?,
            ProxyEvent::Refused { to, reason } => {
                context.note(one_line(&format!("failed: {to}: {reason}")))
            }
            ProxyEvent::Listening(ProxyPort { port, exit, .. }) if request.forward.is_some() => {
                output::text(format!(
                    "127.0.0.1:{port} leads to {}, until Ctrl-C",
                    exit.short()
                ))?;
            }
            ProxyEvent::Listening(ProxyPort { port, password, .. }) => {
                let login = password
                    .map(|password| format!("me:{password}@"))
                    .unwrap_or_default();
                context.note("SOCKS5 and HTTP CONNECT, until Ctrl-C:");
                output::text(format!("socks5h://{login}127.0.0.1:{port}"))?;
            }
        }
    }
    Err(Error::failed(
        "the daemon has stopped, and the port is closed: start both again",
    ))
}

fn terms(port: &ProxyPort) -> String {
    let [country, network] = peers::place(port.place);
    let scope = match &port.only {
        None => "any public address, but no mail".into(),
        Some(domains) => format!(
            "only {}, on port 443",
            Vec::from_iter(domains.iter().map(Domain::as_str)).join(", ")
        ),
    };
    format!(
        "exit     {} (estimated country: {country}, network: {network})\n\
         reaches  {scope}\n\
         price    {} nano-credits for each GiB that you read\n\
         An exit gives NO ANONYMITY. Its owner knows who you are, has a log of where you went\n\
         for {} days, and can read and change whatever is not encrypted.",
        port.exit.short(),
        quantity::grouped(port.price.0),
        port.log_days,
    )
}
