//! Turns pixels into colours, and writes them as a PNG.

use pocketmesh_bench::mandelbrot::{HEIGHT, WIDTH};
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Write};
use std::path::Path;

/// The gradient's colours by brightness: night, dusk, and the sun.
const STOPS: [(f64, [f64; 3]); 7] = [
    (0.0, [10.0, 12.0, 40.0]),
    (0.22, [28.0, 42.0, 104.0]),
    (0.42, [92.0, 84.0, 160.0]),
    (0.58, [212.0, 120.0, 140.0]),
    (0.72, [250.0, 186.0, 128.0]),
    (0.86, [255.0, 240.0, 205.0]),
    (1.0, [255.0, 255.0, 250.0]),
];
/// Nearly all pixels are between these two.
const DARKEST: f64 = 640.0;
const BRIGHTEST: f64 = 16_500.0;

/// The brightness of a pixel, from 0 to 1.
pub fn brightness(pixel: f64) -> f64 {
    // High escape times are rare. Their logarithm spreads the gradient evenly over the picture.
    ((pixel / DARKEST).ln() / (BRIGHTEST / DARKEST).ln()).clamp(0.0, 1.0)
}

/// The colour at a brightness.
pub fn colour(brightness: f64) -> [u8; 3] {
    let after = STOPS
        .iter()
        .position(|(stop, _)| *stop > brightness)
        .unwrap_or(STOPS.len() - 1);
    let (from, a) = STOPS[after - 1];
    let (to, b) = STOPS[after];
    mix(a, b, (brightness - from) / (to - from))
}

/// The colour between `a` and `b`: `a` if `part` is 0, `b` if it is 1.
pub fn mix(a: [f64; 3], b: [f64; 3], part: f64) -> [u8; 3] {
    std::array::from_fn(|channel| (a[channel] + (b[channel] - a[channel]) * part).round() as u8)
}

/// The colours of `pixels`: three bytes per pixel (red, green, blue).
pub fn colours(pixels: &[u16]) -> Vec<u8> {
    pixels
        .iter()
        .flat_map(|&pixel| colour(brightness(f64::from(pixel))))
        .collect()
}

/// Writes a picture of `WIDTH` × `HEIGHT` pixels.
pub fn write(path: &Path, rgb: &[u8]) -> io::Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    let mut encoder = png::Encoder::new(&mut file, WIDTH as u32, HEIGHT as u32);
    encoder.set_color(png::ColorType::Rgb);
    encoder.set_depth(png::BitDepth::Eight);
    let mut writer = encoder.write_header()?;
    writer.write_image_data(rgb)?;
    writer.finish()?;
    file.flush()
}

/// Reads a picture back as RGB.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut reader = png::Decoder::new(BufReader::new(File::open(path)?)).read_info()?;
    let bytes = reader
        .output_buffer_size()
        .ok_or_else(|| io::Error::other("the picture is too large"))?;
    let mut rgb = vec![0; bytes];
    reader.next_frame(&mut rgb)?;
    Ok(rgb)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_picture_survives_writing_and_reading() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("p.png");
        let pixels: Vec<u16> = (0..WIDTH * HEIGHT).map(|at| at as u16).collect();
        let rgb = colours(&pixels);
        write(&path, &rgb).expect("written");
        assert_eq!(read(&path).expect("read"), rgb);
    }

    #[test]
    fn more_iterations_are_brighter() {
        let sums = [0, 640, 1_000, 5_000, 16_500, u16::MAX].map(|pixel| {
            let [red, green, blue] = colour(brightness(f64::from(pixel)));
            u32::from(red) + u32::from(green) + u32::from(blue)
        });
        assert!(sums.is_sorted(), "{sums:?}");
    }
}
