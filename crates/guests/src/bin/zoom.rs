//! `zoom INDEX`: one tile of a picture of the Mandelbrot set, as 16-bit little-endian numbers, row
//! by row, on standard output.

use pocketmesh_guests::{arguments, zoom};
use std::process::ExitCode;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match arguments::numbers(&args, []) {
        Some((index, [])) if index < zoom::COLUMNS * zoom::ROWS => {
            let bytes: Vec<u8> = zoom::tile(index)
                .into_iter()
                .flat_map(u16::to_le_bytes)
                .collect();
            arguments::finish(arguments::print(&bytes))
        }
        _ => arguments::usage("zoom INDEX, with INDEX below 96"),
    }
}
