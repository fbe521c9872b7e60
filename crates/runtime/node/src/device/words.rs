//! The rules and their verdict, in words that the owner of a phone knows.

use pocketmesh_api::{Finding, RuleCheck, reason::device};
use pocketmesh_device::{Idle, Readings, Reason, Rules, State, TimeOfDay, Verdict};
use pocketmesh_types::{UnixTime, size::Size, text::span};

/// Explains why the device accepts no work, if that is so. `mode_ends` is the end of a temporary
/// mode.
pub fn pause(verdict: Verdict, mode_ends: Option<UnixTime>) -> Option<Finding> {
    let mut finding = of_rule(verdict.pause?);
    if verdict.pause == Some(Reason::Never) && mode_ends.is_some() {
        finding.text = "you have asked for a break".into();
        finding.remedy = "wait, or end it now with `pocketmesh provide auto`".into();
    }
    if verdict.is_ending {
        finding.remedy = "that has just changed: wait a minute".into();
    }
    Some(finding)
}

/// Explains a rule that stops the device.
pub fn of_rule(reason: Reason) -> Finding {
    let declared = match reason {
        Reason::Never => device::NEVER,
        Reason::DailyLimit => device::DAILY_LIMIT,
        Reason::Metered => device::METERED,
        Reason::NetworkUnknown => device::NETWORK_UNKNOWN,
        Reason::BatteryHot => device::BATTERY_HOT,
        Reason::CpuHot => device::CPU_HOT,
        Reason::OnBattery => device::ON_BATTERY,
        Reason::PowerUnknown => device::POWER_UNKNOWN,
        Reason::BatteryLow => device::BATTERY_LOW,
        Reason::Hours => device::HOURS,
        Reason::ExclusiveApp => device::EXCLUSIVE_APP,
        Reason::UserActive => device::USER_ACTIVE,
        Reason::NeverIdle => device::NEVER_IDLE,
        Reason::CpuBusy => device::CPU_BUSY,
        Reason::MemoryPressure => device::MEMORY_PRESSURE,
        Reason::Finish => device::FINISH,
    };
    declared.finding()
}

/// Each rule that is switched on, beside its current value.
pub fn checks(state: &State, wall: UnixTime) -> Vec<RuleCheck> {
    let mut checks = Checks::default();
    checks.add_power(state.rules(), state.readings());
    checks.add_activity(state.rules(), state.readings(), wall);
    checks.add_limits(state.rules(), state.readings(), Size(state.traffic(wall)));
    let reasons = state.reasons(wall).into_iter();
    let blocking: Vec<_> = reasons.filter_map(setting_behind).collect();
    for check in &mut checks.0 {
        check.blocks = blocking.contains(&check.setting.as_str());
    }
    checks.0
}

/// The rule that causes a pause for this reason.
fn setting_behind(reason: Reason) -> Option<&'static str> {
    Some(match reason {
        Reason::DailyLimit => "daily_xfer_limit",
        Reason::Metered | Reason::NetworkUnknown => "network_wifi_only",
        Reason::BatteryHot => "battery_max_temperature",
        Reason::CpuHot => "cpu_max_temperature",
        Reason::OnBattery | Reason::PowerUnknown => "run_on_batteries",
        Reason::BatteryLow => "battery_charge_min_pct",
        Reason::Hours => "start_hour",
        Reason::ExclusiveApp => "exclusive_apps",
        Reason::UserActive | Reason::NeverIdle => "run_if_user_active",
        Reason::CpuBusy => "suspend_cpu_usage",
        Reason::MemoryPressure => "suspend_memory_pressure",
        Reason::Never | Reason::Finish => return None,
    })
}

#[derive(Default)]
struct Checks(Vec<RuleCheck>);

impl Checks {
    fn add(&mut self, setting: &str, rule: impl Into<String>, now: Option<impl Into<String>>) {
        self.0.push(RuleCheck {
            setting: setting.into(),
            rule: rule.into(),
            now: now.map(Into::into),
            blocks: false,
        });
    }

    fn add_power(&mut self, rules: &Rules, readings: &Readings) {
        let battery = readings.battery;
        if !rules.run_on_batteries {
            let now = either(battery.is_plugged, "plugged in", "on battery");
            self.add("run_on_batteries", "only when plugged in", now);
        }
        if let Some(limit) = rules.battery_charge_min_pct {
            let rule = format!("battery at least {limit} % full");
            let now = battery.charge.map(percent).map(|charge| {
                if battery.has_stopped_charging && battery.is_plugged == Some(true) {
                    charge + ", and it charges no further"
                } else {
                    charge
                }
            });
            self.add("battery_charge_min_pct", rule, now);
        }
        if let Some(limit) = rules.battery_max_temperature {
            let rule = format!("battery at most {limit} °C");
            self.add(
                "battery_max_temperature",
                rule,
                battery.temperature.map(celsius),
            );
        }
        if let Some(limit) = rules.cpu_max_temperature {
            let rule = format!("processor at most {limit} °C");
            self.add(
                "cpu_max_temperature",
                rule,
                readings.cpu_temperature.map(celsius),
            );
        }
    }

