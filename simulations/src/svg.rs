//! Draws panels of line charts as SVG, with axes, round ticks and a legend.

use std::fmt::Write as _;

/// One line of a panel.
#[derive(Debug, Clone)]
pub struct Line {
    /// The label in the legend.
    pub name: String,
    /// The points, sorted by x.
    pub points: Vec<(f64, f64)>,
}

/// One chart.
#[derive(Debug, Clone)]
pub struct Panel {
    pub title: String,
    /// The label of the x axis.
    pub x: String,
    /// The label of the y axis.
    pub y: String,
    /// At most as many as there are colours.
    pub lines: Vec<Line>,
}

/// Colours that people with colour blindness can tell apart. Source: Okabe and Ito.
const COLOURS: [&str; 6] = [
    "#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9",
];
const WIDTH: f64 = 760.0;
const HEIGHT: f64 = 270.0;
const HEAD: f64 = 64.0;
const LEFT: f64 = 78.0;
const RIGHT: f64 = 22.0;
const TOP: f64 = 46.0;
const BOTTOM: f64 = 48.0;
/// How many characters of the subtitle fit the width.
const ABOUT_MAX: usize = 104;
/// The most points per line. More than one per pixel would not be visible.
const POINTS_MAX: usize = 400;

/// A picture that is being drawn.
pub(crate) struct Svg(String);

impl Svg {
    /// A white picture with a headline and a subtitle, which begin at `left`.
    pub fn new((width, height): (f64, f64), left: f64, headline: &str, about: &str) -> Self {
        let mut svg = Self(format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" \
             viewBox=\"0 0 {width} {height}\" font-family=\"system-ui, sans-serif\" \
             font-size=\"12\" fill=\"#333\">\n\
             <rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n"
        ));
        let bold = "font-size=\"17\" font-weight=\"600\" fill=\"#111\"";
        svg.text((left, 28.0), bold, headline);
        svg.text((left, 48.0), "fill=\"#666\"", about);
        svg
    }

    pub fn text(&mut self, (x, y): (f64, f64), style: &str, content: &str) {
        let escaped = content
            .replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;");
        self.put(&format!(
            "<text x=\"{x:.1}\" y=\"{y:.1}\" {style}>{escaped}</text>"
        ));
    }

    pub fn put(&mut self, element: &str) {
        // Writing to a string cannot fail.
        let _ = writeln!(self.0, "{element}");
    }

    pub fn finish(self) -> String {
        self.0 + "</svg>\n"
    }
}

/// Draws panels below one another, under a headline.
pub fn draw(headline: &str, about: &str, panels: &[Panel]) -> String {
    let height = HEAD + HEIGHT * panels.len() as f64;
    let cut = about.chars().count() > ABOUT_MAX;
    let about: String = about
        .chars()
        .take(ABOUT_MAX)
        .chain(cut.then_some('…'))
        .collect();
    let mut svg = Svg::new((WIDTH, height), LEFT, headline, &about);
    for (at, panel) in panels.iter().enumerate() {
        draw_panel(&mut svg, HEAD + HEIGHT * at as f64, panel);
    }
    svg.finish()
}

/// Maps the values of a panel to its place in the picture.
struct Frame {
    x: (f64, f64),
    y: (f64, f64),
    top: f64,
}

impl Frame {
    fn of(panel: &Panel, above: f64) -> Self {
        let points = || panel.lines.iter().flat_map(|line| &line.points);
        let x_max = points()
            .map(|point| point.0)
            .fold(f64::MIN_POSITIVE, f64::max);
        let x_min = points().map(|point| point.0).fold(x_max, f64::min);
        let y_max = points()
            .map(|point| point.1)
            .fold(f64::MIN_POSITIVE, f64::max);
        let step = step(y_max);
        Self {
            x: (x_min, x_max.max(x_min + f64::MIN_POSITIVE)),
            y: (0.0, (y_max / step).ceil() * step),
            top: above + TOP,
        }
    }

    fn bottom(&self) -> f64 {
        self.top + HEIGHT - TOP - BOTTOM
    }

    fn at(&self, (x, y): (f64, f64)) -> (f64, f64) {
        let across = (x - self.x.0) / (self.x.1 - self.x.0);
        let up = (y - self.y.0) / (self.y.1 - self.y.0);
        (
            LEFT + across * (WIDTH - LEFT - RIGHT),
            self.bottom() - up * (self.bottom() - self.top),
        )
    }
}

