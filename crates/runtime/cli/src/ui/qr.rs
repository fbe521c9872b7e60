//! QR codes for terminals.

use crate::outcome::Error;
use qrcode::{EcLevel, QrCode, render::unicode::Dense1x2};

/// The text as a QR code of half blocks, bright on dark as terminals are. If the terminal would
/// break its lines, a sentence that says so.
pub fn picture(text: &str) -> Result<String, Error> {
    let code = QrCode::with_error_correction_level(text, EcLevel::L).map_err(Error::failed)?;
    let picture = code
        .render::<Dense1x2>()
        .dark_color(Dense1x2::Light)
        .light_color(Dense1x2::Dark)
        .build();
    let needed = picture
        .lines()
        .next()
        .map_or(0, |line| line.chars().count());
    Ok(match crate::format::table::terminal_width() {
        Some(width) if width < needed => {
            format!("(a terminal with {needed} columns also shows a QR code)")
        }
        _ => picture,
    })
}
