//! The requests for proxies, and the choice of an exit.

use super::proxies::Proxies;
use crate::{
    api::{
        KEEP_PROXY, LIST_PROXIES, ProxyEvent, ProxyPort, RUN_PROXY, RunProxy, STOP_PROXY, StopProxy,
    },
    daemon::host::{Host, PUBLIC_EXITS},
    plan::Plan,
    settings,
};
use futures::{
    StreamExt,
    future::{join_all, ready},
    stream,
};
use pocketmesh_api::{Answer, Api, Code, Failure, endpoint::Items, reason::CHOOSE_MESH};
use pocketmesh_exit::{Refusal, Terms, ask_terms};
use pocketmesh_host::View;
use pocketmesh_io::spawn;
use pocketmesh_network::Window;
use pocketmesh_types::{PeerId, factors::Place};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::{
    net::TcpListener,
    time::{Instant, sleep, timeout},
};

const QUIET_AFTER: Duration = Duration::from_secs(5);
/// The time for an exit behind a router to be found and reached, and then to be connected directly.
const CHOOSE: Window = Window::new(Duration::from_secs(15), 24);

pub(super) fn register(api: &mut Api, proxies: &Arc<Proxies>) {
    let shared = Arc::clone(proxies);
    api.route(RUN_PROXY, move |request| run(Arc::clone(&shared), request));
    let shared = Arc::clone(proxies);
    api.route(KEEP_PROXY, move |request| {
        keep(Arc::clone(&shared), request)
    });
    let shared = Arc::clone(proxies);
    api.route(STOP_PROXY, move |request| {
        stop(Arc::clone(&shared), request)
    });
    let shared = Arc::clone(proxies);
    api.route(LIST_PROXIES, move |()| ready(Ok(shared.list())));
}

struct Choice {
    exit: PeerId,
    terms: Terms,
    place: Place,
}

/// Why a peer is not chosen.
enum Unfit {
    Refuses(Refusal),
    Fails { why: String, is_unknown: bool },
}

async fn run(proxies: Arc<Proxies>, request: RunProxy) -> Answer<Items<ProxyEvent>> {
    let (plan, listener) = prepare(&proxies, request).await?;
    let first = ProxyEvent::Listening(plan.listening.clone());
    let running = proxies.run(plan, listener);
    let refusals = running.refusals();
    let further = stream::unfold((refusals, running), |(mut refusals, running)| async move {
        let event = match timeout(QUIET_AFTER, refusals.recv()).await {
            Ok(Ok((to, refusal))) => ProxyEvent::Refused {
                to,
                reason: refusal.to_string(),
            },
            // A slow caller misses some refusals.
            Ok(Err(_)) | Err(_) => ProxyEvent::Quiet,
        };
        Some((event, (refusals, running)))
    });
    Ok(stream::iter([first]).chain(further).map(Ok).boxed())
}

async fn keep(proxies: Arc<Proxies>, request: RunProxy) -> Answer<ProxyPort> {
    let (plan, listener) = prepare(&proxies, request).await?;
    let listening = plan.listening.clone();
    uncancelled(async move { proxies.keep(plan, listener).await }).await?;
    Ok(listening)
}

async fn stop(proxies: Arc<Proxies>, request: StopProxy) -> Answer<()> {
    uncancelled(async move { proxies.stop(request.port).await }).await
}

/// A caller that hangs up must not leave the file different from what runs.
async fn uncancelled(change: impl Future<Output = Answer<()>> + Send + 'static) -> Answer<()> {
    spawn(change).await.map_err(Failure::internal)?
}

/// Takes the port, and chooses the exit.
async fn prepare(proxies: &Proxies, request: RunProxy) -> Answer<(Plan, TcpListener)> {
    if request.via.is_none() && (request.forward.is_some() || request.require.is_empty()) {
        return Err(Failure::new(
            Code::Invalid,
            "name an exit with --via, or say what you need with --require",
        ));
    }
    let listener = proxies.bind(request.port).await?;
    let host = &proxies.host;
    host.context.event_loop.go_online().await?;
    let Choice { exit, terms, place } = choose(host, &request).await?;

    let mut secret = [0; 12];
    getrandom::fill(&mut secret).map_err(Failure::internal)?;
    let password = (request.password && request.forward.is_none()).then(|| hex::encode(secret));
    let listening = ProxyPort {
        port: listener.local_addr().map_err(Failure::internal)?.port(),
        password,
        exit,
        place,
        price: terms.price,
        only: terms.only,
        log_days: terms.log_days,
    };
    let forward = request.forward;
    Ok((Plan { listening, forward }, listener))
}

