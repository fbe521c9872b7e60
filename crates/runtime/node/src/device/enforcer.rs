//! Enforces the owner's rules and settings on the protocol, the sandbox and the network.
//! specs/protocol/device.md §5.

use super::{Device, recorder::Recorder, settings::Settings};
use crate::{blobs::Exchange, compute::ahead::AheadOfNeed};
use pocketmesh_api::{self as api, Answer, Failure, Finding, SetMode, reason};
use pocketmesh_device::{Due, Reason};
use pocketmesh_home::{Config, Home, space};
use pocketmesh_network::Handle;
use pocketmesh_protocol::{Input, Peer};
use pocketmesh_sandbox::Executor;
use pocketmesh_types::{NoBidReason, PeerId};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::sync::oneshot;

/// How often a frugal device is checked while nothing happens on it. *Guess*.
const CHECK_IDLE: Duration = Duration::from_secs(15);

/// Android looks for busy processes to kill every five minutes. A task of this length seldom meets
/// that moment, and then loses little.
const SHORT_TASK: Duration = Duration::from_secs(60);

/// Takes the answer to a question about the rules.
pub type RulesReply = oneshot::Sender<Answer<api::Rules>>;

/// Acts on the verdict of a [`Device`], and on changes of the [`Settings`].
pub struct Enforcer {
    device: Device,
    recorder: Recorder,
    settings: Settings,
    /// Requests that wait for the sensors.
    replies: Vec<RulesReply>,
    network: Handle,
    exchange: Exchange,
    executor: Arc<dyn Executor>,
    ahead: AheadOfNeed,
}

impl Enforcer {
    pub fn new(
        device: Device,
        settings: Settings,
        network: Handle,
        exchange: Exchange,
        executor: Arc<dyn Executor>,
        ahead: AheadOfNeed,
    ) -> Self {
        Self {
            recorder: Recorder::start(&settings.dir(), &device),
            device,
            settings,
            replies: Vec::new(),
            network,
            exchange,
            executor,
            ahead,
        }
    }

    /// The time from one check of the device to the next.
    pub fn check_interval(&self, peer: &Peer, config: &Config) -> Duration {
        let may_rest = config.frugal
            && !has_leases(peer)
            && !self.has_own_work(peer)
            && !self.device.lingers()
            && !self.exchange.is_serving();
        if may_rest {
            CHECK_IDLE
        } else {
            space::CHECK_EVERY
        }
    }

    /// Returns the folder with its new configuration, if the file has changed and is valid.
    pub fn reload_settings(&mut self) -> Option<Home> {
        let home = self.settings.reload()?;
        self.executor
            .set_cpu_share(home.config().rules.cpu_usage_limit);
        self.ahead.interrupt();
        Some(home)
    }

    /// Begins to read the sensors.
    pub fn read(&mut self, config: &Config) {
        self.device.read(&config.rules, Due::ALL);
    }

    pub fn read_if_due(&mut self, peer: &Peer, config: &Config) {
        self.device.read_if_due(&config.rules, has_leases(peer));
    }

    /// Completes when a reading has ended. It is safe to cancel.
    pub async fn has_read(&mut self) {
        self.device.has_read().await;
    }

    /// The owner asks what the rules allow, and may change the mode. The change holds at once. The
    /// reply waits for [`answer`](Self::answer), and so for fresh readings.
    pub fn on_request(&mut self, change: Option<SetMode>, reply: RulesReply) {
        self.recorder.on_look();
        if let Some(Err(error)) = change.map(|change| self.device.set_mode(change)) {
            let message = format!("the mode holds only until the daemon stops: {error}");
            // The caller may have disconnected.
            let _ = reply.send(Err(Failure::internal(message)));
        } else {
            self.replies.retain(|reply| !reply.is_closed());
            self.replies.push(reply);
        }
    }

    pub fn answer(&mut self) {
        for reply in std::mem::take(&mut self.replies) {
            // The caller may have disconnected.
            let _ = reply.send(Ok(self.report()));
        }
    }

    /// What the rules allow, by the last readings.
    pub fn report(&self) -> api::Rules {
        let mut rules = api::Rules {
            config_error: self.settings.error(),
            needs_restart: self.settings.needing_restart(),
            ..self.device.report()
        };
        if self.executor.has_failed_self_test() {
            rules.paused = Some(reason::device::SELF_TEST_FAILED.finding());
        }
        rules
    }

    /// Warns a phone's owner if Android keeps killing the daemon or its tasks.
    pub fn frequent_kills(&self, config: &Config) -> Option<Finding> {
        let kills = self.recorder.frequent_kills().filter(|_| config.frugal)?;
        Some(reason::device::OFTEN_KILLED.saying(format!(
            "the system has killed the daemon or a task {kills} times in a day, so this device \
             takes only tasks of about a minute"
        )))
    }

