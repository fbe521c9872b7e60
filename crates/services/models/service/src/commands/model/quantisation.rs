//! The names of GGUF's formats, and the file that `OWNER/NAME:Q4_K_M` means.

use pocketmesh_cli::outcome::Error;
use pocketmesh_models::parts;
use std::collections::BTreeSet;

/// What Ollama's `:latest` stands for.
pub const USUAL: &str = "Q4_K_M";

/// The name of a format of tensors that our engine lacks, by its number in ggml.
pub fn name_of(number: u32) -> Option<&'static str> {
    Some(match number {
        9 => "Q8_1",
        10 => "Q2_K",
        11 => "Q3_K",
        15 => "Q8_K",
        16 => "IQ2_XXS",
        17 => "IQ2_XS",
        18 => "IQ3_XXS",
        19 => "IQ1_S",
        20 => "IQ4_NL",
        21 => "IQ3_S",
        22 => "IQ2_S",
        23 => "IQ4_XS",
        24 => "I8",
        25 => "I16",
        26 => "I32",
        27 => "I64",
        28 => "F64",
        29 => "IQ1_M",
        34 => "TQ1_0",
        35 => "TQ2_0",
        39 => "MXFP4",
        _ => return None,
    })
}

/// Chooses among the files of a repository. Of a model in parts, it returns the first.
pub fn choose(repository: &str, files: &[String], format: &str) -> Result<String, Error> {
    let mut others = BTreeSet::new();
    let mut found = Vec::new();
    for file in files {
        let Some(stem) = stem_of(file) else { continue };
        let stem = stem.to_uppercase();
        let before = stem.strip_suffix(&format.to_uppercase());
        if before.is_some_and(|it| it.is_empty() || it.ends_with(['-', '.', '_', '/'])) {
            found.push(file);
        }
        others.extend(stem.rsplit(['-', '.', '/']).next().map(String::from));
    }
    // A longer name is that of a variant, or of the same model in parts.
    if let Some(file) = found.into_iter().min_by_key(|file| (file.len(), *file)) {
        return Ok(file.clone());
    }
    let advice = if others.is_empty() {
        format!("leave out `:{format}`, or name a repository of GGUF files")
    } else {
        format!("it has {}", Vec::from_iter(others).join(", "))
    };
    Err(Error::usage(format!(
        "{repository} has no GGUF file in {format}: {advice}"
    )))
}

/// The name that most publishers give such a file.
pub fn usual_file(repository: &str, format: &str) -> String {
    let name = repository.rsplit('/').next().unwrap_or(repository);
    format!(
        "{}-{}.gguf",
        name.trim_end_matches("-GGUF"),
        format.to_uppercase()
    )
}

/// `None` unless the file is a model. The encoder of pictures beside it is none.
fn stem_of(file: &str) -> Option<&str> {
    let stem = parts::stem_and_count(file).map(|(stem, _)| stem);
    stem.or(file.strip_suffix(".gguf"))
        .filter(|stem| !stem.contains("mmproj"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_format_finds_its_file_however_the_publisher_writes_it() {
        let files = [
            "README.md",
            "mmproj-F16.gguf",
            "model-BF16.gguf",
            "model.q4_k_m.gguf",
            "model-UD-Q4_K_M.gguf",
            "Q8_0/model-Q8_0-00002-of-00002.gguf",
            "Q8_0/model-Q8_0-00001-of-00002.gguf",
        ]
        .map(String::from);
        for (format, place) in [
            ("Q4_K_M", Some(3)),
            ("UD-Q4_K_M", Some(4)),
            ("q8_0", Some(6)),
            ("Q4_K", None),
            ("F16", None),
        ] {
            let chosen = choose("a/b", &files, format).ok();
            assert_eq!(chosen.as_ref(), place.map(|it| &files[it]), "{format}");
        }
    }
}
