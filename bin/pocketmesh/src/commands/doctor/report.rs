//! `doctor --report`: one text that an owner can send after a night. specs/protocol/device.md §10.
//!
//! It is made of numbers and of our own words, so it holds no secret, address or name.

use super::{platform, sandbox};
use crate::commands::provide::rule;
use pocketmesh_api::rules::CHECK_RULES;
use pocketmesh_cli::{
    context::Context,
    finding::Verdict,
    format::{local_time, table::Table, terminal::one_line},
    outcome::{Exit, Outcome},
    output,
};
use pocketmesh_device::{
    Battery, Reason,
    log::{Entry, Event},
    total_memory,
};
use pocketmesh_home::Size;
use pocketmesh_node::{inspect_rules, pause_of, read_device_log};
use pocketmesh_types::text::span;
use serde::Serialize;
use std::{env::consts, fs, num::NonZero, path::Path, thread, time::Duration};

#[derive(Serialize)]
struct Report {
    version: &'static str,
    device: String,
    protections: Vec<Protection>,
    rules: Vec<String>,
    /// These two are of the last 24 hours. The rules have allowed work for the first.
    allowed_s: u64,
    worked_s: u64,
    events: Vec<Entry>,
}

#[derive(Serialize)]
struct Protection {
    name: &'static str,
    is_in_force: bool,
    meaning: String,
}

pub async fn run(context: &Context) -> Outcome {
    let home = context.home()?;
    let config = home.config();
    // The daemon also notes its latest work.
    let (rules, is_running) = match context.client().call(CHECK_RULES, ()).await {
        Ok(rules) => (rules, true),
        Err(_) => (inspect_rules(&home).await, false),
    };
    let findings = sandbox::check(config.sandbox, &config.provide).await;
    // A failure may name a path.
    let protections = findings.into_iter().filter(|it| {
        it.verdict != Verdict::Fails && (it.what.starts_with("sandbox") || it.what == "Android")
    });
    let protections = protections.map(|it| Protection {
        name: it.what.trim_start_matches("sandbox: "),
        is_in_force: it.verdict == Verdict::Ok,
        meaning: it.text,
    });
    // That rule names the owner's programs.
    let checks = rules.checks.iter();
    let checks = checks.filter(|it| it.setting != "exclusive_apps");
    let now = pocketmesh_io::now();
    let log = read_device_log(&context.dir);
    let events = Vec::from_iter(log.last_day(now).cloned());
    let report = Report {
        version: env!("CARGO_PKG_VERSION"),
        device: device(config.provide.cores()),
        protections: protections.collect(),
        rules: checks.map(rule).collect(),
        allowed_s: log.allowed(now, is_running).as_secs(),
        worked_s: events.iter().map(|it| it.worked_s).sum(),
        events,
    };
    if context.json {
        output::json(&report)?;
    } else {
        output::text(report.to_text())?;
    }
    Ok(Exit::Complete)
}

fn device(shared_cores: u32) -> String {
    let mut parts = vec![format!("{} on {}", consts::OS, consts::ARCH)];
    if let Ok(release) = fs::read_to_string("/proc/sys/kernel/osrelease") {
        // The rest may name who has built it.
        parts.extend(
            release
                .split('-')
                .next()
                .map(|it| format!("kernel {}", it.trim())),
        );
    }
    for (label, property) in [
        ("Android API", "ro.build.version.sdk"),
        ("model", "ro.product.model"),
    ] {
        let value = platform::android_property(property).filter(|it| !it.is_empty());
        parts.extend(value.map(|it| format!("{label} {}", one_line(&it))));
    }
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    parts.push(format!("{shared_cores} of {cores} cores shared"));
    parts.extend(total_memory(Path::new("/")).map(|it| format!("{} of memory", Size(it))));
    parts.join(", ")
}

impl Report {
    fn to_text(&self) -> String {
        let mut rows = vec![
            ("pocketmesh", self.version.into()),
            ("device", self.device.clone()),
        ];
        rows.extend(self.protections.iter().map(|it| {
            let label = if it.is_in_force {
                "in force"
            } else {
                "warning"
            };
            (label, format!("{}: {}", it.name, it.meaning))
        }));
        rows.extend(self.rules.iter().map(|it| ("rule", it.clone())));
        let [allowed, worked] = [self.allowed_s, self.worked_s].map(time);
        let work =
            format!("the rules allowed work for {allowed}, and tasks of jobs ran for {worked}");
        rows.push(("last 24 h", work));
        let row = |(label, text)| format!("{label:<12}{text}\n");
        let head: String = rows.into_iter().map(row).collect();
        let mut table = Table::new(&["local time", ">worked", "battery", "event"]);
        for entry in &self.events {
            table.row([
                local_time::shown(entry.at),
                time(entry.worked_s),
                battery(entry.battery),
                event(&entry.event),
            ]);
        }
        format!("{head}\n{table}")
    }
}

/// The log is no more exact than that.
fn time(seconds: u64) -> String {
    match seconds {
        0..60 => "under 1 min".into(),
        _ => span(Duration::from_secs(seconds)),
    }
}

fn battery(battery: Battery) -> String {
    let supply = battery.is_plugged.map(|is_plugged| match is_plugged {
        true if battery.has_stopped_charging => "plugged in, no longer charging".to_owned(),
        true => "plugged in".into(),
        false => "unplugged".into(),
    });
    let charge = battery.charge.map(|it| format!("{it} %"));
    let temperature = battery.temperature.map(|it| format!("{it} °C"));
    Vec::from_iter([charge, temperature, supply].into_iter().flatten()).join(", ")
}

fn event(event: &Event) -> String {
    match event {
        Event::Started => "started".into(),
        Event::Stopped => "stopped".into(),
        Event::DaemonKilled => {
            "the daemon was killed, or the device lost power, before this".into()
        }
        Event::TaskKilled => "the system killed a task".into(),
        Event::Paused(name) => {
            let reason = Reason::ALL.into_iter().find(|it| it.name() == name);
            reason.map_or("paused".into(), |it| {
                format!("paused: {}", pause_of(it).text)
            })
        }
        Event::Resumed => "resumed".into(),
        Event::Working => "working".into(),
    }
}
