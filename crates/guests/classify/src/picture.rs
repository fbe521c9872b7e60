//! Turns a PNG or JPEG into a model's input.

use crate::Result;
use image::imageops::{self, FilterType};
use image::{DynamicImage, ImageDecoder, ImageReader, RgbImage};
use std::io::Cursor;

/// A little more than a photo of 24 megapixels. `model add` plans memory for three copies.
const DECODED_BYTES_MAX: u64 = 72 << 20;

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

/// The square in the middle of a picture, upright and scaled to `side` pixels.
pub fn square(file: &[u8], side: u32) -> Result<RgbImage> {
    let mut decoder = ImageReader::new(Cursor::new(file))
        .with_guessed_format()?
        .into_decoder()?;
    let (width, height) = decoder.dimensions();
    let pixel_bytes = decoder.color_type().bytes_per_pixel().max(3);
    if u64::from(width) * u64::from(height) > DECODED_BYTES_MAX / u64::from(pixel_bytes) {
        return Err(
            format!("{width} × {height} pixels are too many: scale the picture down").into(),
        );
    }
    let orientation = decoder.orientation()?;
    let picture = DynamicImage::from_decoder(decoder)?.into_rgb8();
    // Models for ImageNet are evaluated on 224 of 256 pixels.
    let kept = (width.min(height) * 7).div_ceil(8);
    let middle = imageops::crop_imm(
        &picture,
        (width - kept) / 2,
        (height - kept) / 2,
        kept,
        kept,
    );
    let mut square =
        DynamicImage::from(imageops::resize(&*middle, side, side, FilterType::Triangle));
    square.apply_orientation(orientation);
    Ok(square.into_rgb8())
}
