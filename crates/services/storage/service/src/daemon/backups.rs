//! Stores folders on a schedule, and tells the owner when that fails. specs/protocol/backups.md.

mod alarm;
mod process;
pub mod record;

use super::{
    host::Host,
    roll_call::RollCall,
    safety::{Runs, judge},
    snapshots, views,
};
use crate::{entries, reasons, schedules::Schedules, unfinished};
use alarm::{Alarm, is_risk};
use parking_lot::Mutex;
use pocketmesh_api::{Answer, Api, Finding};
use pocketmesh_backup::{Schedule, serve};
use pocketmesh_device::Reason;
use pocketmesh_host::{Health, answers::on_disk};
use pocketmesh_io::{OnDamage, StateFile, now};
use pocketmesh_storage_api::{
    backup::{Backup, LIST_BACKUPS, RELOAD_BACKUPS},
    snapshot::Snapshot,
    storage::{GET_SAFETY, Safety},
};
use record::{Record, Records};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    sync::Notify,
    task::JoinSet,
    time::{Instant, sleep},
};

/// How often a schedule looks at the clock and the rules. One long timer would stand still while
/// the device sleeps.
const TICK_MAX: Duration = Duration::from_secs(10);

/// All schedules of this device.
pub(super) struct Backups {
    host: Arc<Host>,
    data_folder: PathBuf,
    file: StateFile<Records>,
    records: Mutex<Records>,
    reload: Notify,
    roll_call: RollCall,
}

impl Backups {
    pub fn new(host: Arc<Host>) -> Arc<Self> {
        let file = StateFile::new(host.context.path(entries::BACKUP_RUNS), OnDamage::Reset);
        let data_folder = host.data_folder();
        Arc::new(Self {
            host,
            data_folder,
            records: Mutex::new(file.load().unwrap_or_default()),
            file,
            reload: Notify::new(),
            roll_call: RollCall::default(),
        })
    }

    pub fn register(self: &Arc<Self>, api: &mut Api) {
        api.on(LIST_BACKUPS, self, list);
        api.on(RELOAD_BACKUPS, self, reload);
        api.on(GET_SAFETY, self, safety);
    }

    /// Keeps the tasks of each schedule running. It never returns.
    pub async fn supervise(self: Arc<Self>) {
        let mut running: BTreeMap<Schedule, JoinSet<()>> = BTreeMap::new();
        loop {
            let valid = self.schedules().await.valid;
            running.retain(|schedule, _| valid.contains(schedule));
            self.records
                .lock()
                .retain(|_, record| valid.iter().any(|schedule| record.is_of(schedule)));
            for schedule in valid {
                running.entry(schedule).or_insert_with_key(|schedule| {
                    let mut tasks = JoinSet::new();
                    tasks.spawn(Arc::clone(&self).keep_stored(schedule.clone()));
                    tasks.spawn(Arc::clone(&self).raise_alerts(schedule.clone()));
                    tasks
                });
            }
            self.reload.notified().await;
        }
    }

    /// The health of the storage, with that of the schedules.
    pub async fn health(self: Arc<Self>) -> Answer<Health> {
        let mut health = views::health(Arc::clone(&self.host)).await?;
        let runs = self.runs().await;
        health.failures.extend(runs.failures);
        health.warnings.extend(runs.warnings);
        Ok(health)
    }

    /// How the runs of all schedules stand.
    async fn runs(&self) -> Runs {
        let mut runs = Runs::default();
        let Schedules { valid, void } = self.schedules().await;
        for schedule in &valid {
            let record = self.record(schedule);
            let overdue = record.overdue(schedule, now(), self.pause().await);
            runs.failures.extend(overdue);
            runs.warnings.extend(record.trouble());
            runs.is_running |= record.is_running();
            runs.awaits_first |= record.stored().is_none();
        }
        runs.failures.extend(void.iter().map(|file| {
            let text = format!("{} is a copy or damaged, and does not run", file.display());
            Finding::new(reasons::BACKUP_VOID, text, entries::SCHEDULE_AGAIN)
        }));
        runs
    }

    async fn schedules(&self) -> Schedules {
        let data_folder = self.data_folder.clone();
        let reading = on_disk(move || Schedules::read(&data_folder));
        reading.await.unwrap_or_default()
    }

    fn record(&self, schedule: &Schedule) -> Record {
        let saved = self.records.lock().get(&schedule.path).cloned();
        saved
            .filter(|record| record.is_of(schedule))
            .unwrap_or_else(|| Record::new(schedule))
    }

    fn update(&self, schedule: &Schedule, change: impl FnOnce(&mut Record)) {
        let mut record = self.record(schedule);
        change(&mut record);
        self.records.lock().insert(schedule.path.clone(), record);
    }

    async fn pause(&self) -> Option<Reason> {
        let event_loop = &self.host.context.event_loop;
        event_loop.ask(|view| view.background_pause).await.ok()?
    }

    async fn keep_stored(self: Arc<Self>, schedule: Schedule) {
        loop {
            if self.record(&schedule).is_due(&schedule, now()) && self.pause().await.is_none() {
                self.run(&schedule).await;
            }
            sleep(tick(&schedule)).await;
        }
    }

