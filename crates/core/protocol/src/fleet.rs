//! Which devices belong to the same owner as this one, and how they learn of each other.
//! specs/protocol/fleet.md.
//!
//! Only members hear from this machine. To anybody else, this peer behaves as if it did not know
//! the messages of fleets, whether it belongs to one or not.

mod seam;

pub use seam::{Command, Record, Removed, Timer};

use crate::{
    context::Context,
    effect::{Effect, Reply},
    input::CommandId,
    record::RecordId,
};
use alloc::{
    collections::{BTreeMap, VecDeque},
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{Hash, Instant, PeerId, limits};
use pocketmesh_wire::{
    Key, Signer, Strict,
    fleet::{Invitation, Member, MemberList, SignedList},
    message::{FleetJoin, FleetList},
};

/// The time in which a device must reach the owner's device and get an answer: several attempts to
/// connect. Guess.
const JOIN_WITHIN: Duration = Duration::from_secs(20);
/// The part of that time for the answer: one round trip and one write to disk. The owner's device
/// does not answer a code that it has forgotten, so only silence can tell. Guess.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// Why a command was refused, and what the owner can do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("this device belongs to no fleet: `pocketmesh fleet invite` creates one")]
    NoFleet,
    #[error("this device does not own its fleet: run the command on `{0}`")]
    NotOwner(String),
    #[error(
        "`fleet.key` in the data folder is damaged or was lost, so nobody can change this fleet: \
         restore that file from a backup and restart the daemon, or run `pocketmesh fleet leave` on \
         the other devices and then here, and invite them again"
    )]
    KeyLost,
    #[error(
        "this device already belongs to a fleet: `pocketmesh fleet leave` ends that, and then a \
         code can be used"
    )]
    InFleet,
    #[error("this device is already joining a fleet: try again in {} s", JOIN_WITHIN.as_secs())]
    Joining,
    #[error("the code has expired: run `pocketmesh fleet invite` again on the other device")]
    Expired,
    #[error(
        "the other device did not accept the code, which was used or has expired: run `pocketmesh \
         fleet invite` there again"
    )]
    NotAccepted,
    #[error(
        "the device that made the code cannot be reached: check that its daemon is running and \
         that both are on the same network"
    )]
    Unreachable,
    #[error(
        "the fleet has {} devices, and no room for more: `pocketmesh fleet remove` makes some",
        limits::FLEET_MEMBERS_MAX
    )]
    Full,
    #[error("no member has the name or id `{0}`: `pocketmesh fleet list` shows them")]
    NoMember(String),
    #[error("this device owns the fleet: remove the other members before it leaves")]
    Owner,
}

/// The fleet of this peer, if it belongs to one.
///
/// The owner's key signs a [`MemberList`]. The device that has the key is the *owner's device*:
/// only it can invite and remove others. Each change gives a new list, which goes to the journal
/// first and then to all connected members. Two members that connect exchange their lists, and the
/// newer one wins. So a change also reaches those that were away.
///
/// A device that a closed mesh has [removed](Removed) is no member, whatever the list says. Each
/// device decides that by itself, because the owner's device may be off, or be the stolen one.
///
/// Members run each other's tasks. Jobs and leases are not known here: after each change, the peer
/// asks who [works for us](Self::workers), and who is no longer [a member](Self::is_member).
#[derive(Debug, Default)]
pub struct Fleet {
    /// The owner's key, on the owner's device.
    key: Option<Key>,
    held: Option<Held>,
    /// `None` in an open mesh, and until the member list of a closed one is replayed.
    removed: Option<Removed>,
    /// The record of the newest change, until it is on disk.
    unstored: Option<RecordId>,
    /// What relies on that record.
    waiting: Vec<Effect>,
    /// Oldest first.
    invited: VecDeque<Invited>,
    joining: Option<Joining>,
    /// How many tasks each connected member runs at once, as it says.
    slots: BTreeMap<PeerId, u16>,
    has_changed: bool,
}

/// The newest list, as it was signed and in decoded form.
#[derive(Debug)]
struct Held {
    signed: SignedList,
    list: MemberList,
}

/// An invitation that this device has issued.
#[derive(Debug)]
struct Invited {
    secret: Hash,
    /// `None` once it was used.
    until: Option<Instant>,
}

/// An invitation that this device has accepted, until the owner's device answers.
#[derive(Debug)]
struct Joining {
    command: CommandId,
    invitation: Invitation,
    name: String,
    /// When the attempt ends at the latest.
    until: Instant,
}

impl Held {
    fn open(signed: SignedList) -> Option<Self> {
        let list = signed.open(&Strict)?;
        Some(Self { signed, list })
    }

