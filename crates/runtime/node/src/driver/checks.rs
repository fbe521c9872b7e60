//! What the event loop checks at regular times: the device, the settings, the disk and the mesh.

use super::{Driver, LoopError};
use crate::{
    disk::{
        housekeeping, peers,
        retention::{self, Item, Why},
    },
    shortage::probe_descriptors,
    views::{job_transfer, members},
};
use pocketmesh_io::{now, spawn_blocking};
use pocketmesh_native::sent::PLATFORM;
use pocketmesh_network::Multiaddr;
use pocketmesh_protocol::{
    self as protocol, Effect, FleetCommand, Input,
    capacity::Equipment,
    compute::{self, Command},
    measures, membership,
};
use pocketmesh_types::PeerId;
use pocketmesh_wire::message::NativeForget;
use std::sync::LazyLock;

static CORE_SPEED: LazyLock<u32> = LazyLock::new(pocketmesh_device::core_speed);

impl Driver {
    /// Checks the running tasks and transfers, the configuration, the rules and the disk.
    pub(super) async fn check_device(&mut self) -> Result<(), LoopError> {
        self.tell(self.compute.processor_time()).await;
        let mut reports = self.mesh.report_transfers(self.peer.partners());
        if !reports.is_empty() {
            reports.extend(self.peer.jobs().open().filter_map(|job| {
                let flows = self.services.blobs.flows.of(&job.id())?;
                job_transfer::report(self.network(), job, &flows)
            }));
        }
        for report in reports {
            self.tell(report).await;
        }
        self.follow_settings().await;
        self.locate_all().await;
        self.check_folder().await;
        self.compute.watch_shortage();
        self.check_room().await?;
        self.compute.review_blobs(&self.peer);
        self.compute.try_again(&self.peer);
        for lender in self.compute.deletions().connected(&self.peer) {
            self.send(
                lender,
                &NativeForget { is_answer: false }.into(),
                Vec::new(),
            );
        }
        Ok(())
    }

    /// Puts the settings, the grants and the rules in force, as they are now.
    pub(super) async fn follow_settings(&mut self) {
        let mut effects = self.reload_settings();
        self.rules.read_if_due(&self.peer, self.home.config());
        effects.extend(self.enforce_rules());
        self.perform(effects).await;
        let cores = members::open_cores(&self.peer, self.config());
        self.network().set_cores(cores);
        self.show_card().await;
        let questions = members::questions(&self.peer, self.removals.offers());
        self.owner_log.on_questions(questions);
    }

    /// Lets the other members of a closed mesh see what this device gives.
    async fn show_card(&mut self) {
        if self.peer.membership().is_some() {
            let offerings = self.services.offerings(self.config());
            let card = members::card(&self.peer, self.config(), self.network(), &offerings);
            // The card goes out with our time, and a phone's connections outlast its sleep.
            if self.config().frugal {
                self.tell(Input::WallClock(now())).await;
            }
            self.tell(membership::Input::Card(card)).await;
            self.mesh.rename(&self.home.config().name).await;
            let lookup = members::lookup(&self.peer, self.config());
            // The loop notices by itself if the network has stopped.
            let _ = self.network().set_lookup(lookup).await;
        }
    }

    /// Tells the protocol the names that members have taken.
    pub(super) async fn report_names(&mut self) {
        if self.peer.membership().is_some() {
            let book = self.network().address_book();
            let names = book
                .iter()
                .filter_map(|(peer, it)| Some((peer, it.name.clone()?)));
            self.tell(membership::Input::Renamed(names.collect())).await;
        }
    }

    pub(super) async fn on_listings(&mut self) {
        let listings = self.network().address_book().signed().cloned().collect();
        if let Err(error) = peers::listings(&self.home).save(&listings) {
            tracing::warn!(%error, "failed to save the addresses of the members");
        }
        self.report_names().await;
    }

