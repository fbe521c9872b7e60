//! Volunteers that support a project, and requesters that shed their debts by taking new keys.
//! specs/protocol/support.md.

use crate::{
    engine::SECOND,
    plant::Plant,
    seen::Observation,
    truth::Pledge,
    world::{Scheduled, World},
};
use pocketmesh_protocol::{Input, admission::Admission, support::Support};
use serde::Deserialize;

/// What each peer of a group gives.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Supporting {
    /// A group with one peer.
    pub project: String,
    /// In percent.
    pub share: u8,
    #[serde(default)]
    pub long_tasks: bool,
}

impl World {
    /// Notes who supports whom, and plans the first changes of keys.
    pub(crate) fn plan_support(&mut self) {
        let peers = 0..self.nodes.len() as u32;
        for at in peers.clone() {
            if let Some(plan) = &self.group(at).supports {
                let project = peers
                    .clone()
                    .find(|&it| self.group(it).name == plan.project);
                let pledge = Pledge {
                    project: project.expect("the scenario was checked"),
                    share: plan.share,
                };
                self.truth.pledges.insert(at, pledge);
            }
            if let Some(every_s) = self.group(at).new_key_every_s {
                self.truth.key_changers.insert(at);
                self.core
                    .schedule(every_s * SECOND, Scheduled::DropKey { at });
            }
        }
    }

    /// What a peer is told at its start, if it is a volunteer.
    pub(crate) fn support(&self, at: u32) -> Option<Input> {
        let Pledge { project, share } = *self.truth.pledges.get(&at)?;
        let support = Support {
            project: self.core.host(project).id,
            share: match self.plant {
                Some(Plant::SharesHalved) => share / 2,
                _ => share,
            },
            long_tasks: self.group(at).supports.as_ref()?.long_tasks,
        };
        Some(Input::AdmissionChanged(Admission {
            support: vec![support],
            ..Admission::default()
        }))
    }

    /// A peer leaves, and soon returns with a new key. By then, all know that the old one is gone.
    pub(crate) fn drop_key(&mut self, at: u32) {
        if let Some(every_s) = self.group(at).new_key_every_s.filter(|_| self.jobs_wanted) {
            self.kill(at, false);
            self.core.schedule(SECOND / 10, Scheduled::TakeKey { at });
            self.core
                .schedule(every_s * SECOND, Scheduled::DropKey { at });
        }
    }

    /// Shows the checkers whose tasks a volunteer runs from now on.
    pub(crate) fn show_slots(&mut self, at: u32) {
        if self.truth.pledges.contains_key(&at) {
            let tasks = self.core.host(at).slots.running_tasks();
            let jobs = tasks.map(|task| &self.truth.jobs[task.job as usize]);
            let requesters = &Vec::from_iter(jobs.map(|job| job.requester));
            self.observe(&Observation::SlotsUsed { at, requesters });
        }
    }
}
