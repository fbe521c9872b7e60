//! The table of grants and denials for single devices, as the owner is shown it.

use crate::{
    grants::removals::{Offer, all_grants},
    views::trust::terms_of,
};
use pocketmesh_api::{
    Finding,
    grant::{DeviceGrant, GrantKey, GrantState},
    reason::mesh::AWAITS_CONFIRMATION,
};
use pocketmesh_home::{
    Config,
    grants::{Grant, Kind, Row, Rows},
};
use pocketmesh_host::may;
use pocketmesh_protocol::Peer;
use pocketmesh_types::PeerId;
use std::collections::BTreeSet;

/// Sorted by name.
pub fn all(peer: &Peer, config: &Config, rows: &Rows, offers: &[Offer]) -> Vec<DeviceGrant> {
    let view = |grant: &Grant, row, state| DeviceGrant {
        key: GrantKey {
            peer: grant.device,
            kind: grant.kind.name().into(),
            subject: grant.subject.clone(),
        },
        name: match grant.kind {
            Kind::Guest if grant.device == peer.me() => "any peer".into(),
            _ => name_of(peer, &grant.device),
        },
        may: rights(grant, row, config),
        state,
        earlier_device: None,
    };
    let removed = peer.membership().map(|it| it.members().removed());
    let given = all_grants(peer, config, rows).into_iter().map(|grant| {
        let state = match removed.is_some_and(|it| it.contains_key(&grant.device)) {
            true => GrantState::DeviceRemoved,
            false => GrantState::Active,
        };
        view(&grant, rows.0.get(&grant), state)
    });
    let offered = offers.iter().map(|it| DeviceGrant {
        earlier_device: Some(name_of(peer, &it.suspended.device)),
        ..view(&it.grant(), Some(&it.row), GrantState::AwaitsConfirmation)
    });
    let mut all = Vec::from_iter(given.chain(offered));
    all.sort_by(|one, other| one.name.cmp(&other.name));
    all
}

/// A warning for each device with grants that await a confirmation.
pub fn warnings(peer: &Peer, offers: &[Offer]) -> impl Iterator<Item = Finding> {
    let names = BTreeSet::from_iter(offers.iter().map(|it| name_of(peer, &it.successor)));
    names.into_iter().map(|name| {
        let text = format!("{name} lacks permissions that its owner had here before");
        let remedy = AWAITS_CONFIRMATION.remedy().replace("NAME", &name);
        Finding::new(AWAITS_CONFIRMATION, text, &remedy)
    })
}

fn rights(grant: &Grant, row: Option<&Row>, config: &Config) -> String {
    match grant.kind {
        Kind::Deny => may::DENIED.into(),
        Kind::Allow => may::ALLOWED.into(),
        Kind::Support => {
            let mut projects = config.support.projects.iter();
            let project = projects.find(|it| it.project == grant.device);
            may::support(project.map_or(0, |it| it.share))
        }
        Kind::Keep => may::KEEP.into(),
        Kind::KeepForever => may::KEEP_FOREVER.into(),
        Kind::Trust => may::TRUST.into(),
        Kind::Lend => may::loan(&terms_of(&row.and_then(Row::terms).unwrap_or_default())),
        Kind::Native => may::NATIVE.into(),
        Kind::Exit => may::EXIT.into(),
        Kind::Model => may::model(&grant.subject),
        Kind::Guest => may::guest(&row.and_then(Row::terms).unwrap_or_default()),
        Kind::Custodian => may::CUSTODIAN.into(),
        Kind::Fleet => may::FLEET.into(),
    }
}

pub fn name_of(peer: &Peer, device: &PeerId) -> String {
    let members = peer.membership().map(|it| it.members());
    let member = members.and_then(|it| it.get(device).or(it.removed().get(device)));
    let own = || peer.fleet().listed().find(|it| it.peer == *device);
    let name = member.map(|it| &it.name).or_else(|| Some(&own()?.name));
    name.cloned().unwrap_or_else(|| device.short())
}
