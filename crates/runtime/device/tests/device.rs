//! The verdict in virtual time, and the sensors on a fake sysfs. specs/protocol/device.md.
//!
//! `bin/pocketmesh/tests/mesh/rules.rs` follows each rule from its sensor to a returned task.

use pocketmesh_device::log::{Event, Log};
use pocketmesh_device::{
    Battery, Due, Readings, Reason, Rules, State, TimeOfDay, sensors, total_memory,
};
use pocketmesh_types::{Instant, UnixTime, mode::Mode};
use std::{fs, net::IpAddr, time::Duration};

/// Hours after the midnight, in UTC, with which Monday 5 January 1970 began.
fn hour(hours: u64) -> UnixTime {
    UnixTime((4 * 24 + hours) * 3_600_000)
}

fn rules(text: &str) -> Rules {
    toml::from_str(text).expect("rules")
}

fn state(text: &str, readings: Readings) -> State {
    let mut state = State::default();
    state.on_readings(Instant(0), &rules(text), readings);
    state
}

fn battery(is_plugged: bool, charge: u8, temperature: u8) -> Readings {
    Readings {
        battery: Battery {
            is_plugged: Some(is_plugged),
            charge: Some(charge),
            temperature: Some(temperature),
            has_stopped_charging: false,
        },
        ..Readings::default()
    }
}

fn two_hours_east() -> Readings {
    Readings {
        utc_offset: Some(7200),
        ..Readings::default()
    }
}

/// Whether the device works after each of these readings, taken this many seconds apart.
fn works<const N: usize>(text: &str, seconds: u64, readings: [Readings; N]) -> [bool; N] {
    let mut state = State::default();
    let mut now = Instant(0);
    readings.map(|readings| {
        now.0 += seconds * 1_000_000;
        state.on_readings(now, &rules(text), readings);
        state.verdict(hour(0)).pause.is_none()
    })
}

#[test]
fn a_loose_cable_stops_the_work_once() {
    let readings = [true, false, true, false, true, true].map(|plug| battery(plug, 100, 20));
    assert_eq!(
        works("run_on_batteries = false", 20, readings),
        [true, false, false, false, false, true]
    );
}

#[test]
fn work_resumes_only_well_within_a_limit() {
    let expected = [true, false, false, true, true];
    let warm = [40, 41, 38, 37, 40].map(|celsius| battery(true, 100, celsius));
    assert_eq!(works("battery_max_temperature = 40", 60, warm), expected);
    let low = [90, 89, 91, 92, 90].map(|charge| battery(true, charge, 20));
    assert_eq!(works("battery_charge_min_pct = 90", 60, low), expected);
    let full = [99, 100].map(|charge| battery(true, charge, 20));
    assert_eq!(
        works("battery_charge_min_pct = 100", 60, full),
        [false, true]
    );
}

#[test]
fn an_unknown_battery_is_neither_empty_nor_plugged_in() {
    let pause = |text| state(text, Readings::default()).verdict(hour(0)).pause;
    assert_eq!(pause("battery_charge_min_pct = 90"), None);
    assert_eq!(
        pause("run_on_batteries = false"),
        Some(Reason::PowerUnknown)
    );
}

const PHONE: &str = "run_on_batteries = false\nnetwork_wifi_only = true";

fn second(seconds: u64) -> Instant {
    Instant(seconds * 1_000_000)
}

fn address(last: u8) -> Vec<IpAddr> {
    vec![[192, 168, 1, last].into()]
}

fn no_answer(network: u8) -> Readings {
    Readings {
        addresses: address(network),
        ..Readings::default()
    }
}

fn on_wifi(network: u8) -> Readings {
    Readings {
        is_metered: Some(false),
        addresses: address(network),
        ..battery(true, 100, 20)
    }
}

#[test]
fn a_value_outlasts_failed_readings_for_five_minutes() {
    let mut state = state(PHONE, on_wifi(1));
    let mut after = |seconds, readings| {
        state.on_readings(second(seconds), &rules(PHONE), readings);
        let verdict = state.verdict(hour(0));
        (verdict.pause, verdict.is_in_doubt)
    };
    let unknown = Some(Reason::NetworkUnknown);
    assert_eq!(after(299, no_answer(1)), (None, false));
    assert_eq!(after(300, no_answer(1)), (unknown, true));
    assert_eq!(after(420, no_answer(1)), (unknown, false));
    assert_eq!(after(421, on_wifi(1)), (None, false));
    // The old answer says nothing of another network.
    assert_eq!(after(422, no_answer(2)), (unknown, true));
    assert_eq!(after(423, on_wifi(2)), (None, false));
}

