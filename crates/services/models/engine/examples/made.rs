//! `made DIR` writes the made models, for tests in other languages.

use pocketmesh_models::made;
use std::{env, error::Error, fs, path::PathBuf};

fn main() -> Result<(), Box<dyn Error>> {
    let folder = PathBuf::from(env::args_os().nth(1).ok_or("usage: made DIR")?);
    fs::create_dir_all(&folder)?;
    fs::write(folder.join("llama.gguf"), made::llama(1))?;
    fs::write(folder.join("bert.gguf"), made::bert(1))?;
    fs::write(folder.join("resnet.onnx"), made::resnet(1))?;
    fs::write(folder.join("reranker.gguf"), made::reranker(1))?;
    fs::write(folder.join("thinker.gguf"), made::thinker(1))?;
    Ok(())
}
