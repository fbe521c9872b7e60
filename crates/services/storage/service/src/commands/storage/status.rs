//! `storage status` and `storage check`.

use super::{
    locker::{none, own, refresh},
    schedule, snapshots,
};
use pocketmesh_cli::{
    context::Context,
    finding::Finding,
    format::{
        progress,
        quantity::{self, day},
        spending::if_priced,
        table::{self, Table},
        terminal::one_line,
    },
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
    ui::{activity::Activity, report::findings},
};
use pocketmesh_storage_api::{
    backup::LIST_BACKUPS,
    storage::{
        CHECK_STORAGE, CheckStorage, GET_SAFETY, GET_STORAGE, GET_STORAGE_TRANSFERS, KeeperState,
        Locker, LockerHealth, Lockers, Safety, SafetyState,
    },
};
use pocketmesh_types::{UnixTime, size::Size};
use serde_json::json;
use std::time::Duration;
use tokio::time::sleep;

const JUST_NOW: Duration = Duration::from_secs(60);
const PROGRESS_EVERY: Duration = Duration::from_secs(1);

/// The daemon's judgement of the own files, and the keepers as it has just found them.
async fn judged(context: &Context) -> Option<(Safety, Locker)> {
    let all = context.client().call(GET_SAFETY, ()).await.ok()?;
    let own = own(context).await.ok()?;
    let safety = all.into_iter().find(|safety| safety.locker == own.id)?;
    Some((safety, own))
}

/// The lines in the device's `status`. `None` for a failure too, which the daemon reports.
pub async fn lines(context: &Context) -> Option<String> {
    let (safety, own) = judged(context).await?;
    let mut lines = format!(
        "\nfiles      {}\n           {}",
        one_line(&safety.text),
        line(&own)
    );
    let backups = context.client().call(LIST_BACKUPS, ()).await;
    for backup in backups.iter().flatten() {
        lines += &format!("\nbackup     {}", schedule::line(backup));
    }
    Some(lines)
}

/// Whether the stored files are safe. The problems say if a cause is a failure.
pub async fn finding(context: &Context) -> Option<Finding> {
    let (safety, own) = judged(context).await?;
    Some(match safety.state {
        SafetyState::Safe | SafetyState::Empty => {
            let keepers = line(&own);
            Finding::ok("keepers", format!("{}: {keepers}", safety.text))
        }
        SafetyState::Pending | SafetyState::AtRisk | SafetyState::Failing => {
            let remedy = format!("see `{} storage status`", context.program);
            Finding::lacks("keepers", safety.text).remedy(remedy)
        }
    })
}

fn all(lockers: &Lockers) -> impl Iterator<Item = &Locker> {
    lockers.own.iter().chain(&lockers.in_custody)
}

async fn lockers(context: &Context) -> Result<Lockers, Error> {
    let lockers = context.client().call(GET_STORAGE, ()).await?;
    if all(&lockers).count() == 0 {
        Err(none(context))
    } else {
        Ok(lockers)
    }
}

pub async fn show(context: &Context) -> Outcome {
    refresh(context).await?;
    let safety = context.client().call(GET_SAFETY, ()).await?;
    let lockers = lockers(context).await?;
    if context.json {
        output::json(
            &json!({ "own": lockers.own, "in_custody": lockers.in_custody, "safety": safety }),
        )?;
    } else {
        let sending = sending(context).await.unwrap_or_default();
        let has_snapshots = snapshots::all(context).await.is_ok_and(|it| !it.is_empty());
        output::page(
            page(&lockers, &safety, has_snapshots) + &sending + &schedule::page(context).await,
        )?;
    }
    Ok(Exit::Complete)
}

/// The progress of the spool, unless it is empty.
async fn sending(context: &Context) -> Option<String> {
    let transfers = context.client().call(GET_STORAGE_TRANSFERS, ()).await;
    let upload = transfers.ok()?.upload;
    (upload.bytes_total > 0)
        .then(|| format!("\nsending to the keepers: {}\n", progress::line(&upload)))
}

/// Shows what a check reads or repairs. It never returns.
async fn follow_check(context: &Context, activity: &Activity, every_byte: bool) -> ! {
    let client = context.client();
    let before = client
        .call(GET_STORAGE_TRANSFERS, ())
        .await
        .unwrap_or_default();
    loop {
        sleep(PROGRESS_EVERY).await;
        let now = lockers(context).await.unwrap_or_default();
        let transfers = client
            .call(GET_STORAGE_TRANSFERS, ())
            .await
            .unwrap_or_default();
        let keepers = || all(&now).flat_map(|it| &it.keepers);
        let read = transfers
            .download
            .bytes_done
            .saturating_sub(before.download.bytes_done);
        if let lacking @ 1.. = keepers().map(|it| it.lacking).sum::<u64>() {
            let rate = transfers.sent_bytes_per_s;
            activity.show(format!("repairing: {}", remainder(lacking, rate)));
        } else if every_byte && read > 0 {
            let left = keepers()
                .map(|it| it.held)
                .sum::<u64>()
                .saturating_sub(read);
            let rate = transfers.download.bytes_per_s;
            activity.show(format!("reading every byte: {}", remainder(left, rate)));
        }
    }
}

fn remainder(bytes: u64, bytes_per_s: u64) -> String {
    let mut text = format!("{} left", Size(bytes));
    if let Some(seconds) = bytes.checked_div(bytes_per_s) {
        let time = quantity::about(Duration::from_secs(seconds.max(1)));
        text += &format!(", about {time} at {}/s", Size(bytes_per_s));
    }
    text
}

