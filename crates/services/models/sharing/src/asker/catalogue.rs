//! The models that other devices offer to this one, and a unique name for each.

use super::choices::{Choice, Terms};
use super::exchange;
use crate::Host;
use crate::message::{FRAMING, Facts, Identity, Offer};
use futures::future::join_all;
use parking_lot::Mutex;
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_io::Framed;
use pocketmesh_models_api::sharing::{ChooseShared, HolderState, ModelHolder, SharedModel};
use pocketmesh_types::PeerId;
use std::collections::{BTreeMap, BTreeSet};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};

/// Time to reach a holder behind a router. A person waits for the list.
const OFFERS_WITHIN: Duration = Duration::from_secs(12);
/// The peers that one search asks, besides chosen holders.
const PEERS_MAX: usize = 256;
/// A program may ask for the list every few seconds, and a search costs data and battery.
const RENEW_AFTER: Duration = Duration::from_secs(60);

pub struct Catalogue {
    host: Arc<dyn Host>,
    /// The result of the last search.
    listings: Mutex<Vec<Listing>>,
    /// Each search holds a clone.
    searches: Arc<()>,
    last_search: Mutex<Option<Instant>>,
}

#[derive(Clone)]
struct Listing {
    peer: PeerId,
    holder: String,
    offer: Offer,
    facts: Option<Facts>,
}

impl Catalogue {
    pub fn new(host: Arc<dyn Host>) -> Self {
        Self {
            host,
            listings: Mutex::default(),
            searches: Arc::default(),
            last_search: Mutex::default(),
        }
    }

    pub fn is_searching(&self) -> bool {
        Arc::strong_count(&self.searches) > 1
    }

    /// Whether the caller is to begin a search, because the last one is old.
    pub fn take_renewal(&self) -> bool {
        let mut last = self.last_search.lock();
        let is_due = last.is_none_or(|it| it.elapsed() >= RENEW_AFTER);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }

    /// Returns the peers that offer something.
    pub async fn search(&self, chosen: &[Choice]) -> BTreeSet<PeerId> {
        *self.last_search.lock() = Some(Instant::now());
        let _search = Arc::clone(&self.searches);
        let known = BTreeSet::from_iter(chosen.iter().flat_map(|it| it.holders.keys().copied()));
        let of_known = join_all(known.iter().map(|&peer| self.listings_of(peer)));
        let of_others = async {
            let others = &self.host.search().await - &known;
            let others = others.into_iter().take(PEERS_MAX);
            join_all(others.map(|peer| self.listings_of(peer))).await
        };
        let (of_known, of_others) = tokio::join!(of_known, of_others);
        let mut listings = self.listings.lock();
        *listings = of_known.into_iter().chain(of_others).flatten().collect();
        listings.iter().map(|it| it.peer).collect()
    }

    /// Brings a choice up to the last search, in all that needs no consent.
    pub fn renewal(&self) -> impl Fn(&mut Choice) + Send + use<> {
        let listings = self.listings.lock().clone();
        move |choice| {
            let model = choice.model;
            for listing in listings.iter().rev().filter(|it| it.offer.model == model) {
                let Some(terms) = choice.holders.get_mut(&listing.peer) else {
                    continue;
                };
                terms.parallel = listing.offer.parallel;
                let agreed = terms.facts.as_ref().and_then(|it| it.fingerprint);
                let is_same = |it: &&Facts| agreed.is_none() || it.fingerprint == agreed;
                if let Some(facts) = listing.facts.as_ref().filter(is_same) {
                    terms.facts = Some(facts.clone());
                }
            }
        }
    }

    async fn listings_of(&self, peer: PeerId) -> Vec<Listing> {
        let ask = async {
            let mut stream = Framed::new(self.host.open(peer).await?, FRAMING);
            let offers = exchange::offers(&mut stream).await?;
            let mut facts = BTreeMap::new();
            if offers.iter().any(|it| it.model.file().is_none()) {
                facts.extend(exchange::facts(&mut stream).await?);
            }
            std::io::Result::Ok((offers, facts))
        };
        let Ok(Ok((offers, facts))) = timeout(OFFERS_WITHIN, ask).await else {
            return Vec::new();
        };
        let holder = self.host.standing(peer).await.name;
        let listings = offers.into_iter().map(|offer| Listing {
            peer,
            holder: holder.clone(),
            facts: facts
                .get(&offer.model.id())
                .filter(|_| offer.model.file().is_none())
                .cloned(),
            offer,
        });
        listings.collect()
    }

    pub async fn list(&self, chosen: &[Choice]) -> Answer<Vec<SharedModel>> {
        let mut models = Vec::from_iter(chosen.iter().map(chosen_model));
        for listing in self.listings.lock().iter() {
            let id = listing.offer.model.id();
            let index = models.iter().position(|it| it.id == id).unwrap_or_else(|| {
                let mut model = model(&listing.offer.name, &listing.offer.model);
                describe(&mut model, [listing.facts.as_ref()]);
                models.push(model);
                models.len() - 1
            });
            add_holder(&mut models[index], listing);
        }
        if !models.is_empty() {
            let own = self.host.models().await?;
            for model in &mut models {
                model.is_default &= own.iter().all(|it| it.description.kind != model.kind);
            }
            make_names_unique(&mut models, own.into_iter().map(|it| it.name).collect());
        }
        models.sort_by_key(|it| (!it.is_default, !it.is_chosen, it.name.clone()));
        Ok(models)
    }