    /// The device that has the owner's key.
    fn owners_device(&self) -> &Member {
        let first = self.list.members.first();
        first.expect("no list without members is signed or opened")
    }
}

impl Fleet {
    /// Hands over the owner's key. The driver does so after each start, and before the first
    /// invitation.
    pub fn own(&mut self, key: Key) {
        self.key = Some(key);
    }

    /// Replays a record from before the restart.
    pub fn restore(&mut self, record: Record) {
        self.held = record.list.and_then(Held::open);
    }

    /// Whether a checkpoint keeps this record: only the newest one matters.
    pub fn keeps(&self, record: &Record) -> bool {
        let held = self.held.as_ref().map(|held| &held.signed);
        held.is_some() && record.list.as_ref() == held
    }

    /// The newest list, which may have expired, and may name devices that the mesh has removed.
    pub fn list(&self) -> Option<&MemberList> {
        self.held.as_ref().map(|held| &held.list)
    }

    /// The devices of the list that the mesh has not removed, even if the list has expired.
    pub fn listed(&self) -> impl Iterator<Item = &Member> {
        let members = self.list().into_iter().flat_map(|list| &list.members);
        members.filter(|member| !self.is_removed(&member.peer))
    }

    /// Whether `peer` is among the [`listed`](Self::listed) devices.
    pub fn is_listed(&self, peer: &PeerId) -> bool {
        self.list().is_some_and(|list| list.names(peer)) && !self.is_removed(peer)
    }

    /// Whether `peer` belongs to the same fleet as this device, at this moment.
    pub fn is_member(&self, context: &Context, peer: &PeerId) -> bool {
        let is_current = |list: &MemberList| list.expires + limits::CLOCK_SKEW >= context.wall();
        self.list().is_some_and(is_current) && self.is_listed(peer)
    }

    fn is_removed(&self, peer: &PeerId) -> bool {
        let removed = self.removed.as_ref();
        removed.is_some_and(|removed| removed.all.contains(peer))
    }

    /// The closed mesh has removed these devices. The list stays as it is, so a device is a member
    /// again if it returns, or if its removal was a thief's and is undone.
    pub fn set_removed(&mut self, context: &mut Context, removed: Removed) {
        let before = self.listed_peers();
        let is_replayed = self.removed.replace(removed).is_none();
        self.has_changed |= before != self.listed_peers();
        if !is_replayed {
            self.report_former(context, before, "the mesh has removed it");
        }
    }

    fn listed_peers(&self) -> Vec<PeerId> {
        self.listed().map(|member| member.peer).collect()
    }

    /// Tells the driver which of these devices are no longer listed.
    fn report_former(&self, context: &mut Context, before: Vec<PeerId>, reason: &'static str) {
        for peer in before {
            if peer != context.config.me && !self.is_listed(&peer) {
                context.emit(Effect::FormerMember { peer, reason });
            }
        }
    }

    /// The connected members that run tasks for us now, and how many each runs at once.
    pub fn workers(&self, context: &Context) -> BTreeMap<PeerId, u16> {
        // Nobody is hired by a list that a crash could take back.
        if self.unstored.is_some() {
            return BTreeMap::new();
        }
        let works = |&(peer, &slots): &(&PeerId, &u16)| slots > 0 && self.is_member(context, peer);
        let workers = self.slots.iter().filter(works);
        workers.map(|(&peer, &slots)| (peer, slots)).collect()
    }

    /// Whether a compatible peer has said that it belongs to our fleet.
    pub fn has_heard(&self, peer: &PeerId) -> bool {
        self.slots.contains_key(peer)
    }

    /// Whether the members, or what they can do, may have changed since the last call.
    pub fn take_change(&mut self) -> bool {
        core::mem::take(&mut self.has_changed)
    }

    /// A command of the owner.
    pub fn on_command(&mut self, context: &mut Context, id: CommandId, command: Command) {
        let done = match command {
            Command::Invite { name } => self.invite(context, id, name),
            Command::Join { invitation, name } => self.join(context, id, invitation, name),
            Command::Remove(member) => self.remove(context, id, &member),
            Command::Leave => self.leave(context, id),
        };
        if let Err(refusal) = done {
            refuse(context, id, &refusal);
        }
    }

