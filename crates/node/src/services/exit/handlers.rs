//! The request that chooses an exit, and serves a proxy through it.

use super::{Host, PUBLIC_EXITS};
use futures::{StreamExt, future::join_all, stream};
use pocketmesh_api::{
    Answer, Api, Code, Failure,
    endpoint::Items,
    exit::{ProxyEvent, ProxyPort, RUN_PROXY, RunProxy},
};
use pocketmesh_exit::{Mode, Proxy, Refusal, Terms, ask_terms};
use pocketmesh_network::Window;
use pocketmesh_types::{PeerId, factors::Place};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

const REFUSALS_MAX: usize = 64;
const QUIET_AFTER: Duration = Duration::from_secs(5);
/// The time for an exit behind a router to be found and reached, and then to be connected directly.
const CHOOSE: Window = Window::new(Duration::from_secs(15), 24);

pub(super) fn register(api: &mut Api, host: &Arc<Host>) {
    let host = Arc::clone(host);
    api.route(RUN_PROXY, move |request| run(Arc::clone(&host), request));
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

async fn run(host: Arc<Host>, request: RunProxy) -> Answer<Items<ProxyEvent>> {
    if request.via.is_none() && (request.forward.is_some() || request.require.is_empty()) {
        return Err(Failure::new(
            Code::Invalid,
            "name an exit with --via, or say what you need with --require",
        ));
    }
    let listener = Proxy::bind(request.port).map_err(|error| {
        Failure::new(
            Code::Invalid,
            format!(
                "cannot listen on port {}: {error}; name another",
                request.port
            ),
        )
    })?;
    host.context.event_loop.go_online().await?;
    let Choice { exit, terms, place } = choose(&host, &request).await?;

    let mut secret = [0; 12];
    getrandom::fill(&mut secret).map_err(Failure::internal)?;
    let password = (request.password && request.forward.is_none()).then(|| hex::encode(secret));
    let mode = request.forward.map_or(
        Mode::Internet {
            password: password.clone(),
        },
        Mode::Forward,
    );
    let Terms {
        price,
        only,
        log_days,
    } = terms;
    let port = listener.local_addr().map_err(Failure::internal)?.port();
    let first = ProxyEvent::Listening(ProxyPort {
        port,
        password,
        exit,
        place,
        price,
        only,
        log_days,
    });

    let (refusals, refused) = mpsc::channel(REFUSALS_MAX);
    let running = (
        host.hold(exit),
        JoinSet::from_iter([Proxy {
            host,
            exit,
            price,
            mode,
            refusals,
        }
        .run(listener)]),
    );
    let further = stream::unfold((refused, running), |(mut refused, running)| async move {
        let event = match timeout(QUIET_AFTER, refused.recv()).await {
            Ok(next) => next.map(|(to, refusal)| ProxyEvent::Refused {
                to,
                reason: refusal.to_string(),
            })?,
            Err(_) => ProxyEvent::Quiet,
        };
        Some((event, (refused, running)))
    });
    Ok(stream::iter([first]).chain(further).map(Ok).boxed())
}

/// The same request gets the same exit while that is there: nothing rotates.
async fn choose(host: &Host, request: &RunProxy) -> Answer<Choice> {
    let deadline = Instant::now() + host.context.network.time(CHOOSE);
    let peers = match request.via {
        Some(peer) => BTreeSet::from([peer]),
        None => host
            .context
            .directory
            .search(PUBLIC_EXITS)
            .await
            .into_iter()
            .collect(),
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

async fn examine(host: &Host, request: &RunProxy, exit: PeerId) -> Result<Choice, Unfit> {
    let terms = ask_terms(host, exit, request.forward.clone())
        .await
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
    } else if terms.price > host.context.setting(|config| config.exit.max_price) {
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
