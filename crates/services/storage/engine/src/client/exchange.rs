//! The exchange of papers, commits and addresses with one keeper. specs/protocol/history.md §1.
//!
//! A device with the words listens before it shows its head, so that head replaces none that it has
//! not merged.

use super::{
    Tenancy,
    links::{Fault, spread},
};
use crate::{
    Error,
    contacts::Contacts,
    disk::Blocks,
    format::{block, commit::Commit, papers::Papers},
    request::{Answer, Ask, BRANCHES_MAX, Heads, Merges},
};
use pocketmesh_io::blocking;
use pocketmesh_types::{
    PeerId, UnixTime, limits,
    rental::{self, Challenge, Depth, Head},
};
use pocketmesh_wire::Signed;
use std::collections::{BTreeMap, BTreeSet};

/// Another exchange may adopt a new chain meanwhile, which removes all other commits.
const ATTEMPTS: usize = 3;
/// Any peer can claim places. This many fill the longest roster.
const HOLDERS_MAX: usize = limits::SETS_MAX * limits::PLACES_MAX;

/// What exchanges have shown of the keepers since the start.
#[derive(Default)]
pub struct Acquaintances {
    /// Each place with a peer that has had it, in any roster.
    pub holders: BTreeSet<(usize, PeerId)>,
    contacts: Contacts,
    /// The addresses that each keeper has got from us.
    told: BTreeMap<PeerId, Contacts>,
}

impl Acquaintances {
    pub fn note_places(&mut self, keeper: PeerId, papers: &Papers, former: &[usize]) {
        let present = papers.sets().iter().filter_map(|set| set.place_of(keeper));
        for place in present.chain(former.iter().copied()) {
            if place < limits::PLACES_MAX && self.holders.len() < HOLDERS_MAX {
                self.holders.insert((place, keeper));
            }
        }
    }
}

/// What a keeper has said before it has seen our papers.
pub struct Heard {
    papers: Option<Papers>,
    branches: Vec<Head>,
    /// Whether it had a head that this device did not know.
    has_news: bool,
}

/// Learns all heads of a keeper, and shows it nothing.
pub async fn hear(tenancy: &Tenancy, keeper: PeerId) -> Result<Heard, Fault> {
    let heads = ask_heads(tenancy, keeper, Ask::Heads { merges: None }).await?;
    let mut heard = Heard {
        papers: heads.papers.map(|papers| *papers),
        branches: heads.branches.iter().map(|head| head.body).collect(),
        has_news: false,
    };
    if let Some(time) = heads.time {
        let mut state = tenancy.state();
        let keepers = rental::holders(state.papers.sets());
        state.index.clock.note(keeper, time, &keepers);
    }
    let Some(papers) = &heard.papers else {
        tenancy.acquaintances.lock().told.remove(&keeper);
        return Ok(heard);
    };
    tenancy
        .acquaintances
        .lock()
        .note_places(keeper, papers, &heads.places);
    if tenancy.keys.is_none() {
        return Ok(heard);
    }
    let mut all = heard.branches.iter().copied().chain(papers.head());
    heard.has_news = all.any(|head| !tenancy.state().knows(Some(head)));
    learn(tenancy, keeper, papers).await?;
    learn_branches(tenancy, keeper, papers, heads.branches).await;
    if tenancy.state().history.unheard.is_some() {
        tenancy.note(|history| history.on_heard(keeper)).await?;
    }
    Ok(heard)
}

/// Notes a keeper's places at an earlier time, when it had the papers `then`. Returns those of its
/// heads of that time that are less than this device's.
pub async fn hear_earlier(
    tenancy: &Tenancy,
    keeper: PeerId,
    then: &Papers,
    until: UnixTime,
) -> Result<Vec<Signed<Head>>, Fault> {
    let mut heads = ask_heads(tenancy, keeper, Ask::Displaced { until }).await?;
    tenancy
        .acquaintances
        .lock()
        .note_places(keeper, then, &heads.places);
    let ours = tenancy.papers();
    heads.branches.extend(then.head.clone());
    heads.branches.retain(|head| Some(head.body) < ours.head());
    Ok(heads.branches)
}

/// Fetches and merges these heads, if the keeper gives their commits.
pub async fn learn_branches(
    tenancy: &Tenancy,
    keeper: PeerId,
    papers: &Papers,
    branches: Vec<Signed<Head>>,
) {
    for head in branches {
        let branch = Papers {
            head: Some(head),
            ..papers.clone()
        };
        // The keeper holds a branch until it is merged, and another keeper may have it whole.
        if let Err(fault) = learn(tenancy, keeper, &branch).await {
            tracing::debug!("failed to fetch a branch from {}", fault.at(keeper));
        }
    }
}

