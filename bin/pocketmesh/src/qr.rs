//! QR codes for terminals.

use crate::exit::Error;
use qrcode::{EcLevel, QrCode, render::unicode::Dense1x2};

/// The text as a QR code of half blocks, bright on dark as terminals are.
pub fn picture(text: &str) -> Result<String, Error> {
    let picture = QrCode::with_error_correction_level(text, EcLevel::L).map_err(Error::failed)?;
    Ok(picture
        .render::<Dense1x2>()
        .dark_color(Dense1x2::Light)
        .light_color(Dense1x2::Dark)
        .build())
}
