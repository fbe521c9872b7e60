//! The decisions about one own site: when its edges are visited, and who has a place in its roster.

use super::{Effect, Tabs, Terms, Timer};
use crate::{
    context::Context,
    fleet::Fleet,
    services::{
        own::{is_own, may_receive},
        retries::{DENIED, backoff},
    },
};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{
    Hash, Instant, PeerId,
    rental::HOUR,
    site::{Edge, Offer, Outline, SiteName, Verdict},
};
use pocketmesh_wire::cbor;

/// An edge that fetches less from one visit to the next is failing.
const PROGRESS_BYTES: u64 = 16 << 10;
/// The time after which the other edges learn that one has moved.
const NEW_ADDRESS_WITHIN: Duration = Duration::from_secs(300);

#[derive(Debug)]
pub struct Publisher {
    /// `None` while this device does not act for the site.
    outline: Option<Outline>,
    contacts: BTreeMap<PeerId, Contact>,
    pub(super) tabs: Tabs,
    /// When the last quotes have come, and how many requests for them have brought no remedy.
    quoted_at: Option<Instant>,
    quote_rounds: u32,
    is_requesting_quotes: bool,
    /// The peers whose last quotes were turned down.
    unfit: usize,
}

/// One edge, since the start.
#[derive(Debug, Default)]
struct Contact {
    last: Option<Verdict>,
    /// `None` during a visit that no other has to follow at once.
    due: Option<Instant>,
    is_in_visit: bool,
    failures: u32,
    /// The fewest bytes that it has lacked of this serial.
    lacked: Option<u64>,
}

impl Contact {
    fn visit_by(&mut self, at: Instant) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    fn due(&self) -> Option<Instant> {
        self.due.filter(|_| !self.is_in_visit)
    }
}

impl Publisher {
    pub(super) fn new(name: SiteName) -> Self {
        Self {
            outline: None,
            contacts: BTreeMap::new(),
            tabs: Tabs::new(name),
            quoted_at: None,
            quote_rounds: 0,
            is_requesting_quotes: false,
            unfit: 0,
        }
    }

    pub fn edges(&self) -> impl Iterator<Item = PeerId> {
        self.contacts.keys().copied()
    }

    pub fn tabs(&self) -> &Tabs {
        &self.tabs
    }

    /// How the last visit has ended.
    pub fn verdict(&self, edge: &PeerId) -> Option<&Verdict> {
        self.contacts.get(edge)?.last.as_ref()
    }

    pub fn is_visiting(&self) -> bool {
        self.contacts.values().any(|it| it.is_in_visit)
    }

    pub fn is_requesting_quotes(&self) -> bool {
        self.is_requesting_quotes
    }

    /// How many peers have accepted the site, but lack room, ask too much or fail a requirement.
    pub fn unfit(&self) -> usize {
        self.unfit
    }

    pub(super) fn on_outlined(&mut self, context: &mut Context, outline: Option<Outline>) {
        let roster = outline.as_ref().map_or(&[][..], |it| &it.roster);
        let is_edge = |peer: &PeerId| roster.iter().any(|edge| edge.peer == *peer);
        for (former, _) in self.contacts.extract_if(.., |peer, _| !is_edge(peer)) {
            if context.denied.contains(&former) {
                continue;
            }
            // It learns that it is released.
            context.emit(Effect::Visit(self.tabs.name, former, Hash::default()));
        }
        self.tabs.retain(context, is_edge);
        // An edge that keeps changing its address must not keep us visiting.
        let gist = |it: &Outline| {
            (
                it.serial,
                Vec::from_iter(it.roster.iter().map(|edge| edge.peer)),
            )
        };
        let is_urgent = self.outline.as_ref().map(gist) != outline.as_ref().map(gist);
        let at = if is_urgent {
            context.now
        } else {
            context.now + NEW_ADDRESS_WITHIN
        };
        for edge in roster {
            let contact = self.contacts.entry(edge.peer).or_default();
            contact.lacked = None;
            contact.visit_by(at);
        }
        self.outline = outline;
    }

