//! The mesh of this device: its members, and invitations to it. specs/guides/start.md.

use crate::{
    Finding,
    endpoint::{Endpoint, Json},
};
use pocketmesh_types::{Exclusion, PeerId, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// In a closed mesh it first asks some neighbours whom they have seen, for up to two seconds.
pub const GET_MESH: Endpoint<(), Mesh> = Endpoint::get("/v1/mesh", "List the mesh's members");

/// The answer comes once the change is on disk.
pub const CHANGE_MESH: Endpoint<Json<MeshChange>, Mesh> =
    Endpoint::post("/v1/mesh", "Remove a member, or name or dismiss a deputy");

pub const GET_NAMES: Endpoint<(), MemberNames> =
    Endpoint::get("/v1/mesh/names", "Look up the names of the mesh's members");

pub const INVITE: Endpoint<Json<Invite>, MeshInvitation> =
    Endpoint::post("/v1/mesh/invitations", "Invite somebody to the mesh");

/// Two homes that nobody can dial meet when both dial. A reply tells the other home where to.
pub const EXCHANGE_REPLIES: Endpoint<Json<Meeting>, MeshReply> = Endpoint::post(
    "/v1/mesh/replies",
    "Connect to the sender of a reply code, and get this device's reply code",
);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Mesh {
    /// The name of its network.
    pub network: String,
    pub is_closed: bool,
    /// What this device may do in a closed mesh.
    pub role: MeshRole,
    /// All members. In an open mesh: this device and its connected peers.
    pub members: Vec<MeshMember>,
    /// The invitations with which devices can still enter a closed mesh.
    pub invited: Vec<Invited>,
    /// Why the last member that answered has not let this device in.
    pub exclusion: Option<Exclusion>,
    /// What keeps a closed mesh from working well, the worst first.
    #[serde(default)]
    pub warnings: Vec<Finding>,
    /// The devices that joined while their invitation was being withdrawn. They get no service
    /// until an officer admits them.
    #[serde(default)]
    pub undecided: Vec<NamedDevice>,
    /// The devices that were removed, and have not been invited again.
    #[serde(default)]
    pub removed: Vec<RemovedDevice>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NamedDevice {
    pub peer: PeerId,
    /// `OWNER/DEVICE`.
    pub name: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RemovedDevice {
    pub peer: PeerId,
    /// `OWNER/DEVICE`. A present member may have the same name.
    pub name: String,
    pub owner_id: String,
    /// The member that has replaced it.
    pub heir: Option<PeerId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum MeshRole {
    Member,
    /// It can invite and remove members.
    Deputy,
    /// It has the key of the mesh, so it can also name and dismiss deputies.
    Founder,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MeshMember {
    pub peer: PeerId,
    /// `OWNER/DEVICE`, in a closed mesh.
    pub name: Option<String>,
    /// The name of its owner.
    pub owner: Option<String>,
    /// Unlike the name, it never passes to another person.
    #[serde(default)]
    pub owner_id: Option<String>,
    pub is_deputy: bool,
    /// Whether the member is a founder's device, which joined with the mesh's key.
    #[serde(default)]
    pub is_founder: bool,
    /// Whether it could be dialled from the internet, by the last test that it has reported.
    #[serde(default)]
    pub is_reachable: bool,
    /// Whether the member is this device.
    pub is_here: bool,
    pub is_connected: bool,
    /// Whether it is connected to a neighbour, while this device has found no way to it.
    #[serde(default)]
    pub is_unreached: bool,
    /// How many milliseconds its clock is ahead of this device's, if it is connected and far off.
    #[serde(default)]
    pub clock_ahead_ms: Option<i64>,
    /// The version that the member reports. Absent if no queried peer has seen the member.
    pub version: Option<String>,
    /// The resources that the member reports offering. Absent if no queried peer has seen it.
    pub gives: Option<Gives>,
    /// When this device or a connected peer last saw the member.
    pub last_seen: Option<UnixTime>,
}

/// What a member gave when it was last seen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Gives {
    /// How many tasks of others it runs at once. 0 while it is paused.
    pub cores: u16,
    /// Such as `relay`, `storage`, `edge` and `exit`.
    pub services: Vec<String>,
    /// Whether it asks nothing for them.
    #[serde(default)]
    pub is_free: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Invited {
    pub owner: String,
    /// How many more devices can join with the invitation.
    pub devices: usize,
    pub expires: UnixTime,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemberNames {
    /// The name of each member, by peer id. Empty in an open mesh.
    pub names: BTreeMap<PeerId, String>,
    /// The names that removed devices had.
    #[serde(default)]
    pub removed: BTreeMap<PeerId, String>,
    /// Whether the members give to each other, and none has set a price.
    #[serde(default)]
    pub is_free: bool,
}

/// A request for an invitation. An open mesh counts neither owners nor devices, and refuses both.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Invite {
    /// The owner name for the invited devices. The default is a new name that begins with `guest`.
    pub owner: Option<String>,
    /// How many devices can join with the invitation. The default is 1.
    pub devices: Option<u16>,
    /// How long the invitation is valid, in seconds. The default is a week in a closed mesh, and no
    /// limit in an open one.
    pub valid_for_s: Option<u64>,
    /// Whether the owner is a new person, or the one who has or had this name. By default, it is a
    /// new person if nobody has the name, or if its owner was removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_new_person: Option<bool>,
    /// The name or id of the owner's device that the invited one replaces. If that is still a
    /// member, it is removed once the new one has joined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MeshInvitation {
    /// The argument of `pocketmesh join`. In a closed mesh it is a secret.
    pub code: String,
    pub owner: Option<String>,
    pub devices: Option<u16>,
    pub expires: Option<UnixTime>,
    /// The addresses in the invitation.
    pub addresses: Vec<String>,
    /// The widest scope from which one of the addresses is reachable.
    pub scope: Scope,
    /// Whether a connection from the internet has reached one of the addresses.
    #[serde(default)]
    pub is_tested: bool,
    /// Whether the invited device and this one look each other up in BitTorrent's hash table.
    #[serde(default)]
    pub has_lookup: bool,
    #[serde(default)]
    pub owner_id: Option<String>,
    /// Whether the owner has had no device in the mesh.
    #[serde(default)]
    pub is_new_person: bool,
    /// Whether the owner is new, and an earlier one had the same name.
    #[serde(default)]
    pub has_namesake: bool,
    /// The devices whose grants and denials pass to the invited one.
    #[serde(default)]
    pub replaces: Vec<NamedDevice>,
}

/// A request to connect two devices of a closed mesh that are both behind NAT.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Meeting {
    /// The public IPv4 address of this device's router, if it cannot be detected.
    pub address: Option<String>,
    /// The reply or the invitation of the other device. Its addresses are dialled for an hour.
    pub code: Option<String>,
}

/// A reply code with this device's address. It is not secret, and grants no access.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MeshReply {
    /// The argument for `pocketmesh join` on the other device. Absent while the router's address is
    /// unknown.
    pub code: Option<String>,
}

/// From where an address can be reached. The best one comes first.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    Internet,
    LocalNetwork,
    Machine,
}

/// A change of membership. Identify a member by name, by peer id, or by an owner who has only one
/// device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum MeshChange {
    /// Removes this member, or all devices and invitations of this owner.
    Remove(String),
    /// Removes a stolen device permanently, and withdraws its owner's open invitations. For a
    /// deputy, it also removes the members that it has invited, and undoes its removals.
    Disown(String),
    /// Makes this member a deputy.
    Appoint(String),
    /// Revokes a deputy's rights. The members that the deputy invited remain.
    Dismiss(String),
    /// Ends the open invitations of this owner. Its devices stay.
    Withdraw(String),
    /// Makes a member of this undecided device.
    Admit(String),
}
