//! Studies and privacy budgets, as the API shows them.

use super::{joined::Participation, state};
use crate::{
    api::{DataSet, DataUse, JoinedStudy, OwnStudy, Studies, StudyState},
    entries, reasons,
};
use pocketmesh_api::transfer::Transfer;
use pocketmesh_host::{Health, View, transfer};
use pocketmesh_io::consent;
use pocketmesh_network::Handle;
use pocketmesh_protocol::services::studies::State;
use pocketmesh_study::{
    Invitation, accountant, check,
    coordinator::Study,
    folder::{Entry, Overlaps, Register},
    holder::{Stage, Status},
    link::Traffic,
};
use pocketmesh_types::{DataId, PeerId, study::Rho};
use std::sync::Arc;

/// What is known of studies outside the protocol.
pub struct Facts {
    pub register: Register,
    pub overlaps: Overlaps,
    /// The data of whose spending the journal may lack a part.
    pub unknown: Vec<DataId>,
    pub own: Vec<Arc<Study>>,
    pub joined: Vec<Participation>,
    pub network: Handle,
}

/// The own studies, the joined ones, and the data with its budgets.
pub fn all(view: View<'_>, facts: &Facts) -> Studies {
    let budgets = &view.peer.services().studies;
    let denies_any = !view.peer.denied().is_empty();
    let register = &facts.register;
    Studies {
        own: facts
            .own
            .iter()
            .map(|study| own(study, &facts.network, denies_any))
            .collect(),
        joined: facts
            .joined
            .iter()
            .map(|study| joined(study, facts, budgets))
            .collect(),
        data: register
            .named()
            .map(|(name, entry)| data(name, entry, facts, budgets))
            .collect(),
    }
}

/// What keeps a study from going on. It reads the register and the consents from disk.
pub fn health(state: &state::State) -> Health {
    let mut health = Health::default();
    if let Err(error) = state.folder.register() {
        health
            .failures
            .push(reasons::REGISTER_DAMAGED.advising(&error.to_string()));
    }
    let consents = consent::list(&state.host.context.path(entries::CONSENTS));
    if consents.iter().any(|path| check::consent(path).is_err()) {
        health.warnings.push(reasons::CONSENT_VOID.finding());
    }
    let mut warn = |name: &str, trouble: Option<String>| {
        let finding = trouble.map(|why| reasons::STUDY_TROUBLE.saying(format!("{name}: {why}")));
        health.warnings.extend(finding);
    };
    for study in state.own.all().iter().filter(|study| !study.is_over()) {
        warn(&study.terms.name, study.progress().trouble);
    }
    for joined in state.joined.lock().all() {
        warn(
            &joined.consent.invitation.study.short(),
            joined.status.trouble,
        );
    }
    health
}

/// `None` before the first byte of a round.
fn transfer_of(
    network: &Handle,
    traffic: Option<Traffic>,
    peers: impl IntoIterator<Item = PeerId>,
) -> Option<Transfer> {
    let Traffic { activity, expected } = traffic?;
    let done = activity.bytes();
    let total = if done < expected { expected } else { 0 };
    (done > 0).then(|| transfer::view(network, &activity, done, total, peers))
}

fn own(study: &Study, network: &Handle, denies_any: bool) -> OwnStudy {
    let terms = &study.terms;
    let progress = study.progress();
    let holders = study.holders();
    let mut report = study.report();
    let is_working = !progress.working.is_empty();
    report
        .rounds
        .pop_if(|round| is_working && round.holders == 0);
    let done = report.rounds.len();
    let mut there = format!("holders present: {} of {}", holders.len(), terms.holders);
    if denies_any && holders.len() < terms.holders {
        there += " (peers in `pocketmesh deny list` are not heard)";
    }
    let spent = progress.spent.len();
    let (state, text) = if is_working {
        (
            StudyState::Running,
            format!(
                "round {} of {}; {there}",
                (done + 1).min(terms.rounds as usize),
                terms.rounds
            ),
        )
    } else if study.is_over() {
        (
            StudyState::Over,
            format!("over; rounds done: {done} of {}", terms.rounds),
        )
    } else if holders.len().max(terms.holders.saturating_sub(spent)) < terms.min_holders {
        (
            StudyState::Spent,
            format!(
                "{spent} of {} holders have spent their privacy budget: invite others",
                terms.holders
            ),
        )
    } else if progress.is_running {
        (
            StudyState::Running,
            format!(
                "waiting for round {}; {there}, and it needs {}",
                done + 1,
                terms.min_holders
            ),
        )
    } else {
        (
            StudyState::Open,
            format!("{there}; begin with `pocketmesh study run {}`", terms.name),
        )
    };
    let invitation = Invitation {
        contacts: network.contacts().into_iter().map(Into::into).collect(),
        ..study.invitation
    };
    OwnStudy {
        id: invitation.study,
        name: terms.name.clone(),
        about: terms.about.clone(),
        invitation: invitation.into(),
        state,
        text,
        holders: holders.into_iter().collect(),
        rounds: terms.rounds,
        trouble: progress.trouble,
        transfer: transfer_of(
            network,
            progress.traffic.filter(|_| is_working),
            progress.working,
        ),
        report,
    }
}

fn joined(participation: &Participation, facts: &Facts, budgets: &State) -> JoinedStudy {
    let register = &facts.register;
    let Invitation {
        study, researcher, ..
    } = participation.consent.invitation;
    let data = participation.consent.data;
    let Status {
        stage,
        trouble,
        traffic,
    } = participation.status.clone();
    let text = stage.to_string();
    JoinedStudy {
        id: study,
        name: register
            .studies
            .get(&study)
            .map_or_else(|| study.short(), |joined| joined.name.clone()),
        researcher,
        data: register
            .named()
            .filter(|(_, entry)| entry.id == data)
            .map(|(name, _)| name)
            .collect(),
        state: match stage {
            Stage::Spent => StudyState::Spent,
            Stage::Over => StudyState::Over,
            _ => StudyState::Running,
        },
        text,
        answers: budgets
            .disclosures()
            .get(&(data, study))
            .map_or(0, |disclosure| disclosure.answers),
        transfer: transfer_of(&facts.network, traffic, [researcher]),
        trouble,
    }
}

fn data(name: &str, entry: &Entry, facts: &Facts, budgets: &State) -> DataSet {
    let register = &facts.register;
    let others = facts.overlaps.of(entry.id);
    let counted = [&[entry.id][..], &others].concat();
    let disclosures = budgets
        .disclosures()
        .iter()
        .filter(|((data, _), _)| counted.contains(data));
    let mut log = Vec::from_iter(disclosures.map(|(&(_, study), disclosure)| {
        let joined = register.studies.get(&study).cloned().unwrap_or_default();
        DataUse {
            study,
            name: joined.name,
            researcher: disclosure.researcher,
            answers: disclosure.answers,
            numbers: joined.numbers,
            epsilon: accountant::epsilon(disclosure.cost),
            last: disclosure.at,
        }
    }));
    log.sort_by_key(|row| row.last);
    let spent = counted
        .iter()
        .map(|&id| budgets.spent(id))
        .fold(Rho(0), Rho::plus);
    DataSet {
        name: name.into(),
        path: entry.path.display().to_string(),
        person: entry.person.clone(),
        budget: entry.epsilon,
        spent: accountant::epsilon(spent),
        spent_rho: (spent != Rho::UNLIMITED).then_some(spent),
        spending_unknown: counted.iter().any(|id| facts.unknown.contains(id)),
        overlaps: others.iter().map(|&id| register.title(id)).collect(),
        log,
    }
}