fn draw_panel(svg: &mut Svg, above: f64, panel: &Panel) {
    let frame = Frame::of(panel, above);
    svg.text(
        (LEFT, above + 18.0),
        "font-weight=\"600\" font-size=\"13\"",
        &panel.title,
    );
    grid(svg, &frame);
    let middle = (LEFT + WIDTH - RIGHT) / 2.0;
    svg.text(
        (middle, frame.bottom() + 36.0),
        "text-anchor=\"middle\" fill=\"#666\"",
        &panel.x,
    );
    let x = 18.0;
    let y = (frame.top + frame.bottom()) / 2.0;
    let turned = format!("text-anchor=\"middle\" fill=\"#666\" transform=\"rotate(-90 {x} {y})\"");
    svg.text((x, y), &turned, &panel.y);
    let mut legend = LEFT;
    for (line, colour) in panel.lines.iter().zip(COLOURS) {
        let path: String = thinned(&line.points)
            .map(|point| frame.at(point))
            .map(|(x, y)| format!("{x:.1},{y:.1} "))
            .collect();
        svg.put(&format!(
            "<polyline points=\"{path}\" fill=\"none\" stroke=\"{colour}\" \
             stroke-width=\"1.8\" stroke-linejoin=\"round\"/>"
        ));
        let y = above + 34.0;
        svg.put(&format!(
            "<rect x=\"{legend:.1}\" y=\"{:.1}\" width=\"14\" height=\"3\" rx=\"1.5\" \
             fill=\"{colour}\"/>",
            y - 5.0
        ));
        svg.text((legend + 19.0, y), "fill=\"#444\"", &line.name);
        legend += 19.0 + 16.0 + 6.6 * line.name.chars().count() as f64;
    }
}

fn grid(svg: &mut Svg, frame: &Frame) {
    for y in ticks(frame.y) {
        let (_, v) = frame.at((frame.x.0, y));
        svg.put(&format!(
            "<line x1=\"{LEFT}\" x2=\"{}\" y1=\"{v:.1}\" y2=\"{v:.1}\" stroke=\"#e4e4e4\"/>",
            WIDTH - RIGHT
        ));
        svg.text((LEFT - 8.0, v + 4.0), "text-anchor=\"end\"", &short(y));
    }
    for x in ticks(frame.x) {
        let (h, _) = frame.at((x, frame.y.0));
        let bottom = frame.bottom();
        svg.put(&format!(
            "<line x1=\"{h:.1}\" x2=\"{h:.1}\" y1=\"{bottom}\" y2=\"{}\" stroke=\"#999\"/>",
            bottom + 4.0
        ));
        svg.text((h, bottom + 18.0), "text-anchor=\"middle\"", &short(x));
    }
    let bottom = frame.bottom();
    svg.put(&format!(
        "<line x1=\"{LEFT}\" x2=\"{}\" y1=\"{bottom}\" y2=\"{bottom}\" stroke=\"#999\"/>",
        WIDTH - RIGHT
    ));
}

/// Picks every n-th point, so that `POINTS_MAX` suffice; always keeps the last.
fn thinned(points: &[(f64, f64)]) -> impl Iterator<Item = (f64, f64)> + '_ {
    let every = points.len().div_ceil(POINTS_MAX).max(1);
    points.iter().step_by(every).chain(points.last()).copied()
}

/// A round distance between ticks, 1, 2 or 5 times a power of ten, that gives about four to eight
/// ticks.
fn step(most: f64) -> f64 {
    let power = 10f64.powf((most / 5.0).log10().floor());
    [1.0, 2.0, 5.0, 10.0]
        .into_iter()
        .map(|factor| factor * power)
        .find(|step| most / step <= 6.0)
        .unwrap_or(power)
}

fn ticks((low, high): (f64, f64)) -> Vec<f64> {
    let step = step(high - low);
    let first = (low / step).ceil() as i64;
    (first..first + 16)
        .map(|tick| tick as f64 * step)
        .take_while(|&tick| tick <= high * (1.0 + 1e-9))
        .collect()
}

/// Formats a tick's label.
fn short(value: f64) -> String {
    let plain = |value: f64, unit: &str| {
        let text = format!("{value:.2}");
        let text = text.trim_end_matches('0').trim_end_matches('.');
        format!("{}{unit}", if text.is_empty() { "0" } else { text })
    };
    match value.abs() {
        v if v >= 1e9 => plain(value / 1e9, "G"),
        v if v >= 1e6 => plain(value / 1e6, "M"),
        v if v >= 1e4 => plain(value / 1e3, "k"),
        v if v >= 0.01 || v == 0.0 => plain(value, ""),
        _ => format!("{value:.0e}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_round_and_few() {
        assert_eq!(ticks((0.0, 50.0)), [0.0, 10.0, 20.0, 30.0, 40.0, 50.0]);
        assert_eq!(ticks((0.0, 1.2)).len(), 7);
        assert_eq!(
            [short(0.0), short(12_000.0), short(2.5e6), short(0.4)],
            ["0", "12k", "2.5M", "0.4"]
        );
    }

    #[test]
    fn a_panel_has_lines_and_escaped_labels() {
        let line = Line {
            name: "a<b".into(),
            points: vec![(0.0, 1.0), (1.0, 3.0)],
        };
        let panel = Panel {
            title: "t".into(),
            x: "s".into(),
            y: "n".into(),
            lines: vec![line],
        };
        let svg = draw("headline", "about", &[panel]);
        assert!(svg.contains("a&lt;b") && svg.contains("<polyline") && svg.ends_with("</svg>\n"));
    }
}