pub async fn check(context: &Context, every_byte: bool, replace: bool) -> Outcome {
    lockers(context).await?;
    let client = context.client();
    let activity = Activity::new(context, &[]);
    activity.show(if every_byte {
        "reading every byte from the keepers"
    } else {
        "challenging the keepers"
    });
    let request = CheckStorage {
        challenge: true,
        all: every_byte,
        replace,
    };
    let failed = tokio::select! {
        failed = activity.wait_for(client.call(CHECK_STORAGE, &request)) => failed?,
        never = follow_check(context, &activity, every_byte) => match never {},
    };
    drop(activity);
    let lockers = lockers(context).await?;
    if context.json {
        output::json(
            &json!({ "failed": failed, "own": lockers.own, "in_custody": lockers.in_custody }),
        )?;
    } else {
        let lines = failed.iter().map(|it| {
            let pay = if_priced(", and is not paid for it");
            format!("{} had lost data{pay}\n", table::peer(it))
        });
        output::page(String::from_iter(lines) + &page(&lockers, &[], false))?;
    }
    let is_whole = all(&lockers).all(|it| it.health.is_some_and(|it| it.whole == it.places));
    let has_lost = all(&lockers).any(|it| it.lost_files > 0);
    Ok(if is_whole && !has_lost && failed.is_empty() {
        Exit::Complete
    } else {
        Exit::Partial
    })
}

/// The age of the keepers' word.
fn age(confirmed: UnixTime) -> String {
    match wait::since(confirmed) {
        age if age < JUST_NOW => "confirmed within the last minute".into(),
        age => format!("confirmed {} ago", quantity::about(age)),
    }
}

/// What loss the data survives, until when it is kept, and how old that knowledge is.
pub fn line(locker: &Locker) -> String {
    let Some(LockerHealth {
        places,
        whole,
        needed,
        kept_until,
        confirmed,
    }) = locker.health
    else {
        return "no keepers are in use".into();
    };
    let count = format!("{whole} of {}", quantity::count(places.into(), "keeper"));
    let mut kept = kept_until.map_or("kept without an end".into(), |it| {
        format!("kept until {} even if this device stays off", day(it))
    });
    kept.extend(confirmed.map(|at| format!("; {}", age(at))));
    let is_awaited = locker
        .keepers
        .iter()
        .any(|it| it.state == KeeperState::Unasked);
    match whole.checked_sub(needed) {
        _ if locker.lost_files > 0 => {
            let lost = quantity::count(locker.lost_files, "file");
            format!("{count}; {lost} lost or damaged, and NOT READABLE")
        }
        None if is_awaited => format!("{count}; NOT CONFIRMED, since too few have answered yet"),
        None => format!("{count}; NOT READABLE, since that needs at least {needed}"),
        Some(0) => format!("{count}; survives no further loss; {kept}"),
        Some(spare) => format!("{count}; survives the loss of {spare}; {kept}"),
    }
}

pub fn summary(locker: &Locker) -> String {
    format!("{}\n{}", line(locker), findings(&locker.findings))
}

fn page(lockers: &Lockers, safety: &[Safety], has_snapshots: bool) -> String {
    let own = lockers.own.iter().map(|own| {
        let mut about = format!(
            "{}, {}",
            quantity::count(own.files, "file"),
            Size(own.bytes)
        );
        if own.stored_files > 0 && has_snapshots {
            let files = quantity::count(own.stored_files, "file");
            about += &format!(
                "; outside of snapshots, {files} ({}) stay until you `storage rm` them",
                Size(own.stored_bytes)
            );
        }
        about.extend(
            own.changed
                .map(|at| format!("; last changed {} UTC", quantity::utc(at))),
        );
        if own.waiting_bytes > 0 {
            about += &format!("; {} are only on this device", Size(own.waiting_bytes));
        }
        if own.custodian != own.writer {
            about += &format!("; the custodian is {}", own.custodian.short());
        }
        section(own, safety, &about)
    });
    let others = lockers
        .in_custody
        .iter()
        .map(|it| section(it, safety, &format!("in custody for {}", it.writer.short())));
    Vec::from_iter(own.chain(others)).join("\n")
}

fn section(locker: &Locker, safety: &[Safety], about: &str) -> String {
    let safety = safety.iter().find(|safety| safety.locker == locker.id);
    let verdict = safety.map_or_else(String::new, |safety| one_line(&safety.text) + "\n");
    let mut table = Table::new(&["keeper", "state", ">holds", ">room", ">price", ""]);
    for keeper in &locker.keepers {
        let mut row = vec![
            table::peer(&keeper.peer),
            format!(
                "{:?}{}",
                keeper.state,
                if locker.chosen.contains(&keeper.peer) {
                    ", chosen"
                } else {
                    ""
                }
            )
            .to_lowercase(),
        ];
        if !matches!(keeper.state, KeeperState::Silent | KeeperState::Unasked) {
            row.extend([
                Size(keeper.held).to_string(),
                Size(keeper.room).to_string(),
                keeper.price.to_string(),
            ]);
        }
        row.resize(5, String::new());
        row.extend(keeper.reason.as_deref().map(one_line));
        row.extend((keeper.lacking > 0).then(|| format!("lacks {}", Size(keeper.lacking))));
        table.row(row);
    }
    let table = if locker.keepers.is_empty() {
        String::new()
    } else {
        let unit = if_priced("prices are nano-credits for a GiB and an hour\n");
        format!("{}{unit}", table.with_prices_in(&[">price"]))
    };
    let parts = [
        format!("{verdict}{}\n{about}\n", line(locker)),
        table,
        findings(&locker.findings),
    ];
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("\n")
}
