//! Turns a chat into tokens, with the model's own Jinja template. specs/protocol/inference.md §4.

use minijinja::{Environment, ErrorKind, Value, context, syntax::SyntaxConfig};
use pocketmesh_nn::inference::{Generator, THOUGHTS_END, THOUGHTS_START, Thinking};
use pocketmesh_nn::{Error, gguf::Gguf, tokenizer::Tokenizer};
use serde::Deserialize;
use std::collections::BTreeMap;

/// Ends the assistant's turn in a [`transcript`].
pub const TRANSCRIPT_STOP: &str = "\nuser:";
/// Those of ChatML, Llama and Gemma. Many files do not list them among their end tokens.
const TURN_ENDS: [&str; 3] = ["<|im_end|>", "<|eot_id|>", "<end_of_turn>"];
/// While a template runs, two of these enclose the number of a special token that a message has
/// spelt out. Unicode reserves the character for such a use.
const MARK: char = '\u{fdd0}';
/// The instructions of one run. *Guess*: a hundred times what a long chat takes.
const STEPS_MAX: u64 = 1_000_000;

/// One turn of a chat.
#[derive(Default, Deserialize)]
pub struct Turn {
    pub role: String,
    pub content: String,
    /// The template decides whether the model sees these two.
    pub name: Option<String>,
    pub thinking: Option<String>,
}

/// What a model reads before it answers.
pub struct Prompt {
    pub tokens: Vec<u32>,
    pub thinking: Thinking,
}

pub struct Template<'a> {
    source: &'a str,
    bos_token: &'a str,
    eos_token: &'a str,
    /// A further token that ends a turn.
    pub end: Option<u32>,
}

impl<'a> Template<'a> {
    pub fn of(file: &Gguf<'a>, tokenizer: &Tokenizer<'a>) -> Option<Self> {
        let source = file.text("tokenizer.chat_template").ok()?;
        let name = |key| {
            file.size(key)
                .ok()
                .and_then(|id| tokenizer.name(id))
                .unwrap_or_default()
        };
        Some(Self {
            source,
            bos_token: name("tokenizer.ggml.bos_token_id"),
            eos_token: name("tokenizer.ggml.eos_token_id"),
            end: TURN_ENDS
                .iter()
                .filter(|&end| source.contains(end))
                .find_map(|end| tokenizer.special(end)),
        })
    }

    /// Whether it has a switch for thoughts, or their tags.
    pub fn thinks(&self) -> bool {
        let signs = ["enable_thinking", THOUGHTS_START, THOUGHTS_END];
        signs.iter().any(|sign| self.source.contains(sign))
    }

    /// Only the template can write a control token, so no message can speak in another role.
    pub fn encode(
        &self,
        generator: &Generator,
        turns: &[Turn],
        think: Option<bool>,
    ) -> Result<Prompt, Error> {
        let tokenizer = &generator.tokenizer;
        let messages = turns.iter().map(|turn| {
            let fields = [
                ("role", Some(&turn.role)),
                ("content", Some(&turn.content)),
                ("name", turn.name.as_ref()),
                ("reasoning_content", turn.thinking.as_ref()),
            ];
            let given = fields
                .into_iter()
                .filter_map(|(key, text)| Some((key, Value::from(self.hide(tokenizer, text?)))));
            Value::from(BTreeMap::from_iter(given))
        });
        let text = self.render(messages.collect(), think);
        let mut text =
            text.map_err(|error| Error::new(format!("the model's chat template fails: {error}")))?;
        let is_open = text.trim_end().ends_with(THOUGHTS_START);
        let thinking = match think {
            _ if !self.thinks() => Thinking::Absent,
            Some(false) => Thinking::Forbidden,
            _ if is_open => Thinking::Open,
            _ => Thinking::Possible,
        };
        // A template without a switch, such as that of DeepSeek-R1, always begins the thoughts.
        if is_open && thinking == Thinking::Forbidden {
            text.extend(["\n", THOUGHTS_END, "\n\n"]);
        }
        generator.check_len(&text)?;
        let mut tokens = Vec::new();
        let mut rest = text.as_str();
        while let Some((before, token, after)) = tokenizer.split_at_special(rest) {
            tokenizer.encode_plain(&reveal(tokenizer, before), &mut tokens);
            tokens.push(token);
            rest = after;
        }
        tokenizer.encode_plain(&reveal(tokenizer, rest), &mut tokens);
        Ok(Prompt { tokens, thinking })
    }

    /// Runs the template as transformers does, but without a clock.
    fn render(&self, messages: Value, think: Option<bool>) -> Result<String, minijinja::Error> {
        // These tags only mark the text to be trained on.
        let mut source = self.source.to_owned();
        for end in [" %}", " -%}"] {
            source = source.replace(&format!(" endgeneration{end}"), &format!(" endif{end}"));
            for start in ["{% ", "{%- "] {
                source = source.replace(
                    &format!("{start}generation{end}"),
                    &format!("{start}if true{end}"),
                );
            }
        }
        let mut jinja = Environment::new();
        jinja.set_syntax(
            SyntaxConfig::builder()
                .trim_blocks(true)
                .lstrip_blocks(true)
                .build()?,
        );
        jinja.set_fuel(Some(STEPS_MAX));
        jinja.set_unknown_method_callback(minijinja_contrib::pycompat::unknown_method_callback);
        jinja.add_function("raise_exception", |why: String| {
            Err::<Value, _>(minijinja::Error::new(ErrorKind::InvalidOperation, why))
        });
        if let Some(think) = think {
            jinja.add_global("enable_thinking", think);
        }
        let variables = context! {
            messages,
            add_generation_prompt => true,
            bos_token => self.bos_token,
            eos_token => self.eos_token,
            tools => (),
            documents => (),
        };
        jinja.render_str(&source, variables)
    }

    fn hide(&self, tokenizer: &Tokenizer, text: &str) -> String {
        let text = text.replace(MARK, "\u{fffd}");
        let mut rest = text.as_str();
        let mut hidden = String::new();
        // If control tokens mark the turns, a message may have others, such as Qwen's `<think>`.
        let has_control = self.end.is_some_and(|end| tokenizer.decode(end).is_empty());
        while let Some((before, token, after)) = tokenizer.split_at_special(rest) {
            let name = &rest[before.len()..rest.len() - after.len()];
            // Others are words, or runs of spaces, that were added to the vocabulary.
            let is_markup = !has_control && !name.trim().is_empty() && self.source.contains(name);
            if is_markup || tokenizer.decode(token).is_empty() {
                hidden += &format!("{before}{MARK}{token}{MARK}");
            } else {
                hidden.extend([before, name]);
            }
            rest = after;
        }
        hidden + rest
    }
}

fn reveal(tokenizer: &Tokenizer, text: &str) -> String {
    let parts = text.split(MARK).enumerate().map(|(at, part)| {
        let token = part.parse().ok().filter(|_| at % 2 == 1);
        token
            .and_then(|token| tokenizer.name(token))
            .unwrap_or(part)
    });
    parts.collect()
}

/// Lines of `role: content`, for a model without a template.
pub fn transcript(generator: &Generator, turns: &[Turn]) -> Result<Vec<u32>, Error> {
    let mut lines = Vec::from_iter(
        turns
            .iter()
            .map(|Turn { role, content, .. }| format!("{role}: {content}\n")),
    );
    lines.push("assistant:".into());
    generator.check_len(&lines.concat())?;
    let mut tokens = Vec::new();
    for line in lines {
        generator.tokenizer.encode_plain(&line, &mut tokens);
    }
    Ok(tokens)
}