/// The same request gets the same exit while that is there: nothing rotates.
async fn choose(host: &Host, request: &RunProxy) -> Answer<Choice> {
    let deadline = Instant::now() + host.context.network.time(CHOOSE);
    let peers = match request.via {
        Some(peer) => BTreeSet::from([peer]),
        None => find_exits(host).await?,
    };
    loop {
        let answers = join_all(Vec::from_iter(
            peers.iter().map(|&peer| examine(host, request, peer)),
        ))
        .await;
        let mut fit = Vec::new();
        let mut unfit = Vec::new();
        for (peer, answer) in peers.iter().zip(answers) {
            match answer {
                Ok(choice) => fit.push(choice),
                Err(Unfit::Refuses(Refusal::Off | Refusal::Lost | Refusal::Denied))
                    if request.via.is_none() => {}
                Err(why) => unfit.push((*peer, why)),
            }
        }
        if let Some(best) = fit
            .into_iter()
            .min_by_key(|choice| (choice.terms.only.is_some(), choice.terms.price))
        {
            return Ok(best);
        }
        let may_change = unfit.iter().any(|(_, why)| {
            matches!(
                why,
                Unfit::Refuses(Refusal::Lost)
                    | Unfit::Fails {
                        is_unknown: true,
                        ..
                    }
            )
        });
        if !may_change || Instant::now() > deadline {
            return Err(Failure::new(
                Code::Unreachable,
                explain(host.context.me(), &unfit),
            ));
        }
        sleep(Duration::from_secs(1)).await;
    }
}

/// The peers that may be exits, and may see the owner's traffic without being named.
async fn find_exits(host: &Host) -> Answer<BTreeSet<PeerId>> {
    let mut found = BTreeSet::from_iter(host.context.directory.search(PUBLIC_EXITS).await);
    let select = move |view: View<'_>| {
        found.retain(|&peer| view.peer.may_receive(peer));
        if found.is_empty() && view.peer.admission().lacks_mesh {
            let message = format!(
                "no peer may carry your traffic, because you have chosen no mesh: name an exit \
                 with --via, or {CHOOSE_MESH}"
            );
            return Err(Failure::new(Code::Unreachable, message));
        }
        Ok(found)
    };
    host.context.event_loop.ask(select).await?
}

async fn examine(host: &Host, request: &RunProxy, exit: PeerId) -> Result<Choice, Unfit> {
    // One mute neighbour must not hold up the choice.
    let asking = ask_terms(host, exit, request.forward.clone());
    let terms = timeout(host.context.network.time(CHOOSE), asking)
        .await
        .unwrap_or(Err(Refusal::Lost))
        .map_err(Unfit::Refuses)?;
    let factors = host
        .context
        .event_loop
        .ask(move |view| view.peer.measures().factors(&exit))
        .await
        .unwrap_or_default();
    let why = if let Some(unmet) = request.require.unmet(&factors) {
        return Err(Unfit::Fails {
            why: format!("it does not meet {unmet}"),
            is_unknown: unmet.found.is_none(),
        });
    } else if terms.price
        > host
            .context
            .setting(|config| config.table::<settings::Exit>().max_price)
    {
        format!(
            "it asks {} nano-credits a GiB, more than `exit.max_price`",
            terms.price.0
        )
    } else if let Some((to, only)) = request.to.as_ref().zip(terms.only.as_ref())
        && !only.contains(to)
    {
        format!("its owner has not listed {to}")
    } else {
        return Ok(Choice {
            exit,
            terms,
            place: factors.place,
        });
    };
    Err(Unfit::Fails {
        why,
        is_unknown: false,
    })
}

fn explain(me: PeerId, unfit: &[(PeerId, Unfit)]) -> String {
    let reasons = unfit.iter().take(4).map(|(peer, unfit)| match unfit {
        Unfit::Refuses(refusal) => format!("{}: {refusal}", peer.short()),
        Unfit::Fails { why, .. } => format!("{}: {why}", peer.short()),
    });
    let reasons = if unfit.is_empty() {
        "no peer in reach is an exit for you".into()
    } else {
        Vec::from_iter(reasons).join("; ")
    };
    match unfit.first().map(|(_, why)| why) {
        None | Some(Unfit::Refuses(Refusal::Off)) => {
            format!(
                "{reasons}; its owner can run `pocketmesh exit enable` and `exit allow {me}`, \
                 and must not deny you or be private"
            )
        }
        Some(Unfit::Refuses(Refusal::NotExposed)) => {
            format!("{reasons}; run `pocketmesh exit expose NAME PORT` on a member of your fleet")
        }
        Some(Unfit::Refuses(Refusal::Paused)) => {
            format!("{reasons}; see `pocketmesh status --why` there")
        }
        Some(Unfit::Refuses(Refusal::Denied)) => reasons,
        _ => format!("{reasons}; see `pocketmesh peers list --wide`"),
    }
}
