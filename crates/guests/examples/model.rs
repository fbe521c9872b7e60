//! Loads a large file once for all tasks, and shares it between all cores.
//!
//!     rustc --edition 2024 -O --target wasm32-wasip1 model.rs
//!     pocketmesh exec model.wasm -i weights.bin:model -- 4096
//!
//! A task adds up every Nth byte of `/in/model`.

use std::fs::File;
use std::io::{self, Read};
use std::sync::LazyLock;

/// A read into a buffer with this alignment maps the file instead of copying it.
const PAGE: usize = 64 << 10;

static MODEL: LazyLock<&[u8]> = LazyLock::new(|| read_aligned("/in/model").expect("a model"));

/// Other runtimes do not call this. There, `main` loads the model.
#[unsafe(no_mangle)]
pub extern "C" fn pocketmesh_warm_up() {
    LazyLock::force(&MODEL);
}

fn main() {
    let step = std::env::args().nth(1).and_then(|step| step.parse().ok());
    let bytes = MODEL.iter().step_by(step.expect("a number"));
    println!("{}", bytes.map(|&byte| u64::from(byte)).sum::<u64>());
}

fn read_aligned(path: &str) -> io::Result<&'static [u8]> {
    let mut file = File::open(path)?;
    let len = file.metadata()?.len() as usize;
    let buffer = vec![0; len + PAGE].leak();
    let start = buffer.as_ptr().align_offset(PAGE);
    let aligned = &mut buffer[start..][..len];
    file.read_exact(aligned)?;
    Ok(aligned)
}