#[test]
fn a_hot_battery_stays_hot_while_its_sensor_fails() {
    let readings = [battery(true, 90, 45), Readings::default()];
    assert_eq!(
        works("battery_max_temperature = 40", 60, readings),
        [false, false]
    );
}

#[test]
fn a_working_phone_asks_its_sensors_four_times_a_minute() {
    let mut state = state(PHONE, on_wifi(1));
    let mut calls = 0;
    for now in (1..=600).map(second) {
        let Some(due) = state.due(now, &rules(PHONE), &address(1), true) else {
            continue;
        };
        calls += u32::from(due.battery) + u32::from(due.network);
        let mut readings = no_answer(1);
        readings.is_metered = due.network.then_some(false);
        if due.battery {
            readings.battery = on_wifi(1).battery;
        }
        state.on_readings(now, &rules(PHONE), readings);
        assert_eq!(state.verdict(hour(0)).pause, None);
    }
    assert_eq!(calls, 40);
    let due = state.due(second(601), &rules(PHONE), &address(2), false);
    assert!(due.is_some_and(|it| it.network), "on another network");
}

#[test]
fn a_battery_that_has_stopped_charging_is_full() {
    let works_after = |steps: [(bool, u8, bool); 3]| {
        let readings = steps.map(|(is_plugged, charge, has_stopped)| {
            let mut readings = battery(is_plugged, charge, 20);
            readings.battery.has_stopped_charging = has_stopped;
            readings
        });
        works("battery_charge_min_pct = 90", 60, readings)
    };
    let with_a_dip = [(true, 79, false), (true, 80, true), (true, 78, false)];
    assert_eq!(works_after(with_a_dip), [false, true, true]);
    let unplugged = [(true, 80, true), (false, 79, true), (true, 79, false)];
    assert_eq!(works_after(unplugged), [true, false, false]);
    let weak_charger = [(true, 80, true), (true, 75, false), (true, 74, false)];
    assert_eq!(works_after(weak_charger), [true, true, false]);
    let draining = [(true, 60, true), (true, 50, true), (true, 49, true)];
    assert_eq!(works_after(draining), [true, true, false]);
}

#[test]
fn a_private_address_counts_on_mobile_data() {
    let mobile = Readings {
        is_metered: Some(true),
        ..Readings::default()
    };
    let mut state = state("daily_xfer_limit = '100 MiB'", mobile);
    state.on_traffic(hour(1), 1, 2);
    assert_eq!(state.traffic(hour(1)), 3);
}

#[test]
fn the_log_notes_changes_and_work_and_counts_the_kills_of_a_day() {
    let battery = Battery::default();
    let minutes = |count: u64| Duration::from_secs(60 * count);
    let mut log = Log::default();
    log.on_start(hour(0), battery);
    assert!(log.take_news());
    log.on_check(hour(1), None, battery, minutes(14));
    assert!(!log.take_news());
    log.on_check(hour(2), None, battery, minutes(1));
    log.on_check(hour(3), Some(Reason::OnBattery), battery, minutes(2));
    // Its tasks are suspended.
    log.on_check(hour(4), Some(Reason::OnBattery), battery, minutes(9));
    log.on_stop(hour(5));
    log.on_start(hour(6), battery);
    let entries = log
        .last_day(hour(6))
        .map(|it| (it.event.clone(), it.worked_s));
    assert_eq!(
        Vec::from_iter(entries),
        [
            (Event::Started, 0),
            (Event::Working, 900),
            (Event::Paused("on_battery".into()), 120),
            (Event::Stopped, 0),
            (Event::Started, 0),
        ]
    );
    assert_eq!(log.allowed(hour(7), true), minutes(4 * 60));
    assert_eq!(log.allowed(hour(7), false), minutes(3 * 60));
    assert_eq!(log.allowed(hour(26), false), minutes(60));

    log.on_start(hour(7), battery);
    assert_eq!(log.allowed(hour(8), true), minutes(4 * 60));
    log.on_task_killed(hour(8));
    assert_eq!(log.frequent_kills(hour(8)), None);
    log.on_task_killed(hour(9));
    assert_eq!(log.frequent_kills(hour(30)), Some(3));
    assert_eq!(log.frequent_kills(hour(31)), None);
}

