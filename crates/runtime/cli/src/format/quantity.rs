//! Parses and formats quantities: durations, fuel, ranges, shares, credit, dates.

use jiff::Timestamp;
use pocketmesh_api::Chance;
use pocketmesh_api::earnings::Quantity;
use pocketmesh_home::{Span, SpanError};
use pocketmesh_types::limits::{ERROR_PPB_MAX, SABOTEURS_PPM_MAX};
pub use pocketmesh_types::text::{count, percent, span};
use pocketmesh_types::{Credits, UnixTime};
use std::ops::Range;
use std::time::Duration;

/// Parses a duration: `90s`, `10m`, `2h` or `500ms`.
pub fn duration(text: &str) -> Result<Duration, String> {
    text.parse()
        .map(|Span(span)| span)
        .map_err(|error: SpanError| error.to_string())
}

/// Parses units of fuel: a whole number, optionally in thousands (k), millions (M), billions (G) or
/// trillions (T).
pub fn fuel(text: &str) -> Result<u64, String> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at(digits);
    let factor = match unit {
        "" => Some(1),
        "k" => Some(1_000),
        "M" => Some(1_000_000),
        "G" => Some(1_000_000_000),
        "T" => Some(1_000_000_000_000),
        _ => None,
    };
    let units = number
        .parse::<u64>()
        .ok()
        .zip(factor)
        .and_then(|(number, factor)| number.checked_mul(factor));
    units.ok_or_else(|| {
        "write a whole number of units, or one with k, M, G or T: 5000000, 200M, 50G".into()
    })
}

/// Parses `A..B`: from A up to, but not including, B. An empty range gets an error of its own.
pub fn range(text: &str) -> Result<Range<u64>, String> {
    let ends = text
        .split_once("..")
        .and_then(|(a, b)| Some((a.parse().ok()?, b.parse().ok()?)));
    let (start, end): (u64, u64) =
        ends.ok_or("write two whole numbers, such as 0..256; the second is not included")?;
    if start >= end {
        return Err(format!(
            "the range {start}..{end} is empty: the second number must be larger than the first"
        ));
    }
    Ok(start..end)
}

/// Parses `--fan-in`: a number from 2 on, or `all`, which is 0.
pub fn fan_in(text: &str) -> Result<u32, String> {
    match text.parse() {
        Ok(count) if count >= 2 => Ok(count),
        _ if text == "all" => Ok(0),
        _ => Err("write a number from 2 on, or `all`".into()),
    }
}

/// Parses a confidence below 1, such as `0.999` or `99.9%`. Returns the allowed error, in parts per
/// billion.
pub fn confidence(text: &str) -> Result<u32, String> {
    const ONE: u64 = 1_000_000_000;
    let share = share(text, 9)
        .ok_or("write a share below 1 with at most nine decimals, such as 0.999 or 99.9%")?;
    match u32::try_from(ONE.saturating_sub(share)) {
        Ok(0) => Err(
            "certainty would need every task to run on this device: write a share below 1, such \
             as 0.9999"
                .into(),
        ),
        Ok(error) if error <= ERROR_PPB_MAX => Ok(error),
        _ => Err(format!(
            "write at least {}",
            1.0 - f64::from(ERROR_PPB_MAX) / 1e9
        )),
    }
}

/// Parses a share of saboteurs, such as `20%` or `0.2`. Returns parts per million.
pub fn saboteurs(text: &str) -> Result<u32, String> {
    let share =
        share(text, 6).ok_or("write a share with at most six decimals, such as 20% or 0.2")?;
    let most = SABOTEURS_PPM_MAX / 10_000;
    let share = u32::try_from(share)
        .ok()
        .filter(|&share| share <= SABOTEURS_PPM_MAX);
    share.ok_or_else(|| {
        format!("write at most {most}%, because no check withstands a majority of saboteurs")
    })
}

/// Parses a chance, such as `1%` or `0.01`.
pub fn chance(text: &str) -> Result<Chance, String> {
    share(text, 9).and_then(Chance::of_ppb).ok_or_else(|| {
        "write a chance from 0 to 1 with at most nine decimals, such as 0.01 or 1%".into()
    })
}