    /// A device asks to be put on the list.
    pub fn on_join(&mut self, context: &mut Context, from: PeerId, join: FleetJoin) {
        let invited = self
            .invited
            .iter_mut()
            .find(|one| one.secret == join.secret);
        // Silence for strangers. A peer that knows a secret knows of the fleet too.
        let Some(invited) = invited else { return };
        let is_valid = invited
            .until
            .take()
            .is_some_and(|until| context.now <= until);
        let members = self.owned().unwrap_or_default();
        if members.iter().any(|member| member.peer == from) {
            // Our answer was lost, or the device left the fleet without our knowledge.
            self.share(context, from);
        } else if is_valid && (1..limits::FLEET_MEMBERS_MAX).contains(&members.len()) {
            let joined = Member {
                peer: from,
                name: free_name(members, join.name),
            };
            let members = members.iter().cloned().chain([joined]).collect();
            self.publish(context, members);
        } else {
            context.emit(part(from));
        }
    }

    /// A peer sends a list, or says that we do not belong to its fleet.
    pub fn on_list(&mut self, context: &mut Context, from: PeerId, sent: FleetList) {
        let Some(signed) = sent.list else {
            return self.on_parted(context, from);
        };
        let owner = signed.owner;
        self.compare(context, from, signed);
        // A member sends its list to other members only. So it will accept leases from us, unless it
        // has another release.
        let is_ours = self.held.as_ref().map(|held| held.signed.owner) == Some(owner);
        if is_ours && self.is_member(context, &from) && context.mesh.is_compatible(&from) {
            self.slots.insert(from, sent.slots);
            self.has_changed = true;
        }
    }

    /// Compares our list with that of another peer. The newer one counts.
    fn compare(&mut self, context: &mut Context, from: PeerId, signed: SignedList) {
        let me = context.config.me;
        let answers = |joining: &mut Joining| {
            let Invitation { device, owner, .. } = joining.invitation;
            device == from && owner == signed.owner
        };
        if let Some(joining) = self.joining.take_if(answers) {
            match Held::open(signed).filter(|held| held.list.names(&me)) {
                Some(held) => {
                    context.timers.cancel(Timer::Join);
                    self.waiting.push(confirm(joining.command));
                    self.adopt(context, Some(held));
                }
                // An older list, from before our request.
                None => self.joining = Some(joining),
            }
            return;
        }
        // The owner's public key is known to members only. So strangers cause no signature checks.
        let is_news = |ours: &&Held| ours.signed.owner == signed.owner && ours.signed != signed;
        let Some(ours) = self.held.as_ref().filter(is_news) else {
            return;
        };
        // A thief would have the owner's key, and could add devices or dissolve the fleet.
        if self.is_removed(&ours.owners_device().peer) {
            return;
        }
        let Some(theirs) = Held::open(signed) else {
            return;
        };
        if theirs.list.serial > ours.list.serial {
            // A newer list without us ends our membership.
            let is_ours = theirs.list.names(&me);
            self.adopt(context, is_ours.then_some(theirs));
        } else if self.owned().is_ok() && theirs.list.names(&from) && !ours.list.names(&from) {
            // We removed it while it was away.
            context.emit(part(from));
        }
    }

    /// The peer says that it and we are not in one fleet, or no longer are.
    fn on_parted(&mut self, context: &mut Context, from: PeerId) {
        let asked = |joining: &mut Joining| joining.invitation.device == from;
        if let Some(joining) = self.joining.take_if(asked) {
            context.timers.cancel(Timer::Join);
            refuse(context, joining.command, &Refusal::NotAccepted);
        } else if self.owned().is_ok() {
            // A member has left.
            self.publish_without(context, from);
        } else if self
            .held
            .as_ref()
            .is_some_and(|held| held.owners_device().peer == from)
        {
            // We were removed. Only the owner's device can say so.
            self.adopt(context, None);
        }
    }

    /// Sends a peer what it needs to know, if it is a member or has invited us.
    pub fn on_connected(&self, context: &mut Context, peer: PeerId) {
        let inviting = self.joining.as_ref();
        if let Some(joining) = inviting.filter(|joining| joining.invitation.device == peer) {
            let join = FleetJoin {
                secret: joining.invitation.secret,
                name: joining.name.clone(),
            };
            context.send(peer, join);
            let until = joining.until.min(context.now + ANSWER_WITHIN);
            context.timers.set(Timer::Join, until);
        }
        self.share(context, peer);
    }

    /// A peer has disconnected. A member says again what it can do when it returns.
    pub fn on_disconnected(&mut self, peer: &PeerId) {
        self.has_changed |= self.slots.remove(peer).is_some();
    }

    /// This device runs another number of tasks at once. Tells the members.
    pub fn on_device_changed(&self, context: &mut Context) {
        self.share_with_all(context);
    }

