//! Studies and privacy budgets, as the API shows them.

use crate::{
    driver::Driver,
    services::studies::{
        Running,
        folder::{Entry, Register},
    },
};
use pocketmesh_api::study::{DataSet, DataUse, JoinedStudy, OwnStudy, Studies, StudyState};
use pocketmesh_protocol::services::studies::State;
use pocketmesh_study::{
    Invitation, accountant,
    coordinator::Study,
    holder::{Stage, Status},
};
use pocketmesh_types::study::Rho;

pub fn all(driver: &Driver, register: &Register) -> Studies {
    let budgets = &driver.peer().services().studies;
    let studies = driver.studies();
    Studies {
        own: studies
            .own
            .all()
            .iter()
            .map(|it| own(it, driver.network().contacts()))
            .collect(),
        joined: studies
            .parts
            .values()
            .map(|it| joined(it, register, budgets))
            .collect(),
        data: register
            .named()
            .map(|(name, it)| data(name, it, register, budgets))
            .collect(),
    }
}

fn own(study: &Study, contacts: Vec<Vec<u8>>) -> OwnStudy {
    let terms = &study.terms;
    let progress = study.progress();
    let holders = study.holders();
    let mut report = study.report();
    let is_working = !progress.working.is_empty();
    report.rounds.pop_if(|it| is_working && it.holders == 0);
    let done = report.rounds.len();
    let there = format!("holders present: {} of {}", holders.len(), terms.holders);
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
        contacts: contacts.into_iter().map(Into::into).collect(),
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
        report,
    }
}

fn joined(part: &Running, register: &Register, budgets: &State) -> JoinedStudy {
    let Invitation {
        study, researcher, ..
    } = part.consent.invitation;
    let data = part.consent.data;
    let Status { stage, trouble } = part.status.borrow().clone();
    let text = match stage {
        Stage::Reading => "reading the data".into(),
        Stage::Paused => "paused by your rules: see `pocketmesh status --why`".into(),
        Stage::Unreached => "the researcher cannot be reached just now".into(),
        Stage::Waiting => "waiting for a round".into(),
        Stage::Answering(round) => format!("answering round {round}"),
        Stage::Spent => "ended: the privacy budget of the data is spent".into(),
        Stage::Over => "over".into(),
    };
    JoinedStudy {
        id: study,
        name: register
            .studies
            .get(&study)
            .map_or_else(|| study.short(), |it| it.name.clone()),
        researcher,
        data: register
            .named()
            .filter(|(_, it)| it.id == data)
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
            .map_or(0, |it| it.answers),
        trouble,
    }
}

fn data(name: &str, entry: &Entry, register: &Register, budgets: &State) -> DataSet {
    let disclosures = budgets
        .disclosures()
        .iter()
        .filter(|((data, _), _)| *data == entry.id);
    let mut log = Vec::from_iter(disclosures.map(|(&(_, study), it)| {
        let joined = register.studies.get(&study).cloned().unwrap_or_default();
        DataUse {
            study,
            name: joined.name,
            researcher: it.researcher,
            answers: it.answers,
            numbers: joined.numbers,
            epsilon: accountant::epsilon(it.cost),
            last: it.at,
        }
    }));
    log.sort_by_key(|it| it.last);
    let spent = budgets.spent(entry.id);
    DataSet {
        name: name.into(),
        path: entry.path.display().to_string(),
        person: entry.person.clone(),
        budget: entry.epsilon,
        spent: accountant::epsilon(spent),
        spent_rho: (spent != Rho::UNLIMITED).then_some(spent),
        log,
    }
}
