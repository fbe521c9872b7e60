//! An animated PNG of the job: who computed which tile, and what became of it.
//!
//! A tile appears in the colour of its worker, and gets the picture's colours when it is final. The
//! tiles of a cheat are scrambled. When they are declared void, they are crossed out and vanish.
//! The bar below shows how much of the picture each worker has made.

use super::picture::{brightness, colour, mix};
use super::timeline::{Moment, Tile};
use pocketmesh_bench::mandelbrot::{COLUMNS, HEIGHT, SIDE, TILES, WIDTH};
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::time::Duration;

/// The animation is half as wide and half as high as the picture.
const SCALE: usize = 2;
const TILE_SIDE: usize = SIDE / SCALE;
const FRAME_WIDTH: usize = WIDTH / SCALE;
const PICTURE_HEIGHT: usize = HEIGHT / SCALE;
/// The height of the bar, and of the gap above it.
const BAR: usize = 6;
const FRAME_HEIGHT: usize = PICTURE_HEIGHT + 2 * BAR;

const FRAMES_PER_SECOND: u16 = 12;
/// The job is shown in this number of frames, however long it took.
const FRAMES: u32 = 54;
/// How long a void tile is crossed out, in frames, and how long its place is empty afterwards.
const CROSSED: u32 = 10;
const VANISHED: u32 = 4;
/// How long the finished picture stays, in frames.
const REST: u16 = 24;

/// What a tile looks like in a frame. Workers are named by their index in the mesh.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Look {
    Empty,
    /// In the worker's colour.
    Tinted(usize),
    Scrambled(usize),
    Crossed(usize),
    /// In the picture's colours. This worker made it.
    Clear(usize),
}

/// Writes the animation of a job whose result is `pixels`.
pub fn write(path: &Path, pixels: &[u16], moments: &[Moment]) -> io::Result<()> {
    let shades = shades(pixels);
    let mut frames: Vec<(Vec<u8>, u16)> = Vec::new();
    for looks in looks(moments) {
        let frame = draw(&looks, &shades);
        match frames.last_mut() {
            Some((last, length)) if *last == frame => *length += 1,
            _ => frames.push((frame, 1)),
        }
    }
    if let Some((_, length)) = frames.last_mut() {
        *length += REST;
    }
    encode(path, &frames)
}

/// What the tiles look like in each frame.
fn looks(moments: &[Moment]) -> Vec<Vec<Look>> {
    let is_empty = |moment: &&Moment| moment.tiles.iter().all(|tile| *tile == Tile::Missing);
    let begin = moments.iter().take_while(is_empty).last();
    let begin = begin.map_or(Duration::ZERO, |moment| moment.at);
    let length = moments.last().map_or(Duration::ZERO, |last| last.at) - begin;

    let mut voided: Vec<Option<(usize, u32)>> = vec![None; TILES];
    let mut rest = moments.iter().peekable();
    let mut tiles: &[Tile] = &[Tile::Missing; TILES];
    let mut frames = Vec::new();
    // A tile that becomes void in the last moment has to vanish, too.
    for frame in 0..=FRAMES + CROSSED + VANISHED {
        let until = begin + length * frame / FRAMES;
        while let Some(moment) = rest.next_if(|moment| moment.at <= until) {
            tiles = &moment.tiles;
            for (voided, tile) in voided.iter_mut().zip(tiles) {
                if let Tile::Void(by) = *tile {
                    *voided = Some((by, frame));
                }
            }
        }
        let look = |(tile, voided): (&Tile, &Option<(usize, u32)>)| match (*tile, *voided) {
            (_, Some((by, since))) if frame < since + CROSSED => Look::Crossed(by),
            (_, Some((_, since))) if frame < since + CROSSED + VANISHED => Look::Empty,
            (Tile::Missing | Tile::Void(_), _) => Look::Empty,
            (Tile::Delivered(by), _) if is_cheat(by, moments) => Look::Scrambled(by),
            (Tile::Delivered(by), _) => Look::Tinted(by),
            (Tile::Final(by), _) => Look::Clear(by),
        };
        frames.push(tiles.iter().zip(&voided).map(look).collect());
    }
    frames
}

/// Whether a result of this worker is declared void at some time.
fn is_cheat(worker: usize, moments: &[Moment]) -> bool {
    moments
        .iter()
        .any(|moment| moment.tiles.contains(&Tile::Void(worker)))
}

// All frames share one palette: some plain colours, the gradient of the picture, and one gradient
// for each tint.