    /// A record of ours is on disk. If it is the newest, tells everybody what relies on it.
    pub fn on_stored(&mut self, context: &mut Context, record: RecordId) {
        if self
            .unstored
            .take_if(|unstored| *unstored == record)
            .is_none()
        {
            return;
        }
        self.has_changed = true;
        self.share_with_all(context);
        for effect in self.waiting.drain(..) {
            context.emit(effect);
        }
    }

    /// On the owner's device, renews the list when half of its life is over, or if the clock was
    /// wrong when it was signed. Takes stolen devices off it, since they never return.
    pub fn on_wall_clock(&mut self, context: &mut Context) {
        // The list may have expired.
        self.has_changed |= self.held.is_some();
        let wall = context.wall();
        let longest = wall + limits::FLEET_LIST_LIFE + limits::CLOCK_SKEW;
        let fresh = wall + limits::FLEET_LIST_LIFE / 2..=longest;
        let is_fresh = self.list().is_some_and(|it| fresh.contains(&it.expires));
        let Ok(members) = self.owned() else { return };
        let stolen = self.removed.as_ref().map(|removed| &removed.stolen);
        let mut staying = members.to_vec();
        staying.retain(|member| !stolen.is_some_and(|stolen| stolen.contains(&member.peer)));
        // The first place names the owner's device, so no other device may move up into it.
        let has_lost_any = staying.len() < members.len() && staying.first() == members.first();
        if has_lost_any {
            self.publish(context, staying);
        } else if !is_fresh {
            self.publish(context, members.to_vec());
        }
    }

    /// The owner's device has not answered in time.
    pub fn on_join_overdue(&mut self, context: &mut Context) {
        if let Some(joining) = self.joining.take() {
            let is_connected = context.mesh.is_connected(&joining.invitation.device);
            let refusal = if is_connected {
                Refusal::NotAccepted
            } else {
                Refusal::Unreachable
            };
            refuse(context, joining.command, &refusal);
        }
    }

    fn invite(
        &mut self,
        context: &mut Context,
        id: CommandId,
        name: String,
    ) -> Result<(), Refusal> {
        let owner = self.key.as_ref().ok_or(Refusal::NoFleet)?.peer();
        let me = context.config.me;
        if self.held.is_none() {
            self.publish(context, Vec::from([Member { peer: me, name }]));
        }
        if self.owned_by(me)?.len() >= limits::FLEET_MEMBERS_MAX {
            return Err(Refusal::Full);
        }
        if self.invited.len() >= limits::FLEET_INVITATIONS_MAX {
            self.invited.pop_front();
        }
        let secret = context.secret();
        self.invited.push_back(Invited {
            secret,
            until: Some(context.now + limits::FLEET_INVITATION_LIFE),
        });
        let reply = Reply::Invited(Invitation {
            owner,
            device: me,
            contacts: context.mesh.contacts().to_vec(),
            secret,
            expires: context.wall() + limits::FLEET_INVITATION_LIFE,
        });
        context.reply(id, reply);
        Ok(())
    }

    fn join(
        &mut self,
        context: &mut Context,
        command: CommandId,
        invitation: Invitation,
        name: String,
    ) -> Result<(), Refusal> {
        if self.held.is_some() {
            return Err(Refusal::InFleet);
        }
        if self.joining.is_some() {
            return Err(Refusal::Joining);
        }
        if invitation.expires + limits::CLOCK_SKEW < context.wall() {
            return Err(Refusal::Expired);
        }
        let device = invitation.device;
        let contacts = invitation.contacts.clone();
        let until = context.now + JOIN_WITHIN;
        self.joining = Some(Joining {
            command,
            invitation,
            name,
            until,
        });
        context.timers.set(Timer::Join, until);
        if context.mesh.is_connected(&device) {
            self.on_connected(context, device);
        } else {
            context.emit(Effect::Connect {
                peer: device,
                contacts,
            });
        }
        Ok(())
    }

    fn remove(
        &mut self,
        context: &mut Context,
        command: CommandId,
        member: &str,
    ) -> Result<(), Refusal> {
        let is_meant = |one: &&Member| one.name == member || one.peer.to_string() == member;
        let found = self.owned_by(context.config.me)?.iter().find(is_meant);
        let peer = found.ok_or_else(|| Refusal::NoMember(member.into()))?.peer;
        if peer == context.config.me {
            return Err(Refusal::Owner);
        }
        self.waiting.extend([part(peer), confirm(command)]);
        self.publish_without(context, peer);
        Ok(())
    }

