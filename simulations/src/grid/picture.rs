//! Draws the grid: what each mechanism costs against what it accepts, with the attacker that hurts
//! it most.

use super::row::Row;
use crate::svg::Svg;
use std::collections::BTreeMap;

/// Colours that people with colour blindness can tell apart. Source: Okabe and Ito.
const COLOURS: [&str; 8] = [
    "#0072b2", "#56b4e9", "#009e73", "#7fd3b5", "#d55e00", "#e69f00", "#cc79a7", "#8a5a83",
];
const WIDTH: f64 = 900.0;
const HEIGHT: f64 = 560.0;
const LEFT: f64 = 84.0;
const RIGHT: f64 = 276.0;
const TOP: f64 = 76.0;
const BOTTOM: f64 = 62.0;
/// The range of the x axis: executions beyond the first.
const X: (f64, f64) = (3e-4, 30.0);
/// The range of the y axis: the share of wrong results. Smaller shares are drawn at the edge.
const Y: (f64, f64) = (1e-5, 1.0);

/// One mechanism: its cost beyond the first execution and its error, by the share of saboteurs.
type Curve = BTreeMap<u32, (f64, f64)>;

/// Draws one curve for each mechanism.
pub fn draw(rows: &[Row], seed: u64) -> String {
    let headline = "Wrong results accepted, against what checking costs";
    let about = format!(
        "each mechanism against its worst attacker; dots: saboteurs hold 1, 5, 10, 20 and 30 % of \
         the seats; seed {seed}"
    );
    let mut svg = Svg::new((WIDTH, HEIGHT), LEFT, headline, &about);
    axes(&mut svg);
    for (at, ((name, curve), colour)) in curves(rows).iter().zip(COLOURS).enumerate() {
        draw_curve(&mut svg, curve, colour);
        let y = TOP + 14.0 + 26.0 * at as f64;
        svg.put(&format!(
            "<rect x=\"{}\" y=\"{}\" width=\"18\" height=\"4\" rx=\"2\" fill=\"{colour}\"/>",
            WIDTH - RIGHT + 22.0,
            y - 6.0
        ));
        svg.text((WIDTH - RIGHT + 48.0, y), "fill=\"#222\"", name);
    }
    let y = TOP + 14.0 + 26.0 * 8.5;
    let notes = [
        "The cost counts paid executions.",
        "Voided windows only cost time.",
        "Open dots: below the axis, or none.",
    ];
    for (at, line) in notes.iter().enumerate() {
        svg.text(
            (WIDTH - RIGHT + 22.0, y + 16.0 * at as f64),
            "fill=\"#666\"",
            line,
        );
    }
    svg.finish()
}

/// The curves in the order of the rows, each with its label. Each point is the worst attacker.
fn curves(rows: &[Row]) -> Vec<(String, Curve)> {
    let mut curves: Vec<(String, Curve)> = Vec::new();
    for row in rows
        .iter()
        .filter(|row| row.n != 100 || row.target.is_none())
    {
        let is_drawn = row.target.is_none() || row.mechanism == "late seats";
        let Some(found) = row.found.as_ref().filter(|_| is_drawn) else {
            continue;
        };
        let name = match row.target {
            Some(target) => format!("ours, n = {}, target {target:e}", row.n),
            None => row.mechanism.clone(),
        };
        let at = curves
            .iter()
            .position(|(known, _)| *known == name)
            .unwrap_or_else(|| {
                curves.push((name, Curve::new()));
                curves.len() - 1
            });
        let worst = curves[at]
            .1
            .entry(row.saboteurs_ppm)
            .or_insert((found.paid - 1.0, found.error));
        if found.error > worst.1 {
            *worst = (found.paid - 1.0, found.error);
        }
    }
    curves
}

fn at((x, y): (f64, f64)) -> (f64, f64) {
    let part = |value: f64, (low, high): (f64, f64)| {
        (value.clamp(low, high) / low).ln() / (high / low).ln()
    };
    (
        LEFT + part(x, X) * (WIDTH - LEFT - RIGHT),
        HEIGHT - BOTTOM - part(y, Y) * (HEIGHT - TOP - BOTTOM),
    )
}

fn draw_curve(svg: &mut Svg, curve: &Curve, colour: &str) {
    let points: String = curve
        .values()
        .map(|&point| at(point))
        .map(|(x, y)| format!("{x:.1},{y:.1} "))
        .collect();
    svg.put(&format!(
        "<polyline points=\"{points}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"1.6\" \
         stroke-opacity=\"0.7\"/>"
    ));
    for (share, &point) in curve {
        let (x, y) = at(point);
        let radius = 2.5 + f64::from(*share) / 1e5;
        let fill = if point.1 < Y.0 { "#fff" } else { colour };
        svg.put(&format!(
            "<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"{radius:.1}\" fill=\"{fill}\" \
             stroke=\"{colour}\" stroke-width=\"1.5\"/>"
        ));
    }
}

fn axes(svg: &mut Svg) {
    let bottom = HEIGHT - BOTTOM;
    let right = WIDTH - RIGHT;
    for power in -5..=0 {
        let (_, y) = at((X.0, 10f64.powi(power)));
        svg.put(&format!(
            "<line x1=\"{LEFT}\" x2=\"{right}\" y1=\"{y:.1}\" y2=\"{y:.1}\" \
             stroke=\"#e4e4e4\"/>"
        ));
        svg.text(
            (LEFT - 10.0, y + 4.0),
            "text-anchor=\"end\"",
            &power_of_ten(power),
        );
    }
    for power in -3..=1 {
        let (x, _) = at((10f64.powi(power), Y.0));
        svg.put(&format!(
            "<line x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"{TOP}\" y2=\"{bottom}\" \
             stroke=\"#e4e4e4\"/>"
        ));
        let label = 1.0 + 10f64.powi(power);
        svg.text(
            (x, bottom + 20.0),
            "text-anchor=\"middle\"",
            &format!("{label}"),
        );
    }
    svg.put(&format!(
        "<path d=\"M{LEFT} {TOP}V{bottom}H{right}\" fill=\"none\" stroke=\"#888\"/>"
    ));
    let middle = (LEFT + right) / 2.0;
    svg.text(
        (middle, bottom + 44.0),
        "text-anchor=\"middle\" fill=\"#666\"",
        "executions per result (logarithmic beyond the first)",
    );
    let x = 22.0;
    let y = (TOP + bottom) / 2.0;
    let turned = format!("text-anchor=\"middle\" fill=\"#666\" transform=\"rotate(-90 {x} {y})\"");
    svg.text((x, y), &turned, "share of accepted results that are wrong");
}

fn power_of_ten(power: i32) -> String {
    match power {
        0 => "100 %".into(),
        -1 => "10 %".into(),
        -2 => "1 %".into(),
        -3 => "0.1 %".into(),
        -4 => "0.01 %".into(),
        _ => "0.001 %".into(),
    }
}
