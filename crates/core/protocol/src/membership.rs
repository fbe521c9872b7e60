//! Who belongs to a closed mesh, who may connect, and how changes spread.
//! specs/protocol/membership.md.
//!
//! In an open mesh this machine has no state, and sends nothing.

mod admin;
mod guests;
mod heirs;
mod member_list;
mod members;
mod owners;
mod presence;
mod refusal;
mod seam;
mod theft;

pub use guests::Person;
pub use member_list::{MemberList, Place, Rejected, Vacancy};
pub use members::{Member, Members};
pub use owners::{Owner, Owners};
pub use refusal::Refusal;
pub use seam::{Command, Effect, Input, Papers, Record};

use crate::{context::Context, effect::Reply, input::CommandId, record::RecordId};
use admin::Admin;
use alloc::{
    collections::BTreeMap,
    string::{String, ToString},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{Exclusion, Instant, PeerId};
use pocketmesh_wire::{
    Message, Signer,
    membership::{Fact, Pass, Statement},
    message::{MeshDigest, MeshStatements, Sighting},
};
use presence::Presence;

/// What an admin signs by itself, once the member list has taken these statements.
type Duty = fn(&Admin<'_>, &[Statement]) -> Vec<Statement>;

/// After this time with a neighbour, all of its member list has arrived, even on a slow line.
/// *Guess*.
const MERGED_AFTER: Duration = Duration::from_secs(300);

/// This peer as a member of a closed mesh.
///
/// Every member has the whole [`MemberList`]. Two that connect send each other the parts in which
/// their member lists differ, and a statement that is new to a member goes on to all its
/// neighbours.
///
/// A statement of others counts at once, before it is on disk: a removal must not wait for a full
/// disk, and after a crash the neighbours bring it back. Only the reply to a command waits.
#[derive(Debug)]
pub struct Membership {
    roll: MemberList,
    members: Members,
    names: BTreeMap<PeerId, String>,
    digest: MeshDigest,
    /// `None` until the journal is replayed.
    papers: Option<Papers>,
    sightings: Presence,
    /// When each neighbour's digest was answered. It gets one answer for each connection.
    compared: BTreeMap<PeerId, Instant>,
    /// Whether this device has been let in. Until then nothing goes to the journal, whose member
    /// list would keep the folder closed after a refusal.
    is_inside: bool,
    /// The replies that wait for their records.
    replies: BTreeMap<RecordId, (CommandId, Reply)>,
    has_changed: bool,
}

impl Membership {
    /// The machine for the mesh with this key. It replaces one for another mesh.
    pub fn of(slot: &mut Option<Self>, mesh: PeerId) -> &mut Self {
        slot.take_if(|other| other.roll.mesh() != mesh);
        slot.get_or_insert_with(|| {
            let roll = MemberList::new(mesh);
            Self {
                digest: roll.digest(),
                roll,
                members: Members::default(),
                names: BTreeMap::new(),
                papers: None,
                sightings: Presence::default(),
                compared: BTreeMap::new(),
                is_inside: false,
                replies: BTreeMap::new(),
                has_changed: false,
            }
        })
    }

    pub fn member_list(&self) -> &MemberList {
        &self.roll
    }

    pub fn members(&self) -> &Members {
        &self.members
    }

    pub fn sightings(&self, context: &Context) -> Vec<Sighting> {
        self.sightings.all(context).collect()
    }

    pub fn online_elsewhere(&self, context: &Context) -> Vec<PeerId> {
        let mut online = self.sightings.online_elsewhere(context);
        online.retain(|it| self.members.get(it).is_some());
        online
    }

    pub fn clock_ahead_ms(&self, peer: &PeerId) -> Option<i64> {
        self.sightings.clock_ahead_ms(peer)
    }

    /// Whether this device can invite and remove members.
    pub fn is_admin(&self) -> bool {
        self.admin().is_ok()
    }

    /// Whether this device has the key of the mesh.
    pub fn is_founder(&self) -> bool {
        let officer = self.admin();
        officer.is_ok_and(|officer| officer.key.peer() == self.roll.mesh())
    }

    /// Whether the members may have changed since the last call.
    pub fn take_change(&mut self) -> bool {
        core::mem::take(&mut self.has_changed)
    }

    /// Replays statements from before the restart.
    pub fn restore(&mut self, statements: Vec<Statement>) {
        self.is_inside = true;
        for statement in statements {
            self.roll.restore(statement);
        }
    }

    /// What a checkpoint keeps of a record.
    pub fn carried(&self, mut record: Record) -> Option<Record> {
        record.statements.retain(|it| self.roll.has(it));
        (!record.statements.is_empty()).then_some(record)
    }

    pub fn set_papers(&mut self, papers: Papers) {
        self.papers = Some(papers);
    }

    /// Tells the network who may connect. This device's own pass counts without a record.
    pub fn resume(&mut self, context: &mut Context) {
        let pass = self.papers.as_ref().and_then(|papers| papers.pass.as_ref());
        for statement in pass.iter().flat_map(|pass| &pass.statements) {
            // If it no longer counts, the members will say why.
            if !self.is_entry_too_late(statement) {
                let _ = self.roll.add(statement);
            }
        }
        self.review(context, Vec::new(), None);
    }

    pub fn handle(&mut self, context: &mut Context, input: Input) {
        match input {
            Input::Knock { peer, pass } => {
                let answer = self.on_knock(context, peer, &pass);
                context.emit(Effect::Answer(answer));
            }
            Input::Renamed(names) if names == self.names => {}
            Input::Renamed(names) => {
                self.members = Members::of(&self.roll, &names);
                self.names = names;
            }
            Input::Card(card) => self.sightings.set_card(context, card),
            Input::Remembered(sightings) => {
                let me = context.config.me;
                self.sightings.learn(context, &self.members, me, sightings);
            }
        }
    }

    /// Decides whether a peer may connect. specs/protocol/membership.md §3.
    fn on_knock(
        &mut self,
        context: &mut Context,
        peer: PeerId,
        pass: &[u8],
    ) -> Result<(), Exclusion> {
        if self.members.get(&peer).is_some() {
            return Ok(());
        }
        let pass = Pass::decode(pass).ok_or(Exclusion::Forged)?;
        let mut news = Vec::new();
        let mut exclusion = None;
        for statement in pass.statements {
            match self.add_shown(context, peer, &statement) {
                Ok(()) => news.push(statement),
                Err(Rejected::Known) => {}
                Err(Rejected::NotGenuine) => _ = exclusion.get_or_insert(Exclusion::Forged),
                Err(Rejected::Void(reason)) => _ = exclusion.get_or_insert(reason),
            }
        }
        self.spread(context, news, None);
        match (self.members.get(&peer), exclusion) {
            (Some(_), _) => Ok(()),
            (None, Some(exclusion)) => Err(exclusion),
            (None, None) if self.members.undecided().contains_key(&peer) => {
                Err(Exclusion::Withdrawn)
            }
            (None, None) if self.members.removed().contains_key(&peer) => Err(Exclusion::Removed),
            (None, None) => Err(Exclusion::Uninvited),
        }
    }

    /// Takes a statement of a pass. Only here does the clock count: an entry that a member passes on
    /// may have been made in time, however late it arrives.
    fn add_shown(
        &mut self,
        context: &Context,
        peer: PeerId,
        statement: &Statement,
    ) -> Result<(), Rejected> {
        // No pass needs one. Without what the founder has taken over, it would undo removals.
        if let Fact::Office {
            is_deputy: false, ..
        } = statement.fact
        {
            return Err(Rejected::NotGenuine);
        }
        if let Fact::Entry { ticket, .. } = statement.fact {
            let expiry = self.roll.expiry(ticket);
            if statement.signer != peer {
                return Err(Rejected::NotGenuine);
            } else if self.members.removed().contains_key(&peer)
                && self.roll.is_removed(ticket, peer)
            {
                return Err(Rejected::Void(Exclusion::Removed));
            } else if expiry.is_some_and(|expires| expires < context.wall()) {
                return Err(Rejected::Void(Exclusion::Expired));
            } else if self.is_entry_too_late(statement) {
                return Err(Rejected::Void(Exclusion::Withdrawn));
            }
        }
        self.roll.add(statement)
    }

    /// Whether this is an entry with a closed invitation. Only a member can pass one on, which has
    /// taken it before it knew that.
    fn is_entry_too_late(&self, statement: &Statement) -> bool {
        matches!(statement.fact, Fact::Entry { ticket, .. } if self.roll.is_closed(ticket))
    }

    /// An admin closes expired invitations, because a member could pass an entry on at any time.
    pub fn on_wall_clock(&mut self, context: &mut Context) {
        self.sightings.on_wall_clock(context);
        let mut times = self.compared.values();
        if times.any(|at| context.now.since(*at) >= MERGED_AFTER)
            && let Ok(officer) = self.admin()
        {
            let closings = officer.close_expired(context.wall());
            // A member list that is full takes no entry either.
            let _ = self.publish(context, closings);
        }
    }

    pub fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        if !core::mem::replace(&mut self.is_inside, true) {
            // No neighbour will send the passes again that were shown at the door.
            context.store(Record {
                mesh: self.roll.mesh(),
                statements: self.roll.statements_in(|_| true),
            });
        }
        self.compared.remove(&peer);
        context.send(peer, self.digest.clone());
        self.sightings.on_connected(context, peer);
    }

    pub fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        self.compared.remove(&peer);
        self.sightings.on_disconnected(context, peer);
    }

    pub fn on_message(&mut self, context: &mut Context, from: PeerId, message: Message) {
        match message {
            Message::MeshDigest(theirs) if !self.compared.contains_key(&from) => {
                self.compared.insert(from, context.now);
                let differs = |part: usize| theirs.parts.get(part) != self.digest.parts.get(part);
                send(context, from, &self.roll.statements_in(differs));
            }
            Message::MeshStatements(sent) => self.on_statements(context, from, sent.statements),
            Message::MeshSightings(sent) => {
                self.sightings
                    .on_message(context, &self.members, from, sent);
            }
            _ => {}
        }
    }

    fn on_statements(&mut self, context: &mut Context, from: PeerId, statements: Vec<Statement>) {
        let mut news = Vec::new();
        for statement in statements {
            match self.roll.add(&statement) {
                Ok(()) => news.push(statement),
                Err(Rejected::Known | Rejected::Void(_)) => {}
                Err(Rejected::NotGenuine) => {
                    context.emit(crate::Effect::Disconnect {
                        peer: from,
                        reason: "a forged statement about membership",
                    });
                    break;
                }
            }
        }
        self.spread(context, news, Some(from));
    }

    pub fn on_command(&mut self, context: &mut Context, id: CommandId, command: Command) {
        let officer = self.admin();
        let now = context.wall();
        let change = |decide: &dyn Fn(&Admin<'_>) -> Result<Vec<Statement>, Refusal>| {
            let officer = self.admin()?;
            let statements = officer.keeping_removed(decide(&officer)?);
            Ok((officer.noting_places(statements), Reply::MeshUpdated))
        };
        let signed = match command {
            Command::Survey => return self.sightings.survey(context, id),
            Command::Invite(terms, person) => officer.and_then(|officer| {
                let (ticket, statements) = officer.invite(context.secret(), terms, &person)?;
                Ok((statements, Reply::Ticket(ticket)))
            }),
            Command::Admit(wanted) => change(&|it| it.admit(&wanted)),
            Command::Remove(wanted) => change(&|it| it.remove(&wanted, now)),
            Command::Withdraw(owner) => change(&|it| it.withdraw(&owner)),
            Command::Disown(wanted) => change(&|it| it.disown(&wanted, now)),
            Command::Appoint { member, is_deputy } => {
                change(&|it| it.set_office(it.find(&member)?, is_deputy, now))
            }
        };
        let published = signed.and_then(|(statements, reply)| {
            match self.publish(context, statements)? {
                Some(record) => _ = self.replies.insert(record, (id, reply)),
                None => context.reply(id, reply),
            }
            Ok(())
        });
        if let Err(refusal) = published {
            context.reply(id, Reply::Refused(refusal.to_string()));
        }
    }

    /// Adds statements that this device has signed. Returns their record, if any was new.
    fn publish(
        &mut self,
        context: &mut Context,
        statements: Vec<Statement>,
    ) -> Result<Option<RecordId>, Refusal> {
        self.is_inside = true;
        let mut is_complete = true;
        let mut news = Vec::new();
        for statement in statements {
            match self.roll.add(&statement) {
                Ok(()) => news.push(statement),
                Err(rejected) => is_complete &= rejected == Rejected::Known,
            }
        }
        let record = self.spread(context, news, None);
        is_complete.then_some(record).ok_or(Refusal::Full)
    }

    pub fn on_stored(&mut self, context: &mut Context, record: RecordId) {
        if let Some((command, reply)) = self.replies.remove(&record) {
            context.reply(command, reply);
        }
    }

    fn admin(&self) -> Result<Admin<'_>, Refusal> {
        let papers = self.papers.as_ref().ok_or(Refusal::NoAdmin)?;
        let me = papers.device.peer();
        let key = match &papers.founder {
            Some(key) if key.peer() == self.roll.mesh() => key,
            _ if self.roll.is_deputy(&me) => &papers.device,
            _ => return Err(Refusal::NoAdmin),
        };
        Ok(Admin {
            roll: &self.roll,
            members: &self.members,
            me,
            key,
            is_alone: self.compared.is_empty(),
        })
    }

    /// Acts on the statements that the member list has just taken, if there are any.
    fn spread(
        &mut self,
        context: &mut Context,
        news: Vec<Statement>,
        source: Option<PeerId>,
    ) -> Option<RecordId> {
        if news.is_empty() {
            return None;
        }
        self.review(context, news, source)
    }

    /// Brings all that follows from the member list up to date. `news` go to the journal, and to
    /// all neighbours that are still members, except for their `source`.
    fn review(
        &mut self,
        context: &mut Context,
        mut news: Vec<Statement>,
        source: Option<PeerId>,
    ) -> Option<RecordId> {
        self.roll.prune();
        let heard = news.len();
        // Each duty sees what the one before it has signed.
        let duties: [Duty; 3] = [
            |officer, _| officer.confirm(),
            |officer, _| officer.retire_replaced(),
            |officer, heard| officer.close_after_thefts(heard),
        ];
        for duty in duties {
            let signed = self.admin().map(|it| duty(&it, &news[..heard]));
            let signed = signed.unwrap_or_default().into_iter();
            news.extend(signed.filter(|it| self.roll.add(it).is_ok()));
        }
        self.members = Members::of(&self.roll, &self.names);
        self.digest = self.roll.digest();
        self.has_changed = true;
        let owners = self.members.iter().map(|(peer, it)| (*peer, it.group));
        let owners = BTreeMap::from_iter(owners);
        context
            .mesh
            .set_owners(owners.clone(), self.members.heirs().clone());
        context.emit(Effect::Members {
            owners,
            pass: self
                .own_pass(context)
                .map_or_else(Vec::new, |it| it.encode()),
        });
        for peer in Vec::from_iter(context.mesh.connected().copied()) {
            if self.members.get(&peer).is_some() {
                let first = if Some(peer) == source { heard } else { 0 };
                send(context, peer, &news[first..]);
            }
        }
        let record = Record {
            mesh: self.roll.mesh(),
            statements: news,
        };
        (self.is_inside && !record.statements.is_empty()).then(|| context.store(record))
    }

    /// That of the latest invitation. This device may not have heard that an earlier place is gone.
    fn own_pass(&self, context: &Context) -> Option<Pass> {
        let first = self.papers.as_ref()?.pass.as_ref();
        let ticket = first.and_then(|pass| pass.statements.last()?.fact.ticket());
        // A device whose removal was undone has another place.
        let ticket = ticket.filter(|&it| !self.roll.is_removed(it, context.config.me));
        let mut places = self.roll.places().filter(|place| !place.is_removed);
        let is_own = |place: &Place| {
            place.peer == context.config.me && ticket.is_none_or(|it| it == place.ticket)
        };
        match places.find(is_own) {
            Some(place) => self.roll.pass(&place),
            None => first.cloned(),
        }
    }
}

fn send(context: &mut Context, to: PeerId, statements: &[Statement]) {
    for some in statements.chunks(MeshStatements::MAX) {
        let statements = some.to_vec();
        context.send(to, MeshStatements { statements });
    }
}