    fn add_activity(&mut self, rules: &Rules, readings: &Readings, wall: UnixTime) {
        if rules.has_hours() {
            let minutes = readings.local_minutes(wall);
            let zone = readings.utc_offset.map_or(" UTC", |_| "");
            let now = format!("{:02}:{:02}{zone}", minutes / 60 % 24, minutes % 60);
            let mut rule = match (rules.start_hour, rules.end_hour) {
                (start, end) if start == end => "at any hour".into(),
                (TimeOfDay::END, TimeOfDay::START) => "at no hour".into(),
                (start, end) => format!("only from {start} to {end}"),
            };
            if !rules.day_prefs.is_empty() {
                rule += ", except on the days in `day_prefs`";
            }
            self.add("start_hour", rule, Some(now));
        }
        if !rules.run_if_user_active {
            let rule = format!("only when unused for {}", span(rules.idle_time_to_run.0));
            let now = readings.idle.map(|idle| match idle {
                Idle::For(time) if time > rules.idle_time_to_run.0 => "unused",
                Idle::For(_) => "in use",
                Idle::Never => "never reported as unused",
            });
            self.add("run_if_user_active", rule, now);
        }
        if !rules.exclusive_apps.is_empty() {
            let rule = format!("not beside {}", rules.exclusive_apps.join(", "));
            let apps = readings.apps.as_ref();
            let now = apps.map(|apps| format!("{} runs", apps.first().map_or("none", |app| app)));
            self.add("exclusive_apps", rule, now);
        }
        if let Some(limit) = rules.suspend_cpu_usage {
            let rule = format!("other programs use at most {limit} % of the processor");
            let usage = readings.cpu_usage;
            let pending = usage.has_begun().then(|| "not measured yet".to_owned());
            self.add(
                "suspend_cpu_usage",
                rule,
                usage.percent().map(percent).or(pending),
            );
        }
        if let Some(limit) = rules.suspend_memory_pressure {
            let rule = format!("programs wait for memory at most {limit} % of the time");
            self.add(
                "suspend_memory_pressure",
                rule,
                readings.memory_pressure.map(percent),
            );
        }
    }

    fn add_limits(&mut self, rules: &Rules, readings: &Readings, traffic: Size) {
        const IN_FORCE: Option<&str> = Some("in force");
        if rules.network_wifi_only {
            let now = either(
                readings.is_metered,
                "mobile data or metered",
                "Wi-Fi or cable",
            );
            self.add("network_wifi_only", "only on Wi-Fi or cable", now);
        }
        if let Some(limit) = rules.daily_xfer_limit {
            let rule = format!("at most {limit} of data a day");
            self.add("daily_xfer_limit", rule, Some(format!("{traffic} so far")));
        }
        if let Some(limit) = rules.max_bytes_sec_up {
            self.add(
                "max_bytes_sec_up",
                format!("upload at most {limit}/s"),
                IN_FORCE,
            );
        }
        if let Some(limit) = rules.max_bytes_sec_down {
            self.add(
                "max_bytes_sec_down",
                format!("download at most {limit}/s"),
                IN_FORCE,
            );
        }
        if rules.cpu_usage_limit < 100 {
            let rule = format!(
                "at most {} % of a core for each task",
                rules.cpu_usage_limit
            );
            self.add("cpu_usage_limit", rule, IN_FORCE);
        }
    }
}

fn either(value: Option<bool>, yes: &'static str, no: &'static str) -> Option<&'static str> {
    value.map(|value| if value { yes } else { no })
}

fn percent(value: u8) -> String {
    format!("{value} %")
}

fn celsius(value: u8) -> String {
    format!("{value} °C")
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::Instant;

    #[test]
    fn every_broken_rule_is_marked() {
        let rules = Rules {
            run_on_batteries: false,
            network_wifi_only: true,
            battery_charge_min_pct: Some(90),
            ..Rules::default()
        };
        let mut state = State::default();
        state.on_readings(Instant::default(), &rules, Readings::default());
        let checks = checks(&state, UnixTime(0));
        let blocking = checks.iter().filter(|check| check.blocks);
        let settings: Vec<_> = blocking.map(|check| &check.setting).collect();
        assert_eq!(settings, ["run_on_batteries", "network_wifi_only"]);
    }
}