    pub(super) fn check(&mut self) {
        for contact in self.contacts.values_mut().filter(|it| !it.is_in_visit) {
            contact.visit_by(Instant::default());
        }
        self.quoted_at = None;
        self.quote_rounds = 0;
    }

    /// A failing edge may be back. The pause bounds what a flapping one costs.
    pub(super) fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        if let Some(contact) = self.contacts.get_mut(&peer).filter(|it| it.failures > 0) {
            let at = context.now + backoff(0);
            contact.visit_by(at);
            context
                .timers
                .set_sooner(Timer::Publisher(self.tabs.name), at);
        }
    }

    pub(super) fn on_visited(
        &mut self,
        context: &mut Context,
        terms: Terms,
        edge: PeerId,
        mut verdict: Verdict,
    ) {
        let Some((contact, outline)) = self.contacts.get_mut(&edge).zip(self.outline.as_ref())
        else {
            return;
        };
        let most = self
            .tabs
            .get(&edge)
            .and_then(|tab| tab.prices)
            .unwrap_or(terms.prices_max);
        if matches!(&verdict, Verdict::Serving { offer, .. } if offer.prices.exceed(most)) {
            verdict = Verdict::Failing("it has raised its prices".into());
        }
        contact.is_in_visit = false;
        contact.last = Some(verdict.clone());
        let failures = core::mem::take(&mut contact.failures);
        let bytes = outline.bytes.unwrap_or(0);
        match verdict {
            Verdict::Serving { .. } => contact.visit_by(context.now + HOUR),
            Verdict::Fetching(left)
                if contact
                    .lacked
                    .is_none_or(|it| it.saturating_sub(left) >= PROGRESS_BYTES) =>
            {
                contact.lacked = Some(left.min(bytes));
                return contact.visit_by(context.now);
            }
            _ => {
                contact.failures = failures.saturating_add(1);
                contact.visit_by(context.now + backoff(failures));
            }
        }
        // Without any neighbour, the silence is our own.
        let is_alone = context.mesh.connected().next().is_none();
        if !(is_alone && matches!(verdict, Verdict::Failing(_))) {
            self.tabs.book(context, edge, &verdict, bytes);
        }
        let roster = self.remaining(context, outline);
        self.enrol(context, roster);
    }

    /// The roster with the present addresses, and without those who go even if nobody follows them.
    fn remaining(&self, context: &Context, outline: &Outline) -> Vec<Edge> {
        let mut roster = outline.roster.clone();
        roster.retain_mut(|edge| {
            if let Some(Verdict::Serving { serial, offer }) = self.verdict(&edge.peer) {
                edge.address = offer.address.clone();
                if outline.bytes.is_none() && *serial == outline.serial {
                    return false;
                }
            }
            self.is_eligible(context, outline, edge.peer)
        });
        if roster.len() > outline.wanted {
            roster.sort_by_key(|edge| self.contacts[&edge.peer].failures);
            roster.truncate(outline.wanted);
        }
        roster
    }

    fn is_eligible(&self, context: &Context, outline: &Outline, peer: PeerId) -> bool {
        (outline.chosen.is_empty() || outline.chosen.contains(&peer))
            && !context.denied.contains(&peer)
            && !self
                .tabs
                .get(&peer)
                .is_some_and(|tab| tab.is_struck_off(context.wall()))
    }

    fn is_overdue(&self, context: &Context, terms: Terms, edge: PeerId) -> bool {
        let since = self.tabs.get(&edge).and_then(|tab| tab.failing_since);
        self.contacts.get(&edge).is_some_and(|it| it.failures > 0)
            && since.is_some_and(|since| since + terms.patience <= context.wall())
    }

    pub(super) fn on_quotes(
        &mut self,
        context: &mut Context,
        fleet: &Fleet,
        terms: Terms,
        offers: Vec<(PeerId, Offer)>,
    ) {
        self.is_requesting_quotes = false;
        self.quoted_at = Some(context.now);
        self.quote_rounds = self.quote_rounds.saturating_add(1);
        self.hire(context, fleet, terms, offers);
    }

    /// Fills free places, and those of edges that have failed for too long.
    pub(super) fn hire(
        &mut self,
        context: &mut Context,
        fleet: &Fleet,
        terms: Terms,
        mut offers: Vec<(PeerId, Offer)>,
    ) {
        let Some(
            outline @ &Outline {
                bytes: Some(bytes), ..
            },
        ) = self.outline.as_ref()
        else {
            return;
        };
        offers.retain(|(peer, _)| {
            !self.contacts.contains_key(peer)
                && self.is_eligible(context, outline, *peer)
                && (outline.chosen.contains(peer) || may_receive(context, fleet, *peer))
        });
        self.unfit = offers
            .extract_if(.., |(peer, it)| {
                let is_known = outline.chosen.contains(peer) || is_own(context, fleet, *peer);
                it.room < bytes
                    || it.prices.exceed(terms.prices_max)
                    || !(is_known || context.meets(peer, &outline.require))
            })
            .count();

        let seed = context.secret();
        let mut roster = self.remaining(context, outline);
        while let Some(best) =
            (0..offers.len()).min_by_key(|&at| rank(context, fleet, seed, &roster, offers[at].0))
        {
            let (peer, Offer { address, .. }) = offers.swap_remove(best);
            if roster.len() < outline.wanted {
                roster.push(Edge { peer, address });
            } else if let Some(failed) = roster
                .iter_mut()
                .find(|it| self.is_overdue(context, terms, it.peer))
            {
                *failed = Edge { peer, address };
            }
        }
        self.enrol(context, roster);
    }

    fn enrol(&self, context: &mut Context, roster: Vec<Edge>) {
        if let Some(outline) = self.outline.as_ref().filter(|it| it.roster != roster) {
            context.emit(Effect::Enrol(
                self.tabs.name,
                outline.roster.clone(),
                roster,
            ));
        }
    }

    /// Begins what is due, and sets the timer for the rest.
    pub(super) fn advance(&mut self, context: &mut Context, terms: Terms) {
        let name = self.tabs.name;
        let mut denied = Vec::new();
        for (&edge, contact) in &mut self.contacts {
            if contact.due().is_some_and(|due| due <= context.now) {
                contact.due = None;
                contact.is_in_visit = true;
                if context.denied.contains(&edge) {
                    denied.push(edge);
                } else {
                    context.emit(Effect::Visit(name, edge, self.tabs.seed(context, edge)));
                }
            }
        }
        for edge in denied {
            self.on_visited(context, terms, edge, Verdict::Failing(DENIED.into()));
        }
        let sound = self
            .edges()
            .filter(|&edge| !self.is_overdue(context, terms, edge))
            .count();
        let is_short = self
            .outline
            .as_ref()
            .is_some_and(|it| it.bytes.is_some() && sound < it.wanted);
        if !is_short {
            self.quote_rounds = 0;
        }
        let next = self
            .quoted_at
            .map_or(context.now, |at| at + backoff(self.quote_rounds));
        let mut request = (is_short && !self.is_requesting_quotes).then_some(next);
        if request.take_if(|at| *at <= context.now).is_some() {
            self.is_requesting_quotes = true;
            context.emit(Effect::RequestQuotes(name));
        }
        match self
            .contacts
            .values()
            .filter_map(Contact::due)
            .chain(request)
            .min()
        {
            Some(at) => context.timers.set(Timer::Publisher(name), at),
            None => context.timers.cancel(Timer::Publisher(name)),
        }
    }
}

/// The fleet comes first, then networks without an edge. Keys are free, so a prefix has one lot.
fn rank(
    context: &Context,
    fleet: &Fleet,
    seed: Hash,
    roster: &[Edge],
    peer: PeerId,
) -> (bool, bool, Hash) {
    let prefix = context.mesh.prefix_of(&peer);
    let has_twin = prefix.is_some()
        && roster
            .iter()
            .any(|it| context.mesh.prefix_of(&it.peer) == prefix);
    let owner = prefix.map_or_else(|| peer.0.to_vec(), |prefix| cbor::encode(&prefix));
    (
        !is_own(context, fleet, peer),
        has_twin,
        Hash::of_parts("pocketmesh edges 1", &[&seed.0, &owner]),
    )
}