    /// The caller has to carry out the returned effects.
    pub(super) fn reload_settings(&mut self) -> Vec<Effect> {
        let mut effects = self.reload_config();
        self.grants.read();
        let (config, rows) = (self.home.config(), self.grants.rows());
        if let Some(aftermath) = self.removals.review(&self.peer, config, rows) {
            self.services.on_removed(&aftermath.removed);
            for device in aftermath.strangers {
                let command = FleetCommand::Remove(device.to_string());
                let input = self.commands.open(protocol::Command::Fleet(command), None);
                effects.extend(self.handle(input));
            }
            effects.extend(self.reload_config());
            self.grants.read();
        }
        self.removals.read_offers(&self.peer, self.grants.rows());
        self.grants
            .follow_membership(&self.peer, self.mesh.network());
        let news = self.grants.news(&self.peer, self.compute.native().runner());
        // First, so that the offer for a new loan says whether this device can mount.
        effects.extend(self.report_equipment());
        for input in news {
            effects.extend(self.handle(input));
        }
        // Joining a chain changes the lists, but no setting.
        let mut admission = self.home.admission(self.peer.me());
        admission.deny.requesters.extend(self.removals.unsaved());
        if admission != *self.peer.admission() {
            effects.extend(self.handle(Input::AdmissionChanged(admission)));
        }
        effects
    }

    fn reload_config(&mut self) -> Vec<Effect> {
        let mut effects = Vec::new();
        if let Some(home) = self.rules.reload_settings() {
            self.home = home;
            let config = self.home.config();
            self.disk.set_keep_free(config.storage.keep_free);
            let terms = Input::TermsChanged(config.provide.terms());
            effects.extend(self.handle(terms));
        }
        effects.extend(self.report_equipment());
        effects
    }

    fn report_equipment(&mut self) -> Vec<Effect> {
        if let Some(bytes) = self.disk.space().keep_free() {
            let folders = self.compute.native().runner().folders();
            folders.set_bounds(bytes, self.home.config().storage.chosen_quota());
        }
        let config = self.home.config();
        let equipment = Equipment {
            speed: *CORE_SPEED,
            labels: config.provide.labels.clone(),
            own: config.own_resources(),
            platform: PLATFORM.clone(),
            can_mount: self.grants.can_mount(),
        };
        if equipment == *self.peer.capacity().equipment() {
            return Vec::new();
        }
        self.handle(Input::EquipmentChanged(equipment))
    }

    /// Passes the current verdict on. The caller has to carry out the returned effects.
    pub(super) fn enforce_rules(&mut self) -> Vec<Effect> {
        let config = self.home.config();
        let activity = self.services.activity();
        if activity.needs_network {
            self.rules.stay_online();
        }
        let changes = self
            .rules
            .enforce(&self.peer, config, activity.needs_seclusion);
        self.owner_log.on_pause(self.rules.device().report().paused);
        // Services read the slots from the protocol, so that learns of them first.
        let mut effects = self.apply_rules(changes);
        let pause = self.rules.device().verdict().pause;
        let owners_word = (self.home.config(), self.grants.rows());
        let changes = self.services.enforce(&self.peer, owners_word, pause);
        effects.extend(self.apply_rules(changes));
        effects
    }

    fn apply_rules(&mut self, changes: Vec<Input>) -> Vec<Effect> {
        let mut effects = Vec::new();
        for input in changes {
            effects.extend(self.handle(input));
            // The inputs of returned tasks need not be downloaded any more.
            self.compute.stop_needless_fetches(&self.peer);
        }
        effects
    }

    pub(super) async fn locate(&mut self, peer: PeerId, address: &Multiaddr) {
        let place = self.measuring.atlas.place(address);
        if place != self.peer.measures().factors(&peer).place {
            self.tell(measures::Input::Located(peer, place)).await;
        }
    }

    pub(super) async fn locate_all(&mut self) {
        let files = &self.home.config().measure.address_files;
        if self.measuring.atlas.follow(files).await {
            for neighbour in self.mesh.network().peers().await.unwrap_or_default() {
                self.locate(neighbour.peer, &neighbour.address).await;
            }
        }
    }