async fn ask_heads(tenancy: &Tenancy, keeper: PeerId, ask: Ask) -> Result<Heads, Fault> {
    match tenancy.links.call(keeper, ask).await? {
        (Answer::Heads(heads), _) if are_valid(tenancy, &heads) => Ok(heads),
        _ => Err(Fault::Wrong),
    }
}

fn are_valid(tenancy: &Tenancy, heads: &Heads) -> bool {
    let Some(papers) = &heads.papers else {
        return heads.branches.is_empty();
    };
    let mut branches = heads.branches.iter();
    heads.branches.len() <= BRANCHES_MAX
        && branches.all(|head| head.body.term <= papers.deed.body.term && head.is_of(tenancy.id()))
        && tenancy.links.are_valid(papers)
}

/// Takes what is new in the papers of a keeper, and fetches the commits of their head.
pub async fn learn(tenancy: &Tenancy, keeper: PeerId, shown: &Papers) -> Result<(), Fault> {
    for _ in 0..ATTEMPTS {
        let wanted = wanted_head(tenancy, shown);
        let papers = tenancy.papers();
        match wanted {
            Some(head) => fetch_commits(tenancy, keeper, head).await?,
            None if papers.merged(shown) == papers => return Ok(()),
            None => {}
        }
        tenancy.adopt(tenancy.turn().await, shown.clone()).await?;
        if wanted_head(tenancy, shown).is_none() {
            return Ok(());
        }
    }
    Err(Error::Unreadable("the index has changed meanwhile".into()).into())
}

/// The head of `shown`, if this device needs its commits.
fn wanted_head(tenancy: &Tenancy, shown: &Papers) -> Option<Head> {
    let state = tenancy.state();
    let head = shown.head();
    let is_ahead = head > state.head && head >= state.papers.head();
    let is_wanted = match tenancy.keys {
        Some(_) => is_ahead || (state.check().is_ok() && !state.knows(head)),
        // A former custodian may no longer read commits, but has to learn that it is relieved.
        None => is_ahead && state.papers.merged(shown).empowers(tenancy.me()),
    };
    head.filter(|_| is_wanted)
}

async fn fetch_commits(tenancy: &Tenancy, keeper: PeerId, head: Head) -> Result<(), Fault> {
    let known = tenancy.state().head.map(|head| head.commit);
    let mut next = Some(head.commit);
    while let Some(hash) = next.filter(|_| next != known) {
        let folder = tenancy.folder.clone();
        let read = blocking(move || Commit::read(&folder, hash)).await;
        if let Some((commit, _)) = read.map_err(Error::from)? {
            next = commit.previous;
            continue;
        }
        let all = block::groups_of(&(0..limits::COMMIT_BYTES_MAX));
        let bytes = tenancy.links.read(keeper, hash, all).await?;
        let folder = tenancy.folder.clone();
        if blocking(move || folder.put(&bytes))
            .await
            .map_err(Error::from)?
            != hash
        {
            return Err(Fault::Wrong);
        }
    }
    Ok(())
}

/// Shows papers to a keeper, and learns from those that it has afterwards.
pub async fn show(tenancy: &Tenancy, keeper: PeerId, papers: Papers) -> Result<Papers, Fault> {
    let status = tenancy.links.ask(keeper, Ask::Show(papers.into())).await?;
    let theirs = status.papers.ok_or(Fault::Wrong)?;
    learn(tenancy, keeper, &theirs).await?;
    Ok(theirs)
}

/// Exchanges papers and commits with a keeper, in both directions.
pub async fn synchronise(tenancy: &Tenancy, keeper: PeerId) -> Result<(), Fault> {
    let heard = hear(tenancy, keeper).await?;
    let ours = tenancy.papers();
    // Its release would let it delete shards that no other keeper has yet.
    if heard.has_news && !rental::holders(ours.sets()).contains(&keeper) {
        return Ok(());
    }
    let lacks_only_commits = |theirs: &Papers| {
        theirs.deed == ours.deed && theirs.roster == ours.roster && theirs.head() < ours.head()
    };
    let theirs = match heard.papers.filter(lacks_only_commits) {
        Some(theirs) => theirs,
        None => show(tenancy, keeper, ours).await?,
    };
    if !tenancy.papers().empowers(tenancy.me()) {
        return Ok(());
    }
    send_head(tenancy, keeper, &theirs).await?;
    release_branches(tenancy, keeper, heard.branches).await?;
    if let Err(fault) = share_contacts(tenancy, keeper).await {
        tracing::debug!("failed to leave addresses with {}", fault.at(keeper));
    }
    Ok(())
}