    pub fn device(&self) -> &Device {
        &self.device
    }

    /// Connects a device that its rules keep offline, for a few seconds.
    pub fn stay_online(&mut self) {
        self.device.stay_online();
    }

    /// Passes the current verdict to the network, and returns what is news to the protocol.
    /// While a researcher's program reads private data, the device `is_secluded`, and runs no task.
    pub fn enforce(&mut self, peer: &Peer, config: &Config, is_secluded: bool) -> Vec<Input> {
        self.device.count(self.network.traffic());
        let (_, running) = peer.load();
        self.recorder
            .check(&self.device, running > 0, self.executor.kills());
        let verdict = self.device.verdict();
        let capacity = peer.capacity();
        let has_own_work = self.has_own_work(peer);
        // A lease counts only until its tasks are returned. Otherwise a requester could keep this
        // device on a metered network by never acknowledging a result.
        if has_own_work || (has_leases(peer) && (capacity.slots() > 0 || verdict.is_in_doubt)) {
            self.device.stay_online();
        }
        self.network
            .set_rules(self.device.network_rules(peer, config, has_own_work));
        let serves_strangers = verdict.pause.is_none() && !config.provide.private;
        let only = peer.admission().lacks_mesh.then(|| known_devices(peer));
        self.exchange.serve_strangers(serves_strangers, only);
        self.rule_machine_code(peer, config, is_secluded);

        let is_finishing = verdict.pause == Some(Reason::Finish);
        let is_faulty = self.executor.has_failed_self_test();
        let may_run = (verdict.pause.is_none() || is_finishing) && !is_secluded && !is_faulty;
        let slots = if may_run { self.settings.slots() } else { 0 };
        // A device that offers nothing has no reason to speak of its battery.
        let pause = verdict.pause.filter(|_| self.settings.slots() > 0);
        let reason = if is_faulty {
            NoBidReason::OtherProfile
        } else {
            pause.map_or(NoBidReason::Paused, Reason::disclosed)
        };
        let short_pause = self.short_pause(config, is_secluded);
        let task_time = self.frequent_kills(config).map(|_| SHORT_TASK);
        let changes = [
            (task_time != capacity.task_time()).then_some(Input::TaskTime(task_time)),
            // This comes first, because it decides what becomes of tasks that lose their slots.
            (short_pause != capacity.short_pause()).then_some(Input::ShortPause(short_pause)),
            (reason != capacity.pause_reason()).then_some(Input::PauseReason(reason)),
            (slots != capacity.reported_slots()).then_some(Input::DeviceChanged { slots }),
            (is_finishing != capacity.is_finishing()).then_some(Input::Finishing(is_finishing)),
        ];
        changes.into_iter().flatten().collect()
    }

    /// Decides whether the runtimes may be downloaded, and whether now is the time to prepare them.
    fn rule_machine_code(&mut self, peer: &Peer, config: &Config, is_secluded: bool) {
        let verdict = self.device.verdict();
        let download = (!verdict.is_offline).then(|| self.exchange.download_from_neighbours());
        self.ahead.code().download_with(download);
        let has_clients = peer
            .peers()
            .any(|it| !config.provide.private || peer.is_member(it));
        let is_offered = verdict.pause.is_none() && peer.capacity().slots() > 0 && has_clients;
        let is_busy = is_secluded
            || has_leases(peer)
            || self.has_own_work(peer)
            || self.executor.compiling().is_some();
        if is_offered && !is_busy && !config.frugal {
            self.ahead.on_idle(config, peer.admission());
        } else {
            self.ahead.interrupt();
        }
    }

    /// How long begun tasks may stay suspended while the device has no slots.
    fn short_pause(&self, config: &Config, is_secluded: bool) -> Duration {
        let longest = config.provide.short_pause.0;
        if !is_secluded && self.settings.slots() > 0 && self.device.lets_tasks_wait(longest) {
            longest
        } else {
            Duration::ZERO
        }
    }

    /// Saves today's traffic and the log, before the daemon stops.
    pub fn save_count(&mut self) {
        self.device.count(self.network.traffic());
        self.device.save_count();
        self.recorder.stop();
    }

    fn has_own_work(&self, peer: &Peer) -> bool {
        !peer.jobs().are_over() || self.exchange.fetches_for_owner()
    }
}

/// The fleet, and the devices that the owner trusts.
fn known_devices(peer: &Peer) -> BTreeSet<PeerId> {
    let members = peer.fleet().listed().map(|member| member.peer);
    let trusted = peer.consent().trusted().iter().copied();
    members.chain(trusted).collect()
}

fn has_leases(peer: &Peer) -> bool {
    let (leases, _) = peer.load();
    leases > 0
}
