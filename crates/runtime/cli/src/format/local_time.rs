//! Times as a person remembers them: in the zone of this machine, and with the day of the week.

use crate::format::quantity;
use jiff::{
    Timestamp, ToSpan, ZonedDateTime,
    civil::{Date, DateTime, Time},
    tz::TimeZone,
};
use pocketmesh_types::UnixTime;
use std::{process::Command, sync::LazyLock};

fn zone() -> TimeZone {
    static ZONE: LazyLock<TimeZone> = LazyLock::new(|| {
        let found = TimeZone::try_system().ok().or_else(zone_of_android);
        found.unwrap_or(TimeZone::UTC)
    });
    ZONE.clone()
}

/// Android has no /etc/localtime.
fn zone_of_android() -> Option<TimeZone> {
    let asked = Command::new("getprop").arg("persist.sys.timezone").output();
    TimeZone::get(String::from_utf8(asked.ok()?.stdout).ok()?.trim()).ok()
}

/// The seconds by which local time is ahead of UTC now.
pub fn utc_offset() -> i32 {
    zone().to_offset(Timestamp::now()).seconds()
}

/// For example `Tue 2030-01-29 18:00:05`.
pub fn shown(time: UnixTime) -> String {
    let stamp = Timestamp::from_millisecond(time.0 as i64).unwrap_or_default();
    let local = stamp.to_zoned_datetime(zone());
    local.strftime("%a %Y-%m-%d %H:%M:%S").to_string()
}

/// The last moment of the day, the minute or the second that a text names, or the start of an age.
pub fn end_of(text: &str) -> Option<UnixTime> {
    let stamp = parse(text, &Timestamp::now().to_zoned_datetime(zone()))?;
    stamp.as_millisecond().try_into().ok().map(UnixTime)
}

fn parse(text: &str, now: &ZonedDateTime) -> Option<Timestamp> {
    if text.ends_with(char::is_alphabetic)
        && let Ok(age) = quantity::duration(text)
    {
        return now.timestamp().checked_sub(age).ok();
    }
    if let Ok(with_zone) = text.parse() {
        return Some(with_zone);
    }
    let lower = text.trim().to_lowercase();
    let words = Vec::from_iter(lower.trim_start_matches("last ").split_whitespace());
    let start = match words[..] {
        [whole] if whole.contains(':') => whole
            .parse::<DateTime>()
            .ok()
            .or_else(|| Some(now.date().to_datetime(clock(whole)?)))?,
        [name] => day(name, now.date())?.to_datetime(Time::MIN),
        // A listing has the day of the week before the date.
        [name, time] | [_, name, time] => day(name, now.date())?.to_datetime(clock(time)?),
        _ => return None,
    };
    let length = match lower.matches(':').count() {
        0 => 1.day(),
        1 => 1.minute(),
        _ => 1.second(),
    };
    let end = start
        .to_zoned_datetime(now.time_zone().clone())
        .ok()?
        .checked_add(length)
        .ok()?;
    end.timestamp().checked_sub(1.millisecond()).ok()
}

fn clock(text: &str) -> Option<Time> {
    let formats = ["%H:%M", "%H:%M:%S"];
    formats.iter().find_map(|it| Time::strptime(it, text).ok())
}

/// A day of the week is the last one before today.
fn day(name: &str, today: Date) -> Option<Date> {
    let is_named = |date: &Date| {
        let names = ["%A", "%a"].map(|format| date.strftime(format).to_string());
        names.iter().any(|it| it.eq_ignore_ascii_case(name))
    };
    match name {
        "today" => Some(today),
        "yesterday" => today.yesterday().ok(),
        _ => name
            .parse()
            .ok()
            .or_else(|| today.series(-1.day()).skip(1).take(7).find(is_named)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_lasts_until_local_midnight() {
        let tuesday: ZonedDateTime = "2030-01-29T10:00+09:00[+09:00]".parse().unwrap();
        for (text, end) in [
            ("last Tuesday", "2030-01-22T14:59:59.999Z"),
            ("sun 9:30", "2030-01-27T00:30:59.999Z"),
            ("yesterday", "2030-01-28T14:59:59.999Z"),
            ("09:30", "2030-01-29T00:30:59.999Z"),
            ("2030-01-02", "2030-01-02T14:59:59.999Z"),
            ("2030-01-02T18:00", "2030-01-02T09:00:59.999Z"),
            ("Wed 2030-01-02 18:00:05", "2030-01-02T09:00:05.999Z"),
            ("2030-01-02 18:00Z", "2030-01-02T18:00:00Z"),
            ("3d", "2030-01-26T01:00:00Z"),
        ] {
            assert_eq!(parse(text, &tuesday), end.parse().ok(), "{text}");
        }
        for text in ["", "3", "c0ffee", "last week", "2030-02-30", "monday 25:00"] {
            assert_eq!(parse(text, &tuesday), None, "{text}");
        }
    }
}
