//! Turns a PNG or JPEG into a model's input.

use crate::Result;
use image::imageops::{self, FilterType};
use image::{DynamicImage, ImageDecoder, ImageFormat, ImageReader, RgbImage, SubImage};
use pocketmesh_nn::vision::Framing;
use std::io::Cursor;

/// A little more than a photo of 24 megapixels. `model add` plans memory for three copies.
const DECODED_BYTES_MAX: u64 = 72 << 20;
/// Scaling a narrow strip as a whole would fill the memory.
const SCALED_SIDE_MAX: u32 = 2048;

/// The numbers that a model expects for a colour. An ONNX file does not say.
#[derive(Clone, Copy)]
pub enum Pixels {
    /// Standardised by the means and deviations of ImageNet, as in PyTorch.
    ImageNet,
    /// From 0 to 1.
    Unit,
    /// From -1 to 1.
    Signed,
    /// Blue first, from 0 to 255, less the means of ImageNet.
    Caffe,
}

impl Pixels {
    /// Reads the value of `--pixels`.
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "imagenet" => Some(Self::ImageNet),
            "unit" => Some(Self::Unit),
            "signed" => Some(Self::Signed),
            "caffe" => Some(Self::Caffe),
            _ => None,
        }
    }

    /// The value of one of the model's three channels.
    pub fn value(self, rgb: [u8; 3], channel: usize) -> f32 {
        let unit = f32::from(rgb[channel]) / 255.0;
        match self {
            Self::ImageNet => {
                (unit - [0.485, 0.456, 0.406][channel]) / [0.229, 0.224, 0.225][channel]
            }
            Self::Unit => unit,
            Self::Signed => 2.0 * unit - 1.0,
            Self::Caffe => f32::from(rgb[2 - channel]) - [104.0, 117.0, 123.0][channel],
        }
    }
}

/// The square that a model sees of a picture, upright.
pub fn square(file: &[u8], frame: impl Fn(&RgbImage) -> RgbImage) -> Result<RgbImage> {
    match image::guess_format(file) {
        Ok(ImageFormat::Jpeg) if !has_end(file) => return Err("the JPEG is cut off".into()),
        Ok(ImageFormat::Jpeg | ImageFormat::Png) => {}
        _ => return Err("it is no PNG or JPEG".into()),
    }
    let mut decoder = ImageReader::new(Cursor::new(file))
        .with_guessed_format()?
        .into_decoder()?;
    let (width, height) = decoder.dimensions();
    let pixel_bytes = decoder.color_type().bytes_per_pixel().max(3);
    if u64::from(width) * u64::from(height) > DECODED_BYTES_MAX / u64::from(pixel_bytes) {
        return Err(format!(
            "{width} × {height} pixels are too many: scale it to 24 megapixels or less"
        )
        .into());
    }
    let orientation = decoder.orientation()?;
    let picture = DynamicImage::from_decoder(decoder)?.into_rgb8();
    let mut square = DynamicImage::from(frame(&picture));
    square.apply_orientation(orientation);
    Ok(square.into_rgb8())
}

/// Scales and then crops, as transformers does. *Measured*: the other order shifts the picture by a
/// part of a pixel, and a probability of ResNet-50 by up to 0.18.
pub fn scale_first(picture: &RgbImage, framing: Framing) -> RgbImage {
    let sides = [picture.width(), picture.height()].map(f64::from);
    let short = (framing.side as f32 / framing.crop.unwrap_or(1.0)) as u32;
    let [wide, high] = sides.map(|len| (f64::from(short) * len / sides[0].min(sides[1])) as u32);
    if framing.crop.is_none() || wide.max(high) > SCALED_SIDE_MAX {
        return crop_first(picture, framing);
    }
    let scaled = imageops::resize(picture, wide, high, filter(framing));
    middle(&scaled, [framing.side as u32; 2]).to_image()
}

pub fn crop_first(picture: &RgbImage, framing: Framing) -> RgbImage {
    let (width, height) = picture.dimensions();
    let kept = |share| [(f64::from(width.min(height)) * f64::from(share)).ceil() as u32; 2];
    let side = framing.side as u32;
    imageops::resize(
        &*middle(picture, framing.crop.map_or([width, height], kept)),
        side,
        side,
        filter(framing),
    )
}

fn middle(picture: &RgbImage, [wide, high]: [u32; 2]) -> SubImage<&RgbImage> {
    imageops::crop_imm(
        picture,
        (picture.width() - wide) / 2,
        (picture.height() - high) / 2,
        wide,
        high,
    )
}

fn filter(framing: Framing) -> FilterType {
    if framing.is_bicubic {
        FilterType::CatmullRom
    } else {
        FilterType::Triangle
    }
}

/// The decoder would paint the missing part of a JPEG grey.
fn has_end(jpeg: &[u8]) -> bool {
    // A thumbnail in the first segments has an end of its own.
    let mut rest = &jpeg[2..];
    while let [0xff, 0xe0..=0xef, high, low, ..] = *rest {
        rest = rest
            .get(2 + usize::from(u16::from_be_bytes([high, low]))..)
            .unwrap_or_default();
    }
    rest.windows(2).rev().any(|marker| marker == [0xff, 0xd9])
}
