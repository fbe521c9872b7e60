//! A share as one asker may use it.

use super::{Permission, Trouble};
use crate::message::{
    DEFAULTS_BYTES_MAX, Identity, Offer, Question, Refusal, Weights, input_bytes_max,
};
use crate::queue::{Queue, Ticket};
use crate::{PARALLEL_MAX, Server};
use pocketmesh_models_api::{Model, sharing::ServerRoute};
use pocketmesh_types::{Output, PeerId};

/// Each waiting question holds up to 1 MiB.
const QUEUE_LEN_MAX: usize = 64;

pub struct Grant {
    pub offer: Offer,
    pub runner: Runner,
    pub queue: Queue,
    pub permission: Permission,
    pub is_for_fleet: bool,
    /// To whom the usage counts.
    pub person: String,
    /// The daily limit, if that person has reached it.
    pub reached_limit: Option<u64>,
}

pub enum Runner {
    Sandbox(Model),
    Server(Server),
}

impl Grant {
    pub(super) fn check_limit(&self) -> Result<(), Trouble> {
        self.reached_limit.map_or(Ok(()), |limit| {
            let reason = format!(
                "has a daily limit of {limit} tokens, which you have used: try again after 0:00 UTC"
            );
            Err(Trouble::Explained(Refusal::Paused, reason))
        })
    }

    pub fn enqueue(
        &self,
        asker: PeerId,
        question: &Question,
        route: Option<ServerRoute>,
    ) -> Result<Ticket, Refusal> {
        let entries = self.queue.entries();
        let of_asker = entries.iter().filter(|it| it.peer == asker).count();
        let is_well_formed = question.input.len() <= input_bytes_max(route)
            && question.defaults.as_ref().map_or(0, String::len) <= DEFAULTS_BYTES_MAX
            && (1..=self.offer.model.lines_max()).contains(&question.input.lines().count());
        if !is_well_formed {
            Err(Refusal::Malformed)
        } else if self.offer.is_paused {
            Err(Refusal::Paused)
        } else if self.offer.price > question.price_max {
            Err(Refusal::Price)
        } else if entries.len() >= QUEUE_LEN_MAX || of_asker >= PARALLEL_MAX.into() {
            Err(Refusal::Full)
        } else {
            Ok(self.queue.join(asker))
        }
    }
}

impl Runner {
    pub fn identity(&self) -> Identity {
        match self {
            Self::Sandbox(model) => Identity {
                kind: model.description.kind,
                weights: Weights::File(Output {
                    id: model.blob,
                    len: model.len,
                }),
                context: model.description.context,
                dimensions: model.description.dimensions,
            },
            Self::Server(server) => Identity {
                kind: server.kind,
                weights: Weights::Label(server.label),
                context: 0,
                dimensions: 0,
            },
        }
    }
}