async fn send_head(tenancy: &Tenancy, keeper: PeerId, theirs: &Papers) -> Result<(), Fault> {
    let mut theirs = theirs.clone();
    // A keeper may notice only now that an earlier commit is damaged, and then needs all.
    'attempts: for _ in 0..ATTEMPTS {
        let (papers, commits) = {
            let state = tenancy.state();
            let has = theirs.head().map(|head| head.commit);
            let newer = state
                .commits
                .iter()
                .rev()
                .take_while(|(hash, _)| Some(*hash) != has);
            (state.papers.clone(), Vec::from_iter(newer.copied()))
        };
        if theirs == papers || !papers.empowers(tenancy.me()) {
            return Ok(());
        }
        let mut holders = Vec::from_iter(rental::holders(papers.sets()));
        holders.retain(|&it| it != keeper && tenancy.census.has_head(it, papers.head()));
        for (block, _) in commits {
            let bytes = match tenancy.commit_bytes(block).await {
                Err(_) if tenancy.papers().head != papers.head => continue 'attempts,
                bytes => bytes?,
            };
            spread::send(&tenancy.links, keeper, block, &bytes, &holders).await?;
        }
        theirs = show(tenancy, keeper, papers.clone()).await?;
        if theirs.merged(&papers) == theirs {
            return Ok(());
        }
    }
    Err(Fault::Wrong)
}

/// Reads commits back from a keeper, and replaces the damaged ones. A keeper reads its chain only at
/// its start, and a restore needs every commit.
pub async fn mend_commits(
    tenancy: &Tenancy,
    keeper: PeerId,
    challenge: Challenge,
) -> Result<(), Fault> {
    let mut commits = tenancy.state().commits.clone();
    if challenge.depth != Depth::EveryByte {
        commits.sort_by_key(|(hash, _)| hash.to_u64() ^ challenge.seed.to_u64());
        commits.truncate(1);
    }
    for (block, len) in commits {
        let mut groups = block::groups_of(&(0..len));
        if challenge.depth != Depth::EveryByte {
            let group = (challenge.seed.to_u64() % u64::from(groups.end)) as u32;
            groups = group..group + 1;
        }
        match tenancy.links.read(keeper, block, groups).await {
            Err(fault) if fault.is_loss() => {
                let bytes = tenancy.commit_bytes(block).await?;
                tenancy.links.put_commit(keeper, block, &bytes).await?;
                synchronise(tenancy, keeper).await?;
            }
            read => drop(read?),
        }
    }
    Ok(())
}

/// Tells a keeper which of its branches our head contains.
async fn release_branches(
    tenancy: &Tenancy,
    keeper: PeerId,
    mut branches: Vec<Head>,
) -> Result<(), Fault> {
    let head = {
        let state = tenancy.state();
        branches.retain(|&head| state.knows(Some(head)));
        let is_writer = state.papers.deed.body.writer == tenancy.me();
        state
            .head
            .filter(|_| is_writer && state.history.branches.is_empty())
    };
    if let Some(head) = head.filter(|_| !branches.is_empty()) {
        let merges = Some(Merges { head, branches });
        tenancy.links.call(keeper, Ask::Heads { merges }).await?;
    }
    Ok(())
}

/// Leaves the addresses of all keepers with one, if they have changed, and learns its own.
async fn share_contacts(tenancy: &Tenancy, keeper: PeerId) -> Result<(), Fault> {
    let papers = tenancy.papers();
    let mut known = tenancy.links.host.contacts().await;
    {
        let acquaintances = tenancy.acquaintances.lock();
        known.fill(&acquaintances.contacts, &papers);
        if acquaintances.told.get(&keeper) == Some(&known) {
            return Ok(());
        }
    }
    let ask = Ask::Contacts {
        pass: None,
        known: known.clone(),
    };
    let (Answer::Contacts(mut theirs), _) = tenancy.links.call(keeper, ask).await? else {
        return Err(Fault::Wrong);
    };
    let mut acquaintances = tenancy.acquaintances.lock();
    theirs.0.retain(|&peer, _| peer == keeper);
    theirs.fill(&acquaintances.contacts, &papers);
    acquaintances.contacts = theirs;
    acquaintances.told.insert(keeper, known);
    Ok(())
}