#[test]
fn hours_follow_the_local_clock_and_the_weekday() {
    let text = "start_hour = 22\nend_hour = 2\n\
                day_prefs.tue = { start_hour = 24, end_hour = 0 }\n\
                day_prefs.wed = { start_hour = 9, end_hour = 11 }";
    let state = state(text, two_hours_east());
    let works = |utc: &u64| state.verdict(hour(*utc)).pause.is_none();
    let local: Vec<u64> = (0..80).filter(works).map(|utc| utc + 2).collect();
    assert_eq!(local, [22, 23, 48 + 9, 48 + 10, 72, 72 + 1]);
}

#[test]
fn hours_hold_to_the_minute() {
    for start in ["'22:30'", "22:30", "22:30:00"] {
        let text = format!("start_hour = {start}\nend_hour = '7:05'");
        let state = state(&text, Readings::default());
        let works = |(hours, minutes): (u64, u64)| {
            let time = UnixTime(hour(hours).0 + minutes * 60_000);
            state.verdict(time).pause.is_none()
        };
        let times = [(7, 4), (7, 5), (22, 29), (22, 30)];
        assert_eq!(times.map(works), [true, false, false, true], "{start}");
    }
}

#[test]
fn a_time_that_needs_a_guess_is_refused_with_the_right_form() {
    let slips = "25 -1 2230 22.30 '22.30' '22,5' '22:3' '22:60' '24:01' '10pm' 22:30:15 true []";
    for slip in slips.split(' ') {
        let error = toml::from_str::<Rules>(&format!("end_hour = {slip}")).expect_err(slip);
        assert_eq!(error.message(), TimeOfDay::ADVICE, "{slip}");
    }
}

#[test]
fn the_daily_limit_holds_until_local_midnight_in_every_mode() {
    let mut state = state("daily_xfer_limit = '100 MiB'", two_hours_east());
    state.on_traffic(hour(1), (100 << 20) - 1, 1 << 30);
    assert!(!state.verdict(hour(1)).is_offline);
    state.on_traffic(hour(2), 1, 0);
    for mode in [Mode::Always, Mode::Auto, Mode::Never, Mode::Finish] {
        state.set_mode(mode, None);
        assert!(state.verdict(hour(21)).is_offline);
        assert!(!state.verdict(hour(22)).is_offline);
    }
    state.on_traffic(hour(22), 5, 0);
    assert_eq!(state.traffic(hour(23)), 5);
}

#[test]
fn a_mode_with_a_duration_gives_way_to_the_one_before() {
    let mut state = state("run_on_batteries = false", battery(false, 50, 20));
    state.set_mode(Mode::Never, None);
    state.set_mode(Mode::Always, Some(hour(2)));
    assert_eq!(state.verdict(hour(1)).pause, None);
    assert_eq!(state.verdict(hour(2)).pause, Some(Reason::Never));
}

#[test]
fn no_mode_lets_a_hot_device_work() {
    let mut state = state("battery_max_temperature = 40", battery(true, 50, 45));
    for mode in [Mode::Always, Mode::Finish] {
        state.set_mode(mode, None);
        assert_eq!(state.verdict(hour(0)).pause, Some(Reason::BatteryHot));
    }
}

#[test]
fn values_out_of_range_are_refused() {
    for text in [
        "cpu_usage_limit = 0",
        "battery_charge_min_pct = 101",
        "suspend_cpu_usage = 0",
        "max_bytes_sec_up = 0",
        "daily_xfer_limit = 100",
    ] {
        assert!(rules(text).check().is_err(), "{text}");
    }
}

/// Reads the sensors of a device that has only these files.
async fn read(text: &str, folder: &str, files: &[(&str, &str)], last: Readings) -> Readings {
    let root = tempfile::tempdir().expect("a folder");
    for (name, content) in files {
        let path = root.path().join(folder).join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("created");
        fs::write(path, content).expect("written");
    }
    let mut rules = rules(text);
    rules.sysroot = root.path().into();
    sensors::read(rules, Due::ALL, last).await
}

