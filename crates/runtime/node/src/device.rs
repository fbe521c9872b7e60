//! Keeps the owner's rules up to date: reads the sensors when they are due, counts traffic, and
//! saves what a restart must not lose. [`Enforcer`] acts on the verdict. specs/protocol/device.md.

mod enforcer;
mod recorder;
pub mod settings;
pub mod words;

pub use enforcer::{Enforcer, RulesReply};
pub use recorder::read_device_log;

use crate::clock::Clock;
use pocketmesh_api::{self as api, SetMode, reason};
use pocketmesh_device::{Due, Readings, Reason, Rules, Saved, State, Verdict, sensors};
use pocketmesh_home::{Config, Home, layout};
use pocketmesh_host::LINGER;
use pocketmesh_io::{OnDamage, Spawned, StateFile, now, source_ip, spawn};
use pocketmesh_network::{self as network, Participation, Traffic};
use pocketmesh_protocol::Peer;
use pocketmesh_types::{Instant, mode::Mode};
use std::{io, net::IpAddr, time::Duration};

/// Each direction needs at least this long for the rest of the daily limit: two checks. So both
/// together cannot overshoot it between one check and the next.
const REST_SECONDS: u64 = 2 * pocketmesh_home::space::CHECK_EVERY.as_secs();
/// The rate for the very last bytes, which would otherwise take forever. *Guess*.
const REST_BYTES_PER_SECOND_MIN: u64 = 128 << 10;
const DAMAGE_REMEDY: &str = layout::DEVICE.checks[0].remedy;

/// The owner's rules, with their sensors and their file.
pub struct Device {
    state: State,
    clock: Clock,
    file: StateFile<Saved>,
    /// The reading that is under way, with its rules. A stuck sensor must not block the loop.
    reading: Option<Spawned<(Rules, Readings)>>,
    /// The network's totals when they were last counted: beyond and within the home network.
    counted: [u64; 2],
    online_until: Instant,
}

/// What the rules of a data folder would allow now. It needs no daemon, and changes nothing.
pub async fn inspect_rules(home: &Home) -> api::Rules {
    Device::open(home).await.report()
}

/// Whether this device introduces and relays members even while it runs none of their tasks.
pub fn connects_members(peer: &Peer, config: &Config) -> bool {
    peer.membership().is_some() && config.provide.members && !config.frugal
}

impl Device {
    /// Loads the saved state and reads the sensors, so that the rules hold for the first byte.
    pub async fn open(home: &Home) -> Self {
        let on_damage = OnDamage::Restrict {
            value: paused,
            remedy: DAMAGE_REMEDY,
        };
        let file = StateFile::new(home.device_state(), on_damage);
        let mut state = State::new(file.load().unwrap_or_else(|_| paused()));
        let rules = &home.config().rules;
        let readings = read(rules.clone(), Due::ALL, Readings::default()).await;
        state.on_readings(Instant::default(), rules, readings);
        Self {
            state,
            clock: Clock::start(),
            file,
            reading: None,
            counted: [0; 2],
            online_until: Instant::default(),
        }
    }

    /// Begins to read the sensors, in place of a reading that is under way.
    pub fn read(&mut self, rules: &Rules, due: Due) {
        let rules = rules.clone();
        let reading = read(rules.clone(), due, self.state.readings().clone());
        let task = spawn(async move { (rules, reading.await) });
        if let Some(older) = self.reading.replace(task) {
            older.abort();
        }
    }

    /// Begins to read the sensors if the readings are old, or were taken for other rules.
    pub fn read_if_due(&mut self, rules: &Rules, is_working: bool) {
        let now = self.clock.now();
        if self.reading.is_none()
            && let Some(due) = self.state.due(now, rules, &addresses(rules), is_working)
        {
            self.read(rules, due);
        }
    }

    /// Completes when a reading has ended. It is safe to cancel.
    pub async fn has_read(&mut self) {
        let Some(reading) = &mut self.reading else {
            return std::future::pending().await;
        };
        if let Ok((rules, readings)) = reading.await {
            self.state.on_readings(self.clock.now(), &rules, readings);
        }
        self.reading = None;
    }

    /// Counts the traffic since the last call. Saves the count at each percent of the daily limit:
    /// a crash forgets little, and an idle device writes nothing.
    pub fn count(&mut self, traffic: Traffic) {
        let beyond = (traffic.sent + traffic.received).saturating_sub(traffic.at_home);
        let before = self.percent_left();
        let [old_beyond, old_at_home] = self.counted;
        self.counted = [beyond.max(old_beyond), traffic.at_home];
        let new = beyond.saturating_sub(old_beyond);
        self.state
            .on_traffic(now(), new, traffic.at_home - old_at_home);
        if self.percent_left() != before {
            self.save_count();
        }
    }

    fn percent_left(&self) -> Option<u64> {
        let percent = self.state.rules().daily_xfer_limit?.0.div_ceil(100);
        Some(self.state.traffic_left(now())?.div_ceil(percent))
    }