    fn leave(&mut self, context: &mut Context, command: CommandId) -> Result<(), Refusal> {
        let held = self.held.as_ref().ok_or(Refusal::NoFleet)?;
        let device = held.owners_device().peer;
        if device != context.config.me {
            self.waiting.push(part(device));
        } else if held.list.members.len() > 1 && self.owned().is_ok() {
            // Without its key it cannot remove the others, and would have to stay for ever.
            return Err(Refusal::Owner);
        }
        self.waiting.push(confirm(command));
        self.invited.clear();
        self.adopt(context, None);
        Ok(())
    }

    /// The members, if this device owns the fleet.
    fn owned(&self) -> Result<&[Member], Refusal> {
        let held = self.held.as_ref().ok_or(Refusal::NoFleet)?;
        let has_key = |key: &Key| key.peer() == held.signed.owner;
        if self.key.as_ref().is_some_and(has_key) {
            Ok(&held.list.members)
        } else {
            Err(Refusal::NotOwner(held.owners_device().name.clone()))
        }
    }

    /// The members, for a command that only the owner's device may give.
    fn owned_by(&self, me: PeerId) -> Result<&[Member], Refusal> {
        match &self.held {
            Some(held) if held.owners_device().peer == me => self.owned().or(Err(Refusal::KeyLost)),
            _ => self.owned(),
        }
    }

    /// Signs a list without this peer, if it is on the current one.
    fn publish_without(&mut self, context: &mut Context, peer: PeerId) {
        let (gone, members): (Vec<Member>, Vec<Member>) = self
            .owned()
            .unwrap_or_default()
            .iter()
            .cloned()
            .partition(|member| member.peer == peer);
        if !gone.is_empty() {
            self.publish(context, members);
        }
    }

    /// Signs a new list.
    fn publish(&mut self, context: &mut Context, members: Vec<Member>) {
        let Some(key) = &self.key else { return };
        let before = self.list().map_or(0, |list| list.serial);
        let list = MemberList {
            // With the clock in it, the number rises even if the journal is lost.
            serial: before.saturating_add(1).max(context.wall().0),
            members,
            expires: context.wall() + limits::FLEET_LIST_LIFE,
        };
        let signed = SignedList::sign(&list, key);
        self.adopt(context, Some(Held { signed, list }));
    }

    /// Replaces our list, or forgets the fleet. Others hear of it once the record is on disk.
    fn adopt(&mut self, context: &mut Context, held: Option<Held>) {
        let list = held.as_ref().map(|held| held.signed.clone());
        self.unstored = Some(context.store(Record { list }));
        let reason = match held {
            Some(_) => "a newer list does not name it",
            None => "this device has left the fleet, or was removed from it",
        };
        let before = self.listed_peers();
        self.held = held;
        self.has_changed = true;
        self.report_former(context, before, reason);
    }

    fn share_with_all(&self, context: &mut Context) {
        let connected: Vec<PeerId> = context.mesh.connected().copied().collect();
        for peer in connected {
            self.share(context, peer);
        }
    }

    /// Sends our list to a peer, if it is a member and the list is on disk.
    fn share(&self, context: &mut Context, peer: PeerId) {
        if let Some(held) = &self.held
            && self.unstored.is_none()
            && self.is_member(context, &peer)
        {
            let list = Some(held.signed.clone());
            // A member of another release would wait in vain for the tasks that it gives us.
            let slots = if context.mesh.is_compatible(&peer) {
                context.capacity.open_slots()
            } else {
                0
            };
            context.send(peer, FleetList { list, slots });
        }
    }
}

/// `wanted`, or the same with a number if another member has that name.
fn free_name(members: &[Member], wanted: String) -> String {
    let is_free = |name: &String| members.iter().all(|member| member.name != *name);
    // Names are ASCII. Two digits suffice, because there are fewer members than such numbers.
    let stem = &wanted[..wanted.len().min(limits::FLEET_NAME_BYTES_MAX - 3)];
    let mut numbered = (2..100).map(|number| format!("{stem}-{number}"));
    if is_free(&wanted) {
        return wanted;
    }
    numbered.find(is_free).unwrap_or(wanted)
}

/// Tells a peer that it and we do not belong to one fleet.
fn part(to: PeerId) -> Effect {
    Effect::Send {
        to,
        message: FleetList {
            list: None,
            slots: 0,
        }
        .into(),
        attached: Vec::new(),
    }
}

fn confirm(command: CommandId) -> Effect {
    Effect::Reply {
        command,
        reply: Reply::FleetChanged,
    }
}

fn refuse(context: &mut Context, command: CommandId, refusal: &Refusal) {
    context.reply(command, Reply::Refused(refusal.to_string()));
}
