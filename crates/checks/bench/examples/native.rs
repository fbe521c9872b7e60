//! Does the work of the guests without WebAssembly, for the scripts in `peers`.
#![expect(clippy::print_stdout, reason = "it prints what it measures")]

use pocketmesh_models::embed::{self, Lines};
use pocketmesh_models::generate::{self, LanguageModel, Request};
use pocketmesh_models::hub;
use pocketmesh_nn::{bert::Bert, gguf::Gguf, tokenizer::Tokenizer};
use std::io::{read_to_string, stdin, stdout};
use std::{env, error::Error, fs};

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<_> = env::args().skip(1).collect();
    match Vec::from_iter(args.iter().map(String::as_str))[..] {
        ["convert", folder, model] => fs::write(model, hub::convert(folder.as_ref())?)?,
        ["embed", model] => embed::run(
            &Bert::load(&open(model)?)?,
            Lines::Plain,
            stdin().lock(),
            stdout(),
        )?,
        ["generate", model] => {
            let model = LanguageModel::load(&open(model)?)?;
            let input = read_to_string(stdin())?;
            generate::run(&model, &Request::default(), input.as_bytes(), &mut stdout())?;
        }
        ["encoder-tokens", model] => {
            let model = Bert::load(&open(model)?)?;
            for line in stdin().lines() {
                let text: String = serde_json::from_str(&line?)?;
                println!("{:?}", embed::tokenize(&model, &text).ids);
            }
        }
        ["decoder-tokens", model] => {
            let tokenizer = Tokenizer::load(&open(model)?)?;
            for line in stdin().lines() {
                let text: String = serde_json::from_str(&line?)?;
                println!("{:?}", tokenizer.encode(&text));
            }
        }
        _ => {
            return Err(
                "usage: native (convert DIR|embed|generate|(en|de)coder-tokens) MODEL".into(),
            );
        }
    }
    Ok(())
}

fn open(path: &str) -> Result<Gguf<'static>, Box<dyn Error>> {
    Ok(Gguf::parse(fs::read(path)?.leak())?)
}