/// Parses a share or a percentage exactly. Returns it as a whole number of units of 10^-`places`.
fn share(text: &str, places: usize) -> Option<u64> {
    let (number, places) = match text.strip_suffix('%') {
        Some(number) => (number.trim_end(), places - 2),
        None => (text, places),
    };
    let (whole, rest) = number.split_once('.').unwrap_or((number, ""));
    let is_number = !whole.is_empty() && whole.len() < 9 && rest.len() <= places;
    let digits = format!("{whole}{rest:0<places$}");
    digits
        .bytes()
        .all(|digit| digit.is_ascii_digit())
        .then(|| digits.parse().ok())
        .flatten()
        .filter(|_| is_number)
}

/// Formats an amount in nano-credits, the unit of prices, rounded down to three decimals.
pub fn nano(amount: Credits) -> String {
    format!(
        "{}.{:03}",
        amount.0 / Credits::NANO.0,
        amount.0 / 1_000_000 % 1_000
    )
}

/// Formats an amount in nano-credits with two digits or more, in thousands (k) or millions (M) if
/// it is large: `0.500`, `340`, `768k`.
pub fn nano_roughly(amount: Credits) -> String {
    let whole = u64::try_from(amount.0 / Credits::NANO.0).unwrap_or(u64::MAX);
    match whole {
        0..10 => nano(amount),
        10..10_000 => grouped(whole),
        10_000..1_000_000 => grouped(whole / 1_000) + "k",
        1_000_000..10_000_000 => format!("{:.1}M", whole as f64 / 1e6),
        _ => grouped(whole / 1_000_000) + "M",
    }
}

/// Formats an estimated duration with two digits or so: `210 ms`, `2.1 s`, `14 min`.
pub fn about(span: Duration) -> String {
    let seconds = span.as_secs_f64();
    let (value, unit) = match seconds {
        ..0.995 => return millis(seconds * 1e3),
        0.995..90.0 => (seconds, "s"),
        90.0..5_400.0 => (seconds / 60.0, "min"),
        5_400.0..129_600.0 => (seconds / 3_600.0, "h"),
        _ => (seconds / 86_400.0, "days"),
    };
    let places = usize::from(value < 9.95);
    format!("{value:.places$} {unit}")
}

/// Formats a number with thousands separators: `1,234,567`.
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut grouped = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

/// Parses nano-credits with at most nine decimals, the smallest unit there is.
pub fn amount(text: &str) -> Result<Credits, String> {
    let error = || "write nano-credits with at most nine decimals, such as 250 or 0.5".to_owned();
    let (whole, part) = text.split_once('.').unwrap_or((text, ""));
    let are_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if whole.is_empty()
        || part.len() > 9
        || !are_digits(whole)
        || !are_digits(part)
        || text.ends_with('.')
    {
        return Err(error());
    }
    let part: u128 = format!("{part:0<9}").parse().map_err(|_| error())?;
    let whole = whole
        .parse::<u128>()
        .ok()
        .and_then(|whole| whole.checked_mul(Credits::NANO.0));
    whole
        .and_then(|whole| whole.checked_add(part))
        .map(Credits)
        .ok_or_else(error)
}

/// Formats an amount in nano-credits with all nine decimals.
pub fn nano_exact(amount: Credits) -> String {
    format!(
        "{}.{:09}",
        amount.0 / Credits::NANO.0,
        amount.0 % Credits::NANO.0
    )
}

/// Formats `plus - minus` with its sign; empty if they are equal.
pub fn signed(plus: Credits, minus: Credits) -> String {
    difference(plus, minus, nano).unwrap_or_default()
}

/// The same with all decimals, as programs read it: no `+`, and `0` if they are equal.
pub fn signed_exact(plus: Credits, minus: Credits) -> String {
    difference(plus, minus, nano_exact)
        .map_or("0".into(), |text| text.trim_start_matches('+').to_owned())
}

fn difference(plus: Credits, minus: Credits, show: impl Fn(Credits) -> String) -> Option<String> {
    match (plus.checked_sub(minus), minus.checked_sub(plus)) {
        (Some(Credits(0)), _) => None,
        (Some(more), _) => Some(format!("+{}", show(more))),
        (None, less) => Some(format!("-{}", show(less.unwrap_or_default()))),
    }
}

/// Formats bytes as MiB, without the unit.
pub fn mebibytes(bytes: u128) -> String {
    let tenths = bytes / (1 << 20) * 10 + bytes % (1 << 20) * 10 / (1 << 20);
    format!("{}.{}", tenths / 10, tenths % 10)
}

/// Formats fuel in billions of units.
pub fn gigafuel(fuel: u128) -> String {
    format!(
        "{}.{:03}",
        fuel / 1_000_000_000,
        fuel % 1_000_000_000 / 1_000_000
    )
}