    /// If a rule ends the run, the backup stays due, and the next run continues.
    async fn run(self: &Arc<Self>, schedule: &Schedule) {
        let paused = async {
            while self.pause().await.is_none() {
                sleep(tick(schedule)).await;
            }
        };
        self.update(schedule, Record::begin);
        tracing::debug!(source = schedule.source, "a backup begins");
        let ending = tokio::select! {
            ending = process::back_up(&self.data_folder, schedule) => Some(ending),
            () = paused => None,
        };
        tracing::debug!(source = schedule.source, ?ending, "a backup has ended");
        self.update(schedule, |record| record.end(schedule, ending, now()));
        let this = Arc::clone(self);
        if let Ok(Err(error)) = on_disk(move || this.file.save(&this.records.lock())).await {
            tracing::warn!(%error, "failed to record a backup");
        }
    }

    /// What threatens all backups alike.
    async fn risks(&self) -> Vec<Finding> {
        let health = views::health(Arc::clone(&self.host)).await;
        let Health { failures, warnings } = health.unwrap_or_default();
        let findings = failures.into_iter().chain(warnings);
        findings.filter(is_risk).collect()
    }

    async fn raise_alerts(self: Arc<Self>, schedule: Schedule) {
        let mut alarm = Alarm::default();
        loop {
            sleep(tick(&schedule)).await;
            let backup = self.view(&schedule, false).await;
            let findings = [backup.findings, self.risks().await].concat();
            for finding in alarm.due(findings, schedule.every, Instant::now(), now()) {
                tracing::warn!("{}: {}", finding.text, finding.remedy);
                let alerted = process::alert(&schedule, &finding).await;
                self.update(&schedule, |it| it.has_alert_failed = alerted.is_err());
                if let Err(error) = alerted {
                    tracing::warn!(%error, "the command of --on-alert has failed");
                    alarm.retry(&finding, Instant::now());
                }
            }
        }
    }

    /// Those of a schedule, the oldest first. It does not wait for the index to be read.
    async fn snapshots(&self, schedule: &Schedule) -> Vec<Snapshot> {
        let Some(Ok(locker)) = self.host.opened().map(|storage| storage?.locker()) else {
            return Vec::new();
        };
        let mut all = serve::snapshots::list(locker, ()).await.unwrap_or_default();
        let ours = (self.host.context.me(), &schedule.source, &schedule.path);
        let runs = all
            .iter()
            .filter(|it| (it.device, &it.source, &it.path) == ours);
        let series = runs.max_by_key(|it| it.order).map(|it| it.series.clone());
        all.retain(|it| Some(&it.series) == series.as_ref());
        all
    }

    async fn view(&self, schedule: &Schedule, has_risks: bool) -> Backup {
        let pause = self.pause().await;
        let record = self.record(schedule);
        let overdue = record.overdue(schedule, now(), pause);
        let mut series = self.snapshots(schedule).await;
        let mut troubles = Vec::from_iter(snapshots::held(&series).chain(record.trouble()));
        troubles.extend(
            record
                .has_alert_failed
                .then(|| reasons::ALERT_FAILED.finding()),
        );
        Backup {
            source: schedule.source.clone(),
            path: schedule.path.clone(),
            every_ms: schedule.every.as_millis() as u64,
            stored: record.stored(),
            is_running: record.is_running(),
            paused_by: pause.map(|reason| reason.name().into()),
            is_overdue: overdue.is_some(),
            is_at_risk: has_risks || !troubles.is_empty(),
            findings: overdue.into_iter().chain(troubles).collect(),
            snapshot: series.pop(),
        }
    }
}

fn tick(schedule: &Schedule) -> Duration {
    TICK_MAX.min(schedule.every / 2)
}

async fn list(backups: &Backups, (): ()) -> Answer<Vec<Backup>> {
    let schedules = backups.schedules().await.valid;
    let has_risks = !schedules.is_empty() && !backups.risks().await.is_empty();
    let mut rows = Vec::new();
    for schedule in &schedules {
        rows.push(backups.view(schedule, has_risks).await);
    }
    Ok(rows)
}

async fn safety(backups: &Backups, (): ()) -> Answer<Vec<Safety>> {
    let host = &backups.host;
    // In this order, a run that ends meanwhile shows by the bytes that it has left to send.
    let mut runs = backups.runs().await;
    let data_folder = host.data_folder();
    runs.is_running |= on_disk(move || unfinished::is_any_running(&data_folder)).await?;
    let mut lockers = views::status(host, ()).await?;
    if backups.roll_call.hold(host, &lockers).await {
        lockers = views::status(host, ()).await?;
    }
    let own = lockers.own.iter().map(|own| judge(own, Some(&runs)));
    let others = lockers.in_custody.iter().map(|other| judge(other, None));
    Ok(own.chain(others).collect())
}

async fn reload(backups: &Backups, (): ()) -> Answer<()> {
    backups.reload.notify_one();
    Ok(())
}
