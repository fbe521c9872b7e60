//! Checks the device at regular times, and enforces the owner's rules and settings on the protocol,
//! the sandbox and the network. specs/device.md §5.

use super::{Driver, LoopError};
use crate::disk::space;
use pocketmesh_api::{self as api, Answer, Failure, SetMode};
use pocketmesh_device::Reason;
use pocketmesh_protocol::{Effect, Input, compute};
use pocketmesh_types::NoBidReason;
use std::time::Duration;
use tokio::sync::oneshot;

/// How often a frugal device is checked while nothing happens on it. *Guess*.
const CHECK_IDLE: Duration = Duration::from_secs(15);

/// Takes the answer to a question about the rules.
pub type RulesReply = oneshot::Sender<Answer<api::Rules>>;

impl Driver {
    /// The time from one check of the device to the next.
    pub(super) fn check_interval(&self) -> Duration {
        let may_rest = self.home.config().frugal
            && !self.has_leases()
            && !self.has_own_work()
            && !self.device.lingers()
            && !self.exchange.is_serving();
        if may_rest {
            CHECK_IDLE
        } else {
            space::CHECK_EVERY
        }
    }

    /// Checks the running tasks, the configuration, the rules and the disk.
    pub(super) async fn check_device(&mut self) -> Result<(), LoopError> {
        self.tell(compute::Input::ProcessorTime(self.runner.processor_times()))
            .await?;
        let mut effects = self.reload_settings();
        self.device
            .read_if_due(&self.home.config().rules, self.has_leases());
        effects.extend(self.enforce_rules());
        self.perform(effects).await?;
        self.check_folder().await?;
        self.check_disk().await?;
        self.use_room();
        Ok(())
    }

    /// The owner asks what the rules allow, and may change the mode. The change holds at once. The
    /// answer waits for fresh readings.
    pub(super) fn on_rules_request(
        &mut self,
        change: Option<SetMode>,
        reply: RulesReply,
    ) -> Vec<Effect> {
        if let Some(Err(error)) = change.map(|change| self.device.set_mode(change)) {
            let message = format!("the mode holds only until the daemon stops: {error}");
            // The caller may have disconnected.
            let _ = reply.send(Err(Failure::internal(message)));
        } else {
            self.rules_replies.retain(|reply| !reply.is_closed());
            self.rules_replies.push(reply);
        }
        let mut effects = self.reload_settings();
        self.device.read(&self.home.config().rules);
        effects.extend(self.enforce_rules());
        effects
    }

    pub(super) async fn on_readings(&mut self) -> Result<(), LoopError> {
        let effects = self.enforce_rules();
        self.perform(effects).await?;
        for reply in std::mem::take(&mut self.rules_replies) {
            // The caller may have disconnected.
            let _ = reply.send(Ok(self.rules()));
        }
        Ok(())
    }

    /// What the rules allow, by the last readings.
    pub fn rules(&self) -> api::Rules {
        api::Rules {
            config_error: self.settings.error(),
            needs_restart: self.settings.needing_restart(),
            ..self.device.report()
        }
    }

    fn reload_settings(&mut self) -> Vec<Effect> {
        let Some(home) = self.settings.reload() else {
            return Vec::new();
        };
        self.home = home;
        let config = self.home.config();
        self.space.set_keep_free(config.storage.keep_free);
        self.executor.set_cpu_share(config.rules.cpu_usage_limit);
        let terms = Input::TermsChanged(config.provide.terms());
        let admission = Input::AdmissionChanged(config.admission());
        let mut effects = self.peer.handle(self.clock.now(), admission);
        effects.extend(self.peer.handle(self.clock.now(), terms));
        effects
    }

    /// Passes the current verdict on. The caller has to carry out the returned effects.
    pub(super) fn enforce_rules(&mut self) -> Vec<Effect> {
        self.device.count(self.network.traffic());
        let verdict = self.device.verdict();
        let capacity = self.peer.capacity();
        // A lease counts only until its tasks are returned. Otherwise a requester could keep this
        // device on a metered network by never acknowledging a result.
        if self.has_own_work() || (self.has_leases() && capacity.slots() > 0) {
            self.device.stay_online();
        }
        self.network
            .set_rules(self.device.network_rules(self.has_own_work()));
        self.exchange.serve_strangers(verdict.pause.is_none());
        self.owner_log.on_pause(self.device.report().paused);

        let is_finishing = verdict.pause == Some(Reason::Finish);
        let may_run = verdict.pause.is_none() || is_finishing;
        let slots = if may_run { self.settings.slots() } else { 0 };
        // A device that offers nothing has no reason to speak of its battery.
        let pause = verdict.pause.filter(|_| self.settings.slots() > 0);
        let reason = pause.map_or(NoBidReason::Paused, Reason::disclosed);
        let changes = [
            (reason != capacity.pause_reason()).then_some(Input::PauseReason(reason)),
            (slots != capacity.reported_slots()).then_some(Input::DeviceChanged { slots }),
            (is_finishing != capacity.is_finishing()).then_some(Input::Finishing(is_finishing)),
        ];
        let mut effects = Vec::new();
        for input in changes.into_iter().flatten() {
            effects.extend(self.peer.handle(self.clock.now(), input));
            // The inputs of returned tasks need not be downloaded any more.
            self.exchange.retain(&self.peer.awaited());
        }
        effects
    }

    fn has_leases(&self) -> bool {
        let (leases, _) = self.peer.load();
        leases > 0
    }

    fn has_own_work(&self) -> bool {
        !self.peer.jobs().are_over() || self.exchange.fetches_for_owner()
    }
}
