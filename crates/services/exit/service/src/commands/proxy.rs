//! `proxy`: the daemon serves the port, for as long as this command runs or until `proxy stop`.

use crate::{
    api::{
        KEEP_PROXY, LIST_PROXIES, ProxyEvent, ProxyPort, ProxyStatus, RUN_PROXY, RunProxy,
        STOP_PROXY, StopProxy,
    },
    args::{Proxy, ProxyCommand},
};
use futures::TryStreamExt;
use pocketmesh_cli::format::names;
use pocketmesh_cli::{
    context::Context,
    format::{progress, quantity, spending::if_priced, terminal::one_line},
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
    ui::activity::Activity,
    which_peer,
};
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
    let mut is_kept = args.keep;
    match args.command {
        None => {}
        Some(ProxyCommand::List) => return list(context).await,
        Some(ProxyCommand::Stop { port }) => return stop(context, port).await,
        Some(ProxyCommand::Forward {
            local_port,
            target,
            keep,
        }) => {
            let (member, port) = target
                .rsplit_once(':')
                .ok_or_else(|| Error::usage("write MEMBER:PORT, as in nas:ssh"))?;
            via = Some(member.into());
            request.port = local_port;
            request.forward = Some(port.into());
            is_kept = keep;
        }
    }
    request.via = which_peer::others(context, via.as_slice()).await?.pop();
    if is_kept {
        return keep(context, &request).await;
    }
    tokio::select! {
        ended = serve(context, &request) => ended,
        () = wait::interrupted().map_err(Error::failed)? => Ok(Exit::Complete),
    }
}

async fn choosing<T>(context: &Context, call: impl Future<Output = T>) -> T {
    let activity = Activity::new(context, &[]);
    activity.show("asking for the terms of the exit");
    activity.wait_for(call).await
}

async fn keep(context: &Context, request: &RunProxy) -> Outcome {
    let listening = choosing(context, context.client().call(KEEP_PROXY, request)).await?;
    let until = format!("`pocketmesh proxy stop {}`", listening.port);
    announce(context, request, listening, &until)?;
    Ok(Exit::Complete)
}

async fn serve(context: &Context, request: &RunProxy) -> Outcome {
    let mut events = choosing(context, context.client().call(RUN_PROXY, request)).await?;
    let mut port = request.port;
    let mut shown = None;
    while let Ok(Some(event)) = events.try_next().await {
        match event {
            ProxyEvent::Listening(listening) => {
                port = listening.port;
                announce(context, request, listening, "Ctrl-C")?;
            }
            ProxyEvent::Refused { .. } if context.json => output::json_line(&event)?,
            ProxyEvent::Refused { to, reason } => {
                context.note(one_line(&format!("failed: {to}: {reason}")));
            }
            ProxyEvent::Quiet if context.json => {}
            ProxyEvent::Quiet => {
                let current = outage_at(context, port).await;
                if current != shown {
                    context.note(current.as_deref().unwrap_or("no connection waits any more"));
                    shown = current;
                }
            }
        }
    }
    Err(Error::failed(
        "the daemon has stopped, and the port is closed: start both again; \
         with --keep, the port comes back by itself",
    ))
}

fn announce(
    context: &Context,
    request: &RunProxy,
    listening: ProxyPort,
    until: &str,
) -> Result<(), Error> {
    if request.forward.is_none() {
        output::note(terms(&listening));
    }
    if context.json {
        output::json_line(&ProxyEvent::Listening(listening))
    } else if request.forward.is_some() {
        let ProxyPort { port, exit, .. } = listening;
        output::text(format!(
            "127.0.0.1:{port} leads to {}, until {until}",
            exit.short()
        ))
    } else {
        context.note(format!("SOCKS5 and HTTP, until {until}:"));
        output::text(url(&listening))
    }
}

fn url(listening: &ProxyPort) -> String {
    let port = listening.port;
    match &listening.password {
        Some(password) => format!("socks5h://me:{password}@127.0.0.1:{port}"),
        None => format!("socks5h://127.0.0.1:{port}"),
    }
}

async fn outage_at(context: &Context, port: u16) -> Option<String> {
    let proxies = context.client().call(LIST_PROXIES, ()).await.ok()?;
    let proxy = proxies.iter().find(|proxy| proxy.listening.port == port)?;
    let outage = outage(proxy)?;
    Some(match proxy.transfer.wait {
        Some(wait) => format!("{outage}: {}", progress::reason(wait)),
        None => outage,
    })
}

fn outage(proxy: &ProxyStatus) -> Option<String> {
    let waiting = quantity::count(proxy.interrupted, "connection");
    (proxy.interrupted > 0).then(|| format!("waiting for the exit with {waiting}"))
}

async fn stop(context: &Context, port: u16) -> Outcome {
    let request = StopProxy { port };
    context.client().call(STOP_PROXY, &request).await?;
    if context.json {
        output::json(&request)?;
    } else {
        output::text(format!("port {port} is closed"))?;
    }
    Ok(Exit::Complete)
}

async fn list(context: &Context) -> Outcome {
    let proxies = context.client().call(LIST_PROXIES, ()).await?;
    if context.json {
        output::json(&proxies)?;
    } else if proxies.is_empty() {
        context.note("no proxy runs: `pocketmesh proxy --via PEER --keep` starts one");
    } else {
        output::text(Vec::from_iter(proxies.iter().map(describe)).join("\n"))?;
    }
    Ok(Exit::Complete)
}

fn describe(proxy: &ProxyStatus) -> String {
    let ProxyPort { port, exit, .. } = &proxy.listening;
    let route = match &proxy.forward {
        Some(name) => format!("127.0.0.1:{port} to {}:{name}", exit.short()),
        None => format!("{} through {}", url(&proxy.listening), exit.short()),
    };
    let lifetime = if proxy.is_kept {
        "kept"
    } else {
        "until its command ends"
    };
    let connections = quantity::count(proxy.connections, "connection");
    let mut lines = vec![
        format!("{route}, {lifetime}"),
        format!("{connections}, {}", progress::line(&proxy.transfer)),
    ];
    lines.extend(outage(proxy));
    if let Some(error) = &proxy.bind_error {
        lines.push(format!("cannot listen: {error}"));
    }
    if let Some(refusal) = &proxy.last_refusal {
        lines.push(format!("last failure: {refusal}"));
    }
    Vec::from_iter(lines.iter().map(|line| one_line(line))).join("\n  ")
}

fn terms(port: &ProxyPort) -> String {
    let [country, network] = names::place(port.place);
    let scope = match &port.only {
        None => "any public address, but no mail".into(),
        Some(domains) => format!(
            "only {}, on port 443",
            Vec::from_iter(domains.iter().map(Domain::as_str)).join(", ")
        ),
    };
    let price = if_priced(format!(
        "price    {} nano-credits for each GiB that you read\n",
        quantity::grouped(port.price.0)
    ));
    format!(
        "exit     {} (estimated country: {country}, network: {network})\n\
         reaches  {scope}\n\
         {price}An exit gives NO ANONYMITY. Its owner knows who you are, has a log of where you went\n\
         for {} days, and can read and change whatever is not encrypted.",
        port.exit.short(),
        port.log_days,
    )
}
