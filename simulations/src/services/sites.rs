//! A site and its edges. It has a size, but no files. specs/protocol/sites.md §4.
//!
//! An edge has served the time between two challenges that it has passed.

use super::{CLOCK_ERROR_MAX, Context, byte_hours};
use crate::engine::MS;
use pocketmesh_protocol::services::sites::{Effect, Holding, Input};
use pocketmesh_types::{
    PeerId, Service,
    site::{Address, Offer, Outline, SiteName, Verdict},
};
use std::collections::BTreeMap;

/// The size of every site.
const BYTES: u64 = 2 << 30;

/// One site. At first it wants two edges.
#[derive(Debug)]
pub struct Site {
    name: SiteName,
    publisher: PeerId,
    candidates: Vec<PeerId>,
    pub outline: Outline,
    /// What visits find at the edges that do not serve the site.
    pub faults: BTreeMap<PeerId, Verdict>,
    /// When each edge that has the site last passed a challenge.
    passed_at: BTreeMap<PeerId, u64>,
}

impl Site {
    pub(super) fn new(publisher: PeerId, candidates: &[PeerId]) -> Self {
        Self {
            name: SiteName(publisher.0),
            publisher,
            candidates: candidates.to_vec(),
            outline: Outline {
                serial: 1,
                bytes: Some(BYTES),
                wanted: 2,
                ..Outline::default()
            },
            faults: BTreeMap::new(),
            passed_at: BTreeMap::new(),
        }
    }

    /// The edges that have a place.
    pub fn roster(&self) -> Vec<PeerId> {
        self.outline.roster.iter().map(|edge| edge.peer).collect()
    }

    pub(super) fn at_start(&self, peer: PeerId) -> Option<Input> {
        if peer == self.publisher {
            return Some(self.outlined());
        }
        self.passed_at.contains_key(&peer).then(|| self.held())
    }

    pub(super) fn check(&self, context: &mut Context<'_>) {
        context.tell(self.publisher, Input::Check(self.name));
    }

    pub(super) fn perform(&mut self, context: &mut Context<'_>, effect: Effect) {
        let answer = match effect {
            Effect::RequestQuotes(_) => {
                let candidates = self.candidates.iter();
                let offers =
                    candidates.filter_map(|&peer| Some((peer, self.offer(context, peer)?)));
                Input::Quotes(self.name, offers.collect())
            }
            Effect::Enrol(_, before, roster) if before == self.outline.roster => {
                self.outline.roster = roster;
                self.outlined()
            }
            Effect::Enrol(..) => return,
            Effect::Visit(_, edge, _) => Input::Visited(self.name, edge, self.visit(context, edge)),
        };
        context.tell(self.publisher, answer);
    }

    fn visit(&mut self, context: &mut Context<'_>, edge: PeerId) -> Verdict {
        if context.reach(self.publisher, edge).is_none() {
            return Verdict::Failing("it is away".into());
        }
        if !self.roster().contains(&edge) {
            self.passed_at.remove(&edge);
            context.tell(edge, Input::Held(self.name, None));
            return Verdict::Failing("it is released".into());
        }
        // An edge with a fault bills too.
        context.tell(edge, self.held());
        context.tell(edge, Input::Asked(self.name, self.publisher));
        if let Some(fault) = self.faults.get(&edge) {
            return fault.clone();
        }
        let now = context.core.now;
        if let Some(since) = self.passed_at.insert(edge, now) {
            let span = now - since + CLOCK_ERROR_MAX;
            context.served(Service::Edge, edge, self.publisher, span.div_ceil(MS));
            context.served(
                Service::SiteRent,
                edge,
                self.publisher,
                byte_hours(BYTES, span),
            );
        }
        Verdict::Serving {
            serial: self.outline.serial,
            offer: self.offer(context, edge).expect("the edge has answered"),
        }
    }

    /// `None` if the peer does not answer.
    fn offer(&self, context: &Context<'_>, edge: PeerId) -> Option<Offer> {
        let is_silent = matches!(self.faults.get(&edge), Some(Verdict::Failing(_)));
        let peer = context.reach(self.publisher, edge).filter(|_| !is_silent)?;
        Some(Offer {
            address: Address {
                socket: ([11, 0, 0, 1], 80).into(),
                host: None,
                has_tls: false,
            },
            prices: peer.quote_site(self.name, self.publisher),
            room: BYTES,
        })
    }

    fn outlined(&self) -> Input {
        Input::Outlined(self.name, Some(self.outline.clone()))
    }

    fn held(&self) -> Input {
        let holding = Holding {
            publisher: self.publisher,
            bytes: Some(BYTES),
        };
        Input::Held(self.name, Some(holding))
    }
}
