//! Lists the packed Python runtimes for `builtin.rs`, so that a new one needs no change of code.

use std::{env, error::Error, fs, path::Path};

const DIST: &str = "../../guests/python/dist";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={DIST}");
    let mut rows = Vec::new();
    for entry in fs::read_dir(DIST)? {
        let file = entry?.file_name().display().to_string();
        if let Some(name) = file.strip_suffix(".wasm.xz") {
            let path = format!(r#"concat!(env!("CARGO_MANIFEST_DIR"), "/{DIST}/{file}")"#);
            rows.push(format!("({name:?}, include_bytes!({path}))"));
        }
    }
    rows.sort();
    let table = Path::new(&env::var("OUT_DIR")?).join("packed.rs");
    Ok(fs::write(table, format!("&[{}]", rows.join(", ")))?)
}
