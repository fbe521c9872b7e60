//! What `generate.wasm` reads and writes, and its check. specs/protocol/inference.md §7.

mod reply;
mod request;
mod template;

pub use request::{Call, Form, Request};

use pocketmesh_nn::inference::{Answer, Generator, Guide};
use pocketmesh_nn::{Error, gguf::Gguf};
use reply::Reply;
use std::io::{self, Write};
use template::Template;

/// These enclose the call of a function.
pub const CALL_START: &str = "<tool_call>";
pub const CALL_END: &str = "</tool_call>";
/// The answers that share a pass over the weights. More would hardly be faster.
const TOGETHER_MAX: usize = 8;

/// Makes the guide that keeps an answer in a form.
pub type Guides = fn(&Generator, Form) -> Result<Box<dyn Guide>, Error>;

/// A generator with its chat template.
pub struct LanguageModel<'a> {
    pub generator: Generator<'a>,
    template: Option<Template<'a>>,
    /// The guests set this. Their library for schemas would change how the binary orders all JSON.
    pub guides: Guides,
}

impl<'a> LanguageModel<'a> {
    /// Checks the weights and the tokenizer. The template is a program, and runs only for a chat.
    pub fn load(file: &Gguf<'a>) -> Result<Self, Error> {
        let mut generator = Generator::load(file)?;
        let template = Template::of(file, &generator.tokenizer);
        generator
            .ends
            .extend(template.as_ref().and_then(|it| it.end));
        let guides =
            |_: &Generator, _: Form| Err(Error::new("only the guests can follow a schema"));
        Ok(Self {
            generator,
            template,
            guides,
        })
    }

    /// Whether its chat template knows of thoughts.
    pub fn thinks(&self) -> bool {
        self.template.as_ref().is_some_and(Template::thinks)
    }
}

/// Answers each line of `input`. Neighbours that fit the context together share their passes over
/// the weights, which changes no byte of the output.
pub fn run(
    model: &LanguageModel,
    defaults: &Request,
    input: &[u8],
    output: &mut impl Write,
) -> io::Result<()> {
    let context = model.generator.context();
    let room = |replies: &[Reply]| replies.iter().map(|reply| reply.room).sum::<usize>();
    let mut replies = Vec::new();
    for item in items(input) {
        let reply = Reply::to(item, model, defaults, std::iter::empty());
        if room(&replies) + reply.room > context {
            finish(&mut replies, output)?;
        }
        replies.push(reply);
        if replies.len() == TOGETHER_MAX || room(&replies) == context {
            finish(&mut replies, output)?;
        }
    }
    finish(&mut replies, output)
}

/// Lets the model read the messages in the beginning of an input. The next turn of a chat begins
/// the same. Returns whether it has read any.
pub fn read_ahead(model: &LanguageModel, beginning: &[u8]) -> bool {
    let chat = Request::so_far(items(beginning).next().unwrap_or_default());
    chat.tokens(&chat, model)
        .is_ok_and(|tokens| model.generator.read_ahead(tokens))
}

/// Whether [`run`] writes exactly `claimed`.
///
/// It runs the same code, and stops at the first line that differs. The claimed tokens are only a
/// draft, which makes the model faster but cannot change its answer.
pub fn check(model: &LanguageModel, defaults: &Request, input: &[u8], claimed: &[u8]) -> bool {
    let mut rest = Expected(claimed);
    let agrees = items(input).all(|item| {
        let reply = Reply::to(item, model, defaults, items(rest.0).map_while(token_of));
        finish(&mut vec![reply], &mut rest).is_ok()
    });
    agrees && rest.0.is_empty()
}

fn items(input: &[u8]) -> impl Iterator<Item = &[u8]> {
    input.split_inclusive(|&byte| byte == b'\n')
}

/// Completes and removes all replies. The first one writes each token as soon as it is chosen, and
/// the lines of the others wait for their turn.
fn finish(replies: &mut Vec<Reply>, output: &mut dyn Write) -> io::Result<()> {
    while let Some(first) = replies.first_mut() {
        first.write(output)?;
        if first.answer.is_none() {
            replies.remove(0);
        } else {
            Answer::read_together(replies.iter_mut().filter_map(|it| it.answer.as_mut()));
            replies.iter_mut().for_each(Reply::advance);
        }
    }
    Ok(())
}

fn token_of(line: &[u8]) -> Option<u32> {
    let rest = str::from_utf8(line).ok()?.strip_prefix(r#"{"token":"#)?;
    rest.split_once(',')?.0.parse().ok()
}

/// A writer that accepts only these bytes.
struct Expected<'a>(&'a [u8]);

impl Write for Expected<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 = self
            .0
            .strip_prefix(bytes)
            .ok_or(io::ErrorKind::InvalidData)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
