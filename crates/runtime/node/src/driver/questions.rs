//! What the control API can read of the event loop.

use super::Driver;
use crate::{
    compute::Compute,
    credit::payments::Payments,
    device::Enforcer,
    disk::Disk,
    grants::{GrantFiles, removals::Offer},
    services::Services,
    views::{earnings, facts::JobFacts, why::Observer},
};
use pocketmesh_home::Config;
use pocketmesh_network::Handle;
use pocketmesh_protocol::Peer;
use pocketmesh_types::Instant;

impl Driver {
    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    pub fn config(&self) -> &Config {
        self.home.config()
    }

    pub fn now(&self) -> Instant {
        self.clock.now()
    }

    pub fn network(&self) -> &Handle {
        self.mesh.network()
    }

    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    pub fn payments(&self) -> &Payments {
        &self.payments
    }

    pub fn compute(&self) -> &Compute {
        &self.compute
    }

    pub(crate) fn grants(&self) -> &GrantFiles {
        &self.grants
    }

    /// The consents that await the owner's confirmation.
    pub fn offers(&self) -> &[Offer] {
        self.removals.offers()
    }

    pub fn rules(&self) -> &Enforcer {
        &self.rules
    }

    pub fn services(&self) -> &Services {
        &self.services
    }

    pub fn earning_facts(&self) -> earnings::Facts<'_> {
        earnings::Facts {
            peer: &self.peer,
            config: self.config(),
            measuring: &self.measuring,
            observer: &self.observer,
            device: self.rules.device(),
            network: self.network(),
            hours: self.grants.hours(),
        }
    }

    pub fn observer(&self) -> &Observer {
        &self.observer
    }

    pub fn job_facts(&self) -> JobFacts<'_> {
        JobFacts {
            peer: &self.peer,
            flows: &self.services.blobs.flows,
            compute: &self.compute,
            grants: &self.grants,
            network: self.network(),
            space: self.disk.space(),
            quota: self.config().storage.quota.0,
            cores: self.config().jobs.cores(),
        }
    }

    /// Why blobs find no room, if that is for the disk and not for the owner's quota.
    pub fn refusal_of_disk(&self) -> Option<String> {
        let used = self.compute.store_usage().used_bytes;
        let quota = self.config().storage.quota.0;
        self.disk.space().refusal(used, quota)
    }

    /// Why payments are stopped, if they are.
    pub fn credit_stopped(&self) -> Option<String> {
        let accounts = self.peer.settlement().accounts();
        accounts.halted().map(str::to_owned)
    }
}