#[tokio::test]
async fn only_the_devices_own_battery_counts_and_only_if_a_rule_asks() {
    let supplies = async |text, files| {
        read(text, "sys/class/power_supply", files, Readings::default())
            .await
            .battery
    };
    let files = [
        ("mouse/type", "Battery"),
        ("mouse/scope", "Device"),
        ("mouse/capacity", "5"),
        ("BAT0/type", "Battery"),
        ("BAT0/capacity", "80\n"),
        ("BAT0/temp", "312"),
        ("BAT0/status", "Discharging"),
        ("AC/type", "Mains"),
        ("AC/online", "1"),
    ];
    let rule = "run_on_batteries = false";
    assert_eq!(
        supplies(rule, &files[..]).await,
        battery(true, 80, 31).battery
    );
    assert_eq!(supplies(rule, &files[..7]).await.is_plugged, Some(false));
    assert_eq!(supplies(rule, &files[..4]).await, Battery::default());
    assert_eq!(supplies(rule, &files[..3]).await.is_plugged, Some(true));
    assert_eq!(supplies("", &files[..]).await, Battery::default());
}

async fn supplies(files: &[(&str, &str)]) -> Battery {
    let rule = "run_on_batteries = false";
    read(rule, "sys/class/power_supply", files, Readings::default())
        .await
        .battery
}

#[tokio::test]
async fn a_battery_that_charges_is_plugged_in_whatever_the_chargers_say() {
    for (status, is_plugged) in [
        ("Charging", true),
        ("Full", true),
        ("Discharging", false),
        ("Unknown", false),
    ] {
        let files = [
            ("AC/type", "Mains"),
            ("AC/online", "0"),
            ("BAT0/type", "Battery"),
            ("BAT0/status", status),
        ];
        assert_eq!(
            supplies(&files).await.is_plugged,
            Some(is_plugged),
            "{status}"
        );
    }
}

#[tokio::test]
async fn two_batteries_count_by_their_sizes() {
    let files = [
        ("BAT0/type", "Battery"),
        ("BAT1/type", "Battery"),
        ("BAT0/capacity", "100"),
        ("BAT1/capacity", "4"),
        ("BAT0/energy_full", "72000000"),
        ("BAT1/energy_full", "24000000"),
    ];
    assert_eq!(supplies(&files).await.charge, Some(76));
    assert_eq!(
        supplies(&files[..5]).await.charge,
        Some(52),
        "one size is unknown"
    );
    assert_eq!(
        supplies(&files[..3]).await.charge,
        Some(100),
        "one charge is unknown"
    );
}

#[tokio::test]
async fn our_own_tasks_do_not_make_the_processor_busy() {
    let rule = "suspend_cpu_usage = 25";
    let files = [("stat", "cpu 900 0 0 100 0")];
    let first = read(rule, "proc", &files, Readings::default()).await;
    assert_eq!(first.cpu_usage.percent(), None);
    let executor = format!(
        "7 (a) b) R {} 0 0 0 0 0 0 0 0 0 700 100 0 0",
        std::process::id()
    );
    let files = [("stat", "cpu 1700 0 100 200 0"), ("7/stat", &executor)];
    assert_eq!(
        read(rule, "proc", &files, first).await.cpu_usage.percent(),
        Some(10)
    );
}

#[test]
fn the_tightest_limit_of_a_container_is_the_memory_of_the_device() {
    let root = tempfile::tempdir().unwrap();
    let after = |path: &str, text: &str| {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
        total_memory(root.path()).unwrap()
    };
    assert_eq!(after("proc/meminfo", "MemTotal:    8 kB\n"), 8192);
    assert_eq!(after("proc/self/cgroup", "4:memory:/c\n0::/a/b\n"), 8192);
    assert_eq!(after("sys/fs/cgroup/a/b/memory.max", "max\n"), 8192);
    assert_eq!(after("sys/fs/cgroup/other/memory.max", "1\n"), 8192);
    assert_eq!(after("sys/fs/cgroup/a/memory.max", "4096\n"), 4096);
    let of_version_1 = "sys/fs/cgroup/memory/memory.limit_in_bytes";
    assert_eq!(after(of_version_1, "9223372036854771712\n"), 4096);
    assert_eq!(after(of_version_1, "1024\n"), 1024);
}