    /// Acts on the last round of chores, and begins the next one if it cannot wait.
    async fn check_folder(&mut self) {
        let storage = &self.home.config().storage;
        if let Some(chores) = self.disk.take_chores(self.clock.now(), &self.peer, storage) {
            for (job, bytes) in chores.synced {
                self.tell(compute::Input::ResultsSynced { job, bytes })
                    .await;
            }
            // Thousands of small jobs can pass between two checkpoints.
            for job in housekeeping::forgettable(&self.peer, self.compute.results()) {
                self.peer.forget(&job);
            }
            for (item, why) in chores.due {
                self.remove(item, why).await;
            }
        }
        if self.disk.needs_chores(&self.peer) {
            self.disk
                .begin_chores(&self.home, &self.peer, self.compute.results());
        }
    }

    async fn remove(&mut self, item: Item, why: Why) {
        match item {
            Item::Unfetched(job) | Item::Fetched(job) => {
                retention::log_removal(&job, why);
                let command = Command::Release { job, remove: true };
                let input = self.commands.open(command.into(), None);
                self.tell(input).await;
            }
            Item::Document(name) => {
                let dir = self.home.dir().to_owned();
                spawn_blocking(move || {
                    if let Err(error) = retention::remove_document(&dir, &name, why) {
                        tracing::debug!(%error, "failed to remove an old document");
                    }
                });
            }
        }
    }

    /// Tells the protocol which results of finished jobs the start has not found.
    pub(super) async fn report_losses(&mut self) {
        let losses = self.compute.results().losses().all().clone();
        for (job, loss) in losses {
            tracing::warn!("{}", loss.finding(&job).text);
            self.tell(loss.input(job)).await;
        }
    }

    /// Tells the protocol whether this device has what work takes. specs/protocol/journal.md §7.
    pub(super) async fn check_room(&mut self) -> Result<(), LoopError> {
        self.disk.measure(self.home.config().storage.quota);
        let is_short = self.disk.space().is_full() || self.compute.is_short();
        let has_changed = is_short != self.peer.capacity().is_disk_full();
        if has_changed {
            self.tell(Input::DiskFull(is_short)).await;
        }
        // Without descriptors, a new process would end at once.
        if !is_short && probe_descriptors().is_ok() && self.disk.recover_space(has_changed).await {
            return Err(LoopError::DiskHasRoom);
        }
        Ok(())
    }

    pub(super) async fn run_housekeeping(&mut self) {
        self.disk.save_hints(self.mesh.network());
        self.save_notes();
        // If the journal is damaged, the jobs are unknown. Sweeping would then delete claims that
        // are still needed.
        if !self.disk.is_journal_broken() {
            self.compute.sweep_claims(self.peer.jobs());
            let is_full = self.disk.space().is_full();
            self.compute.tidy_folders(&self.peer, &self.grants, is_full);
        }
        self.compute.stop_needless_fetches(&self.peer);
        self.owner_log.look(&self.peer);
        for peer in Vec::from_iter(self.peer.peers().copied()) {
            self.ask_debtor(peer);
        }
        self.measuring.save_if_due(&self.peer);
        self.grants
            .save_hours(&self.peer, self.compute.native().runner());
        self.grants.retry_lending();
        self.tell(Input::WallClock(now())).await;
        self.disk
            .begin_chores(&self.home, &self.peer, self.compute.results());
        self.report_mesh().await;
    }

    /// Brings the protocol, the services and the network up to date with each other.
    pub(super) async fn report_mesh(&mut self) {
        for input in self.services.report(self.home.config()) {
            self.tell(input).await;
        }
        self.mesh
            .note_partners(
                &self.peer,
                self.home.config().frugal,
                self.services.activity().partners,
            )
            .await;
        self.services.relay().configure(self.home.config()).await;
        let mesh = self.mesh.report().await;
        self.tell(mesh).await;
    }
}