    /// The holders that asked for more than the agreed price at the last search.
    pub fn dearer(&self, choice: &Choice) -> Vec<PeerId> {
        let mut model = chosen_model(choice);
        let listings = self.listings.lock();
        for listing in listings.iter().filter(|it| it.offer.model == choice.model) {
            add_holder(&mut model, listing);
        }
        let is_dearer = |now: &&ModelHolder| {
            choice
                .holders
                .get(&now.peer)
                .is_some_and(|it| now.price > it.price)
        };
        model
            .holders
            .iter()
            .filter(is_dearer)
            .map(|it| it.peer)
            .collect()
    }

    /// What the owner agrees to with this request.
    pub async fn choice(&self, request: &ChooseShared, chosen: &[Choice]) -> Answer<Choice> {
        let earlier = chosen.iter().find(|it| it.model.id() == request.id);
        let mut identity = earlier.map(|it| it.model);
        let mut holders = earlier.map(|it| it.holders.clone()).unwrap_or_default();
        let listings = self.listings.lock().clone();
        for listing in listings.into_iter().rev() {
            if listing.offer.model.id() == request.id {
                identity = Some(listing.offer.model);
                holders.insert(listing.peer, listing.into_terms());
            }
        }
        holders.retain(|_, terms| request.price_max.is_none_or(|max| terms.price <= max));
        let wanted = request.holders.iter();
        let holders: Option<BTreeMap<_, _>> = wanted
            .map(|peer| Some((*peer, holders.get(peer)?.clone())))
            .collect();
        let mut listed = self.list(chosen).await?.into_iter();
        let name = listed.find(|it| it.id == request.id).map(|it| it.name);
        let holders = holders.filter(|holders| !holders.is_empty());
        let (Some(name), Some(model), Some(holders)) = (name, identity, holders) else {
            let message =
                "these devices do not offer it at that price: see `pocketmesh model list`";
            return Err(Failure::new(Code::NotFound, message));
        };
        // If an own model is removed later, this one must not take its place unasked.
        let own = self.host.models().await?;
        let is_default = own.iter().all(|it| it.description.kind != model.kind);
        Ok(Choice {
            name,
            model,
            is_default,
            holders,
        })
    }
}

impl Listing {
    fn into_terms(self) -> Terms {
        Terms {
            name: self.holder,
            price: self.offer.price,
            parallel: self.offer.parallel,
            refuted: None,
            facts: self.facts,
        }
    }
}

fn model(name: &str, identity: &Identity) -> SharedModel {
    SharedModel {
        name: name.into(),
        id: identity.id(),
        kind: identity.kind,
        file: identity.file(),
        context: identity.context,
        dimensions: identity.dimensions,
        is_chosen: false,
        is_default: false,
        holders: Vec::new(),
        abilities: BTreeSet::new(),
        routes: BTreeSet::new(),
    }
}

/// Any holder may get a request, so only what all of them can do counts.
fn describe<'a>(model: &mut SharedModel, holders: impl IntoIterator<Item = Option<&'a Facts>>) {
    let facts = holders
        .into_iter()
        .map(|it| it.cloned().unwrap_or_default());
    let common = facts.reduce(|one, other| Facts {
        fingerprint: None,
        context: one.context.min(other.context),
        dimensions: one.dimensions.min(other.dimensions),
        abilities: &one.abilities & &other.abilities,
        routes: &one.routes & &other.routes,
    });
    if let Some(common) = common.filter(|_| model.file.is_none()) {
        model.context = common.context;
        model.dimensions = common.dimensions;
        model.abilities = common.abilities;
        model.routes = common.routes;
    }
}

fn chosen_model(choice: &Choice) -> SharedModel {
    let holders = choice.holders.iter().map(|(&peer, terms)| ModelHolder {
        peer,
        name: terms.name.clone(),
        state: match terms.refuted {
            Some(_) => HolderState::Refuted,
            None => HolderState::Away,
        },
        price: terms.price,
        is_chosen: terms.refuted.is_none(),
    });
    let mut model = SharedModel {
        is_chosen: true,
        is_default: choice.is_default,
        holders: holders.collect(),
        ..model(&choice.name, &choice.model)
    };
    describe(
        &mut model,
        choice.holders.values().map(|it| it.facts.as_ref()),
    );
    model
}

/// If a holder offers a model under two names, its first offer counts.
fn add_holder(model: &mut SharedModel, listing: &Listing) {
    let offer = &listing.offer;
    let holder = ModelHolder {
        peer: listing.peer,
        name: listing.holder.clone(),
        state: if offer.is_paused {
            HolderState::Paused
        } else if offer.load >= offer.parallel {
            HolderState::Busy
        } else {
            HolderState::Free
        },
        price: offer.price,
        is_chosen: false,
    };
    match model.holders.iter_mut().find(|it| it.peer == holder.peer) {
        Some(known) if known.state == HolderState::Away => {
            *known = ModelHolder {
                is_chosen: holder.price <= known.price,
                ..holder
            };
        }
        Some(_) => {}
        None => model.holders.push(holder),
    }
    model.holders.sort_by(|a, b| a.name.cmp(&b.name));
}

/// Own models keep their names, and then chosen ones. Rivals among the rest all get a suffix.
fn make_names_unique(models: &mut [SharedModel], own: BTreeSet<String>) {
    let mut bearers = BTreeMap::<String, usize>::new();
    for model in models.iter() {
        *bearers.entry(model.name.clone()).or_default() += 1;
    }
    for model in models {
        if own.contains(&model.name) || !model.is_chosen && bearers[&model.name] > 1 {
            model.name = format!("{}@{:.12}", model.name, model.id.to_string());
        }
    }
}
