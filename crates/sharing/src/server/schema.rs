//! A JSON schema that names no other document, which a server might fetch.

use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, value::RawValue};

/// The dialects that validators have built in.
const DIALECTS: [&str; 5] = [
    "http://json-schema.org/draft-04/schema",
    "http://json-schema.org/draft-06/schema",
    "http://json-schema.org/draft-07/schema",
    "https://json-schema.org/draft/2019-09/schema",
    "https://json-schema.org/draft/2020-12/schema",
];

/// It stays text, because a model writes properties in their order.
#[derive(Serialize)]
pub struct Schema(Box<RawValue>);

impl Schema {
    /// Whether it stands for the format `json_object`.
    pub fn is_any_object(&self) -> bool {
        self.0.get() == r#"{"type":"object"}"#
    }
}

impl<'de> Deserialize<'de> for Schema {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Box::<RawValue>::deserialize(deserializer)?;
        // This also bounds its depth.
        serde_json::from_str::<Map<String, Value>>(text.get()).map_err(Error::custom)?;
        if has_link(text.get()).map_err(Error::custom)? {
            let message = "a schema may refer only to its own parts, as in `#/$defs/name`";
            return Err(Error::custom(message));
        }
        Ok(Self(text))
    }
}

/// Looks at each pair of strings in valid JSON. A parsed object would hide a repeated key, and
/// parsers differ in which one they keep.
fn has_link(mut json: &str) -> serde_json::Result<bool> {
    let mut previous = String::new();
    while let Some(quote) = json.find('"') {
        let (between, rest) = json.split_at(quote);
        let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        let text = strings.next().expect("a quote begins a string")?;
        if between.trim() == ":" && is_link(&previous, &text) {
            return Ok(true);
        }
        previous = text;
        json = &rest[strings.byte_offset()..];
    }
    Ok(false)
}

fn is_link(key: &str, text: &str) -> bool {
    match key {
        // An id moves the base of the references below it.
        "$ref" | "$dynamicRef" | "$recursiveRef" | "$id" => !text.starts_with('#'),
        "id" => text.contains([':', '/']),
        "$schema" => !DIALECTS.contains(&text.trim_end_matches('#')),
        _ => false,
    }
}
