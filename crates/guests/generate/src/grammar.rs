//! Keeps an answer to a JSON schema, or to the form of a call. specs/protocol/inference.md §7.

use llguidance::toktrie::{ApproximateTokEnv, TokEnv, TokRxInfo, TokTrie};
use llguidance::{Matcher, ParserFactory, api::TopLevelGrammar};
use pocketmesh_models::generate::{CALL_END, CALL_START, Form};
use pocketmesh_nn::Error;
use pocketmesh_nn::inference::{Generator, Guide};
use serde_json::{Value, json, value::RawValue};
use std::fmt::Display;
use std::sync::Arc;

struct Grammar(Matcher);

/// Fails if a schema is invalid, or has a keyword that cannot be enforced.
pub fn guide(generator: &Generator, form: Form) -> Result<Box<dyn Guide>, Error> {
    let grammar = TopLevelGrammar::from_lark(lark(&form)?);
    let mut factory =
        ParserFactory::new(&vocabulary(generator), Default::default(), &[]).map_err(unusable)?;
    let parser = factory.quiet().create_parser(grammar).map_err(unusable)?;
    Ok(Box::new(Grammar(Matcher::new(Ok(parser)))))
}

impl Guide for Grammar {
    fn restrict(&mut self, last: Option<u32>, scores: &mut [f32]) -> Result<(), Error> {
        if let Some(token) = last {
            self.0.consume_token(token).map_err(unusable)?;
        }
        let allowed = self.0.compute_mask_or_eos().map_err(unusable)?;
        for (token, score) in (0..).zip(scores) {
            if !allowed.is_allowed(token) {
                *score = f32::NEG_INFINITY;
            }
        }
        Ok(())
    }
}

fn vocabulary(generator: &Generator) -> TokEnv {
    let count = generator.tokenizer.count() as u32;
    let bytes = (0..count).map(|token| match generator.tokenizer.decode(token) {
        bytes if !bytes.is_empty() && !generator.ends.contains(&token) => bytes,
        _ => [
            &[TokTrie::SPECIAL_TOKEN_MARKER],
            format!("<{token}>").as_bytes(),
        ]
        .concat(),
    });
    let trie = TokTrie::from(
        &TokRxInfo::new(count, generator.ends[0]),
        &Vec::from_iter(bytes),
    );
    Arc::new(ApproximateTokEnv::new(
        trie.with_eos_tokens(&generator.ends),
    ))
}

fn lark(form: &Form) -> Result<String, Error> {
    let mut choices = Vec::new();
    for call in form.calls {
        let start = json!(format!(
            "{CALL_START}\n{{\"name\": {}, \"arguments\": ",
            json!(call.name)
        ));
        let arguments = call
            .parameters
            .as_deref()
            .map_or(Ok(r#""{}""#.into()), |schema| rule(schema, true))?;
        choices.push(format!(
            "{start} {arguments} {}",
            json!(format!("}}\n{CALL_END}"))
        ));
    }
    if !form.must_call {
        choices.push(
            form.schema
                .map_or(Ok("TEXT".into()), |schema| rule(schema, false))?,
        );
    }
    // Any text that cannot be taken for a call.
    let text = format!("/(?s).+/ & ~/(?s).*{CALL_START}.*/");
    Ok(format!("start: {}\nTEXT: {text}\n", choices.join(" | ")))
}

fn rule(schema: &RawValue, is_object: bool) -> Result<String, Error> {
    let Value::Object(mut schema) = serde_json::from_str(schema.get()).map_err(unusable)? else {
        return Err(unusable("it is no JSON object"));
    };
    if is_object {
        schema.entry("type").or_insert("object".into());
    }
    // Where spaces are free, a small model may write nothing else.
    let layout =
        json!({"whitespace_flexible": false, "item_separator": ", ", "key_separator": ": "});
    schema.insert("x-guidance".into(), layout);
    let mut schema = Value::Object(schema);
    close(&mut schema);
    Ok(format!("%json {schema}"))
}

/// Keeps a model from inventing properties where a plain object lists its own.
fn close(schema: &mut Value) {
    let mut required = schema["required"].as_array().into_iter().flatten();
    let lists_all = required.all(|name| {
        name.as_str()
            .is_some_and(|name| !schema["properties"][name].is_null())
    });
    let has_more = ["allOf", "anyOf", "oneOf", "$ref", "minProperties"]
        .iter()
        .any(|key| schema.get(key).is_some());
    let Some(schema) = schema.as_object_mut().filter(|_| !has_more) else {
        return;
    };
    if lists_all && schema.contains_key("properties") {
        schema.entry("additionalProperties").or_insert(false.into());
    }
    for (key, value) in schema {
        match (key.as_str(), value) {
            ("properties" | "$defs", Value::Object(inner)) => inner.values_mut().for_each(close),
            ("items", inner) => close(inner),
            _ => {}
        }
    }
}

fn unusable(error: impl Display) -> Error {
    let error = error.to_string();
    let first = error.lines().next().unwrap_or_default();
    // The place in our grammar means nothing to the author of the schema.
    let why = first
        .rsplit("failed to compile JSON schema: ")
        .next()
        .unwrap_or(first);
    Error::new(format!("the schema cannot be followed: {why}"))
}