    /// Saves today's traffic. A failure is no reason to stop the daemon.
    pub fn save_count(&self) {
        if let Err(error) = self.file.save(&self.state.saved()) {
            tracing::warn!(%error, "failed to save today's traffic");
        }
    }

    /// Sets the mode and saves it. If that fails, the mode holds until the daemon stops.
    pub fn set_mode(&mut self, change: SetMode) -> io::Result<()> {
        let until = change
            .duration_ms
            .map(|ms| now() + Duration::from_millis(ms));
        self.state.set_mode(change.mode, until);
        self.file.overwrite(&self.state.saved())
    }

    /// Says that the saved mode is lost, until the owner has chosen one again.
    pub fn damage(&self) -> Option<api::Finding> {
        let path = self.file.check().err()?.path;
        let text = format!(
            "{} is damaged, so this device starts paused",
            path.display()
        );
        Some(api::Finding::new(
            reason::damage::MODE_DAMAGED,
            text,
            DAMAGE_REMEDY,
        ))
    }

    /// Keeps the device connected for [`LINGER`], whatever the rules say.
    pub fn stay_online(&mut self) {
        self.online_until = self.clock.now() + LINGER;
    }

    /// Whether that time still runs.
    pub fn lingers(&self) -> bool {
        self.clock.now() < self.online_until
    }

    /// What the device may do now.
    pub fn verdict(&self) -> Verdict {
        self.state.verdict(now())
    }

    /// The rule on traffic, heat, power or hours that holds now. `provide never` is none: it
    /// concerns only work for others.
    pub fn background_pause(&self) -> Option<Reason> {
        let reasons = self.state.reasons(now()).into_iter();
        reasons
            .filter(|reason| (Reason::DailyLimit..=Reason::Hours).contains(reason))
            .min()
    }

    /// Whether begun tasks may wait for the end of the current pause, if they wait for at most
    /// `longest`. specs/protocol/device.md §5.
    pub fn lets_tasks_wait(&self, longest: Duration) -> bool {
        let now = now();
        let verdict = self.state.verdict(now);
        match verdict.pause {
            _ if verdict.is_in_doubt => true,
            // No heartbeat could leave, so the requester would give the tasks to others.
            _ if verdict.is_offline => false,
            Some(Reason::Never) => self
                .state
                .mode_ends(now)
                .is_some_and(|end| end <= now + longest),
            // The first lasts long, and the others ask for the tasks' memory.
            Some(Reason::Hours | Reason::ExclusiveApp | Reason::MemoryPressure) => false,
            _ => true,
        }
    }

    /// What the network may do now. The daily limit does not slow the owner's own work down.
    pub fn network_rules(
        &self,
        peer: &Peer,
        config: &Config,
        has_own_work: bool,
    ) -> network::Rules {
        let verdict = self.verdict();
        let spares_device = || {
            self.background_pause()
                .is_some_and(|it| it != Reason::Hours)
        };
        let participation = match verdict.pause {
            None if !config.provide.private => Participation::Full,
            Some(_) if verdict.is_offline && !self.lingers() => Participation::Offline,
            _ if connects_members(peer, config) && !spares_device() => Participation::Full,
            _ => Participation::OwnJobs,
        };
        let left = self.state.traffic_left(now()).filter(|_| !has_own_work);
        let pace = left.map(|left| (left / REST_SECONDS).max(REST_BYTES_PER_SECOND_MIN));
        let rules = self.state.rules();
        let [upload, download] = [rules.max_bytes_sec_up, rules.max_bytes_sec_down]
            .map(|limit| limit.map(|limit| limit.0).into_iter().chain(pace).min());
        network::Rules {
            upload,
            download,
            traffic_max: left.map(|left| self.counted[0].saturating_add(left)),
            fills_uplink: !rules.yield_uplink,
            saves_data: verdict.is_offline,
            participation,
        }
    }

    /// The verdict and the readings, for the owner.
    pub fn report(&self) -> api::Rules {
        let wall = now();
        let verdict = self.state.verdict(wall);
        api::Rules {
            mode: self.state.mode(wall),
            until: self.state.mode_ends(wall),
            paused: words::pause(verdict, self.state.mode_ends(wall)),
            offline: verdict.is_offline,
            checks: words::checks(&self.state, wall),
            traffic_today: self.state.traffic(wall),
            ..api::Rules::default()
        }
    }
}

async fn read(rules: Rules, due: Due, last: Readings) -> Readings {
    // If the network changes during the reading, the next check notices that.
    let addresses = addresses(&rules);
    let due = Due {
        network: due.network || addresses != last.addresses,
        ..due
    };
    Readings {
        addresses,
        ..sensors::read(rules, due, last).await
    }
}

fn addresses(rules: &Rules) -> Vec<IpAddr> {
    if rules.need_network() {
        source_ip::on_default_routes()
    } else {
        Vec::new()
    }
}

/// The state that replaces a damaged one, which may have said `provide never`.
fn paused() -> Saved {
    let mut state = State::new(Saved::default());
    state.set_mode(Mode::Never, None);
    state.saved()
}
