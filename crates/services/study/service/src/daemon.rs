//! Studies: this device as a holder of private data, and as a researcher.
//! specs/protocol/studies.md.

mod grants;
mod handlers;
mod host;
mod joined;
mod own;
mod state;
mod views;

use crate::{entries, reasons};
use futures::{FutureExt, future::BoxFuture};
use host::Host;
use joined::Joined;
use own::Own;
use parking_lot::Mutex;
use pocketmesh_api::{Answer, Api};
use pocketmesh_home::Config;
use pocketmesh_home::services::{Change, ServiceData};
use pocketmesh_host::{
    Activity, Context, Declaration, Grants, Health, Rules, Service, StreamLimits,
    admission::Admitted, answers::on_disk,
};
use pocketmesh_protocol::services::Effect as ServiceEffect;
use pocketmesh_protocol::{Input, Peer};
use pocketmesh_study::{coordinator, folder::StudyFolder, holder::Stage};
use pocketmesh_types::PeerId;
use pocketmesh_types::Service as Metered;
use state::State;
use std::collections::BTreeSet;
use std::{
    io,
    path::Path,
    sync::{Arc, atomic::Ordering::Relaxed},
};
use tokio::task::JoinSet;
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// Those that wait for a round do not count: a study keeps one for each holder.
const STREAMS_PER_PEER_MAX: usize = 4;

/// This device in both roles.
pub struct Studies {
    state: Arc<State>,
    _first_scan: JoinSet<()>,
}

/// Withdraws every consent in the data folder `dir`, because it is no longer known what they have
/// spent.
fn on_journal_lost(dir: &Path) -> io::Result<()> {
    let folder = StudyFolder::of(dir);
    folder.leave_all(|_| true)?;
    let register = folder.register().unwrap_or_default();
    // Data can be added before the first start, when there is no journal either.
    if register.studies.is_empty() {
        return Ok(());
    }
    folder.set_spending_unknown(&register, true)
}

/// Says in `copy` whether its journal may come to lack spending of the data in the folder `dir`.
fn set_outdated(dir: &Path, copy: &Path, is_outdated: bool) -> io::Result<()> {
    let register = StudyFolder::of(dir).register().unwrap_or_default();
    StudyFolder::of(copy).set_spending_unknown(&register, is_outdated)
}

fn on_change(dir: &Path, change: Change<'_>) -> io::Result<()> {
    match change {
        Change::Upgrade { .. } => Ok(()),
        Change::JournalLost => on_journal_lost(dir),
        Change::Copied => set_outdated(dir, dir, true),
        Change::Restoring { copy, had_journal } => set_outdated(dir, copy, !had_journal),
    }
}

impl Studies {
    pub fn new(context: Context) -> Self {
        let folder = StudyFolder::at(context.path(entries::FOLDER));
        let host = Arc::new(Host::new(context));
        let state = Arc::new(State {
            own: Own::new(Arc::clone(&host), folder.own()),
            joined: Mutex::default(),
            host,
            folder,
        });
        Self {
            state: Arc::clone(&state),
            _first_scan: JoinSet::from_iter([async move { state.own.scan_once().await }]),
        }
    }
}

impl Service for Studies {
    fn declaration() -> Declaration {
        Declaration {
            data: ServiceData {
                on_change,
                invitation: |code| {
                    pocketmesh_study::Invitation::try_from(code.to_owned())
                        .ok()
                        .map(|_| "study")
                },
                ..ServiceData::new("studies", entries::ALL)
            },
            reasons: reasons::ALL,
            protocol: Metered::Study.name(),
            is_announced: true,
            heeds_denials: true,
            streams: StreamLimits::per_peer(STREAMS_PER_PEER_MAX),
            access: None,
            start: |context| Box::new(Self::new(context)),
        }
    }

    fn register(&self, api: &mut Api) {
        handlers::register(api, &self.state);
    }

    fn enforce(&mut self, rules: Rules<'_>) -> Option<Input> {
        let State {
            host,
            folder,
            joined,
            ..
        } = &*self.state;
        host.is_paused.store(rules.is_paused, Relaxed);
        joined.lock().follow(folder, host);
        None
    }

    fn accept(&self, stream: Admitted) -> BoxFuture<'static, ()> {
        let state = Arc::clone(&self.state);
        Box::pin(async move {
            state.own.scan_once().await;
            let find = |id| {
                state
                    .own
                    .all()
                    .into_iter()
                    .find(|study| study.invitation.study == id)
            };
            // After a failure, the holder comes again.
            let _ = coordinator::serve(find, stream.peer(), Box::new(stream.compat())).await;
        })
    }

    fn activity(&self) -> Activity {
        let mut partners = Vec::new();
        for study in self.state.own.all() {
            partners.extend(study.holders());
        }
        for joined in self.state.joined.lock().all() {
            if matches!(joined.status.stage, Stage::Waiting | Stage::Answering(_)) {
                partners.push(joined.consent.invitation.researcher);
            }
        }
        Activity {
            partners,
            needs_seclusion: self.state.host.is_secluded(),
            ..Activity::default()
        }
    }

    fn health(&self) -> BoxFuture<'static, Answer<Health>> {
        let state = Arc::clone(&self.state);
        on_disk(move || views::health(&state)).boxed()
    }

    fn grants(&self, _: &Peer, _: &Config) -> Grants {
        let state = Arc::clone(&self.state);
        on_disk(move || grants::all(&state.folder)).boxed()
    }

    fn on_removed(&mut self, devices: &BTreeSet<PeerId>) {
        let folder = &self.state.folder;
        for (study, consent) in folder.consents() {
            if devices.contains(&consent.invitation.researcher)
                && let Err(error) = folder.leave(study)
            {
                tracing::warn!(%error, %study, "failed to leave the study of a removed device");
            }
        }
    }

    fn perform(&mut self, effect: &ServiceEffect, _: &Peer) {
        let ServiceEffect::Studies(effect) = effect else {
            return;
        };
        let effect = effect.clone();
        self.state.host.perform(effect);
    }
}

impl Drop for Studies {
    /// A request that is still being answered must not keep the studies running.
    fn drop(&mut self) {
        *self.state.joined.lock() = Joined::default();
        self.state.own.stop();
    }
}