/// In a frame, a pixel of this colour is the same as in the frame before.
const UNCHANGED: u8 = 0;
const BACKGROUND: u8 = 1;
const GRID: u8 = 2;
const CROSS: u8 = 3;
const CLEAR: u8 = 4;
const CLEAR_SHADES: u8 = 126;
const TINTED: u8 = CLEAR + CLEAR_SHADES;
const TINTED_SHADES: u8 = 25;
/// The shade of a tint that the bar shows.
const PURE: u8 = 14;
/// Blue, silver, green, orange and purple: colour-blind people can tell them apart, too. With
/// more than five peers, some share a colour.
const TINTS: [[f64; 3]; 5] = [
    [70.0, 160.0, 235.0],
    [170.0, 175.0, 190.0],
    [0.0, 165.0, 120.0],
    [240.0, 170.0, 40.0],
    [205.0, 120.0, 175.0],
];

fn palette() -> Vec<u8> {
    let share = |shade: u8, shades: u8| f64::from(shade) / f64::from(shades - 1);
    let tinted = |tint: [f64; 3], part: f64| {
        let pure = share(PURE, TINTED_SHADES);
        if part < pure {
            mix(tint.map(|channel| channel * 0.22), tint, part / pure)
        } else {
            mix(tint, [255.0; 3], (part - pure) / (1.0 - pure) * 0.7)
        }
    };
    let plain = [[0, 0, 0], [17, 19, 34], [30, 33, 52], [230, 80, 20]];
    let clear = (0..CLEAR_SHADES).map(|shade| colour(share(shade, CLEAR_SHADES)));
    let tints = TINTS.iter().flat_map(|&tint| {
        (0..TINTED_SHADES).map(move |shade| tinted(tint, share(shade, TINTED_SHADES)))
    });
    plain
        .into_iter()
        .chain(clear)
        .chain(tints)
        .flatten()
        .collect()
}

fn tinted(worker: usize, shade: u8) -> u8 {
    TINTED + (worker % TINTS.len()) as u8 * TINTED_SHADES + shade
}

/// The brightness of each pixel of a frame, which is the mean of some pixels of the picture.
fn shades(pixels: &[u16]) -> Vec<f64> {
    let shade = |x: usize, y: usize| {
        let rows = y * SCALE..(y + 1) * SCALE;
        let sum: f64 = rows
            .flat_map(|y| &pixels[y * WIDTH + x * SCALE..][..SCALE])
            .map(|&pixel| f64::from(pixel))
            .sum();
        brightness(sum / (SCALE * SCALE) as f64)
    };
    (0..PICTURE_HEIGHT)
        .flat_map(|y| (0..FRAME_WIDTH).map(move |x| (x, y)))
        .map(|(x, y)| shade(x, y))
        .collect()
}

fn draw(looks: &[Look], shades: &[f64]) -> Vec<u8> {
    let mut frame = Vec::with_capacity(FRAME_WIDTH * FRAME_HEIGHT);
    for (at, &shade) in shades.iter().enumerate() {
        let (x, y) = (at % FRAME_WIDTH, at / FRAME_WIDTH);
        let look = looks[y / TILE_SIDE * COLUMNS + x / TILE_SIDE];
        frame.push(pixel(look, shade, x % TILE_SIDE, y % TILE_SIDE));
    }
    frame.resize(FRAME_WIDTH * (PICTURE_HEIGHT + BAR), BACKGROUND);
    let bar = bar(looks);
    (0..BAR).for_each(|_| frame.extend(&bar));
    frame
}

/// The colour of the pixel at (x, y) in a tile.
fn pixel(look: Look, shade: f64, x: usize, y: usize) -> u8 {
    // Neighbours are rounded differently, so that few shades look like many.
    let threshold = [[0.2, 0.7], [0.95, 0.45]][y % 2][x % 2];
    let level = |shades: u8| (shade * f64::from(shades - 1) + threshold) as u8;
    let from_diagonals = x.abs_diff(y).min((x + y).abs_diff(TILE_SIDE - 1));
    match look {
        Look::Empty if x == 0 || y == 0 => GRID,
        Look::Empty => BACKGROUND,
        Look::Tinted(by) => tinted(by, level(TINTED_SHADES)),
        Look::Crossed(_) if from_diagonals < 4 => CROSS,
        Look::Scrambled(by) | Look::Crossed(by) => {
            tinted(by, ((x / 6 * 7) ^ (y / 6 * 5)) as u8 % PURE)
        }
        Look::Clear(_) => CLEAR + level(CLEAR_SHADES),
    }
}