/// Formats a time as spreadsheets read it: `2026-11-25 01:22:33`, in UTC. Times beyond the calendar,
/// which ends in the year 9999, are shown as its end.
pub fn utc(time: UnixTime) -> String {
    let stamp = Timestamp::from_millisecond(time.0.try_into().unwrap_or(i64::MAX));
    let stamp = stamp.unwrap_or(Timestamp::MAX);
    stamp.strftime("%Y-%m-%d %H:%M:%S").to_string()
}

/// Formats milliseconds with as many decimals as matter.
pub fn millis(millis: f64) -> String {
    match millis {
        ..10.0 => format!("{millis:.2} ms"),
        10.0..1000.0 => format!("{millis:.0} ms"),
        _ => span(Duration::from_secs_f64(millis / 1e3)),
    }
}

/// The date in UTC, without the time of day.
pub fn day(time: UnixTime) -> String {
    utc(time).split(' ').take(1).collect()
}

/// An amount to three significant digits, and its unit. Less than an hour is given in minutes or
/// seconds.
pub fn with_unit(Quantity { amount, unit }: &Quantity) -> String {
    let minutes = amount * 60.0;
    match unit.strip_suffix("hours") {
        Some(of) if minutes > 0.0 && minutes < 1.0 => {
            in_unit(minutes * 60.0, &format!("{of}seconds"))
        }
        Some(of) if (1.0..60.0).contains(&minutes) => in_unit(minutes, &format!("{of}minutes")),
        _ => in_unit(*amount, unit),
    }
}