/// One row of the bar: each worker's share of the tiles, in its colour.
fn bar(looks: &[Look]) -> Vec<u8> {
    let mut makers: Vec<usize> = looks
        .iter()
        .filter_map(|look| match *look {
            Look::Tinted(by) | Look::Clear(by) => Some(by),
            _ => None,
        })
        .collect();
    makers.sort_unstable();
    let colour = |x: usize| {
        let by = makers.get(x * TILES / FRAME_WIDTH);
        by.map_or(BACKGROUND, |&by| tinted(by, PURE))
    };
    (0..FRAME_WIDTH).map(colour).collect()
}

/// Writes frames, each with its length. Viewers without animation show the last one.
fn encode(path: &Path, frames: &[(Vec<u8>, u16)]) -> io::Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    let mut encoder = png::Encoder::new(&mut file, FRAME_WIDTH as u32, FRAME_HEIGHT as u32);
    encoder.set_color(png::ColorType::Indexed);
    encoder.set_depth(png::BitDepth::Eight);
    encoder.set_palette(palette());
    encoder.set_trns(vec![0]);
    encoder.set_filter(png::Filter::NoFilter);
    encoder.set_animated(frames.len() as u32, 0)?;
    encoder.set_sep_def_img(true)?;
    encoder.set_blend_op(png::BlendOp::Over)?;
    let mut writer = encoder.write_header()?;
    if let Some((last, _)) = frames.last() {
        writer.write_image_data(last)?;
    }
    let mut before: &[u8] = &[];
    for (frame, length) in frames {
        writer.set_frame_delay(*length, FRAMES_PER_SECOND)?;
        let changed = frame.iter().enumerate().map(|(at, &pixel)| {
            let is_unchanged = before.get(at) == Some(&pixel);
            if is_unchanged { UNCHANGED } else { pixel }
        });
        writer.write_image_data(&changed.collect::<Vec<_>>())?;
        before = frame;
    }
    writer.finish()?;
    file.flush()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::BufReader;

    /// A job of ten seconds: worker 4 delivers tile 0, which is refuted in the middle, and worker 2
    /// makes it again.
    fn story() -> Vec<Moment> {
        let first = [
            Tile::Missing,
            Tile::Delivered(4),
            Tile::Void(4),
            Tile::Delivered(2),
            Tile::Final(2),
        ];
        let moment = |(at, first): (u64, &Tile)| {
            let others = if at < 4 {
                Tile::Delivered(0)
            } else {
                Tile::Final(0)
            };
            let mut tiles = vec![if at == 0 { Tile::Missing } else { others }; TILES];
            tiles[0] = *first;
            Moment {
                at: Duration::from_millis(2_500 * at),
                tiles,
            }
        };
        (0..).zip(&first).map(moment).collect()
    }

    #[test]
    fn a_void_tile_is_crossed_out_and_vanishes_and_is_made_again() {
        let mut first: Vec<Look> = looks(&story()).iter().map(|looks| looks[0]).collect();
        first.dedup();
        assert_eq!(
            first,
            [
                Look::Empty,
                Look::Scrambled(4),
                Look::Crossed(4),
                Look::Empty,
                Look::Tinted(2),
                Look::Clear(2),
            ]
        );
    }

    #[test]
    fn the_last_frame_is_the_picture() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("a.png");
        let pixels: Vec<u16> = (0..WIDTH * HEIGHT).map(|at| at as u16).collect();
        write(&path, &pixels, &story()).expect("written");

        let file = BufReader::new(File::open(&path).expect("a file"));
        let mut reader = png::Decoder::new(file).read_info().expect("a PNG");
        let frames = reader
            .info()
            .animation_control()
            .expect("frames")
            .num_frames;
        let mut still = vec![0; FRAME_WIDTH * FRAME_HEIGHT];
        reader.next_frame(&mut still).expect("the still picture");
        let mut shown = still.clone();
        let mut seconds = 0.0;
        for _ in 0..frames {
            let mut frame = vec![0; FRAME_WIDTH * FRAME_HEIGHT];
            reader.next_frame(&mut frame).expect("a frame");
            let control = reader.info().frame_control().expect("a length");
            seconds += f64::from(control.delay_num) / f64::from(control.delay_den);
            let changed = shown.iter_mut().zip(frame);
            changed
                .filter(|(_, pixel)| *pixel != UNCHANGED)
                .for_each(|(shown, pixel)| *shown = pixel);
        }
        assert_eq!(shown, still);
        assert!((4.0..=8.0).contains(&seconds), "{seconds} s");
    }
}