fn in_unit(amount: f64, unit: &str) -> String {
    if amount == 1.0 {
        let singular = unit.split(' ').map(|it| it.trim_end_matches('s'));
        return format!("1 {}", Vec::from_iter(singular).join(" "));
    }
    if amount > 0.0 && amount < 1e-6 {
        return format!("under 0.000001 {unit}");
    }
    let places = (2.0 - amount.log10().floor()).clamp(0.0, 6.0) as usize;
    let places = if amount.fract() == 0.0 { 0 } else { places };
    format!("{amount:.places$} {unit}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_need_a_unit() {
        assert_eq!(duration("90s"), Ok(Duration::from_secs(90)));
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(duration("2h"), Ok(Duration::from_secs(7200)));
        for bad in [
            "",
            "90",
            "s",
            "-1s",
            "1.5h",
            "1 d",
            "99999999999999999999s",
            "18446744073709551615h",
        ] {
            assert!(duration(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn fuel_may_have_a_unit() {
        assert_eq!(fuel("50G"), Ok(50_000_000_000));
        assert_eq!(fuel("7"), Ok(7));
        for bad in ["", "G", "5g", "-5", "20000000000G"] {
            assert!(fuel(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn ranges_are_half_open_and_not_empty() {
        assert_eq!(range("0..256"), Ok(0..256));
        for empty in ["5..5", "9..3"] {
            assert!(
                range(empty).expect_err("empty").contains("is empty"),
                "{empty}"
            );
        }
        for bad in [
            "",
            "5",
            "..",
            "1..",
            "..2",
            "a..b",
            "1..=2",
            "-1..2",
            "0..99999999999999999999",
        ] {
            assert!(
                range(bad).expect_err("bad").contains("two whole numbers"),
                "{bad}"
            );
        }
    }

    #[test]
    fn confidences_are_exact_and_below_one() {
        let cases = [
            ("0.999", 1_000_000),
            ("99.9%", 1_000_000),
            ("0.9999", 100_000),
            ("0.999999999", 1),
            ("99.9999999 %", 1),
            ("0.9", 100_000_000),
        ];
        for (text, error) in cases {
            assert_eq!(confidence(text), Ok(error), "{text}");
        }
        for bad in [
            "",
            ".",
            "0,999",
            "1e-3",
            "-0.9",
            "0.9999999999",
            "%",
            "nine",
            ".999",
            "99999999999.1",
            "0.99 9",
        ] {
            assert!(
                confidence(bad).expect_err(bad).contains("such as 0.999"),
                "{bad}"
            );
        }
        assert!(confidence("1").expect_err("one").contains("below 1"));
        assert!(confidence("100%").is_err());
        assert!(
            confidence("2").is_err()
                && confidence("0.5")
                    .expect_err("too low")
                    .contains("at least 0.9")
        );
    }

    #[test]
    fn saboteurs_are_a_percentage_or_a_fraction() {
        for (text, ppm) in [
            ("20%", 200_000),
            ("0.2", 200_000),
            ("0", 0),
            ("0.0001%", 1),
            ("49%", 490_000),
            ("7.5 %", 75_000),
        ] {
            assert_eq!(saboteurs(text), Ok(ppm), "{text}");
        }
        assert!(saboteurs("50%").expect_err("half").contains("at most 49%"));
        assert!(saboteurs("20").is_err());
        assert!(
            saboteurs("a fifth")
                .expect_err("words")
                .contains("20% or 0.2")
        );
    }

    #[test]
    fn amounts_are_shown_in_nano_credits() {
        assert_eq!(nano(Credits(1_234_567_890)), "1.234");
        assert_eq!(nano(Credits(999_999)), "0.000");
    }

    #[test]
    fn amounts_are_read_and_shown_exactly() {
        assert_eq!(amount("250"), Ok(Credits(250_000_000_000)));
        assert_eq!(amount("0.000000001"), Ok(Credits(1)));
        for bad in [
            "",
            ".5",
            "5.",
            "-1",
            "1e3",
            "1,5",
            "0.0000000001",
            "999999999999999999999999999999999999999",
        ] {
            assert!(amount(bad).is_err(), "{bad}");
        }
        assert_eq!(nano_exact(Credits(1_000_000_001)), "1.000000001");
        let sums = [(5, 2), (2, 5), (2, 2)].map(|(a, b)| signed_exact(Credits(a), Credits(b)));
        assert_eq!(sums, ["0.000000003", "-0.000000003", "0"]);
        assert_eq!(signed(Credits(7_000_000_000), Credits(0)), "+7.000");
    }

    #[test]
    fn times_are_shown_as_dates() {
        let cases = [
            (0, "1970-01-01 00:00:00"),
            (951_782_399, "2000-02-28 23:59:59"),
            (951_782_400, "2000-02-29 00:00:00"),
            (951_868_800, "2000-03-01 00:00:00"),
            (1_764_034_977, "2025-11-25 01:42:57"),
            (4_107_542_400, "2100-03-01 00:00:00"),
        ];
        for (seconds, text) in cases {
            assert_eq!(utc(UnixTime(seconds * 1000)), text);
        }
        assert!(utc(UnixTime(u64::MAX)).starts_with("9999-"));
    }

    #[test]
    fn counts_have_plurals_and_thousands_separators() {
        assert_eq!(
            (count(1, "file"), count(0, "file")),
            ("1 file".into(), "0 files".into())
        );
        let cases = [
            (0, "0"),
            (999, "999"),
            (1_000, "1,000"),
            (1_234_567, "1,234,567"),
        ];
        for (number, text) in cases {
            assert_eq!(grouped(number), text);
        }
        assert_eq!(
            [0.5, 42.4, 2_500.0].map(millis),
            ["0.50 ms", "42 ms", "2.5 s"]
        );
    }

    #[test]
    fn estimates_have_two_digits() {
        let cases = [
            (0.21, "210 ms"),
            (2.14, "2.1 s"),
            (42.4, "42 s"),
            (100.0, "1.7 min"),
            (840.0, "14 min"),
            (12_000.0, "3.3 h"),
            (1e6, "12 days"),
        ];
        for (seconds, text) in cases {
            assert_eq!(about(Duration::from_secs_f64(seconds)), text);
        }
        let roughly = |amount: f64| nano_roughly(Credits((amount * 1e9) as u128));
        assert_eq!(
            [0.5, 340.7, 1_234_567.0, 1e9].map(roughly),
            ["0.500", "340", "1.2M", "1,000M"]
        );
    }

    #[test]
    fn one_unit_is_singular() {
        let text = |number, unit: &str| {
            with_unit(&Quantity {
                amount: number,
                unit: unit.into(),
            })
        };
        assert_eq!(text(1.0, "site-hours"), "1 site-hour");
        assert_eq!(text(1.0, "GiB-days kept"), "1 GiB-day kept");
        assert_eq!(text(2.0, "rounds"), "2 rounds");
        assert_eq!(text(1e-9, "gigafuel"), "under 0.000001 gigafuel");
        assert_eq!(text(0.000_908, "core-hours"), "3.27 core-seconds");
        assert_eq!(text(0.25, "core-hours"), "15 core-minutes");
        assert_eq!(text(0.0, "core-hours"), "0 core-hours");
    }
}
