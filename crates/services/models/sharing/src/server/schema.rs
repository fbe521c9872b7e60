//! A JSON schema that names no other document, which a server might fetch.

use serde_json::{Map, Value};

/// The dialects that validators have built in.
const DIALECTS: [&str; 5] = [
    "http://json-schema.org/draft-04/schema",
    "http://json-schema.org/draft-06/schema",
    "http://json-schema.org/draft-07/schema",
    "https://json-schema.org/draft/2019-09/schema",
    "https://json-schema.org/draft/2020-12/schema",
];

/// A schema stays text, because a model writes properties in their order.
pub fn check(schema: &str) -> Result<(), &'static str> {
    // This also bounds its depth.
    let is_object = serde_json::from_str::<Map<String, Value>>(schema).is_ok();
    match has_link(schema) {
        Ok(false) if is_object => Ok(()),
        Ok(true) => Err("may refer only to its own parts, as in `#/$defs/name`"),
        _ => Err("must be a JSON schema"),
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
        "$ref" | "$dynamicRef" | "$recursiveRef" => !text.starts_with('#'),
        // An id moves the base of the references below it. A mere name leads nowhere.
        "$id" => !text.starts_with('#') && !text.chars().all(|c| c.is_alphanumeric() || c == '_'),
        "id" => text.contains([':', '/']),
        "$schema" => !DIALECTS.contains(&text.trim_end_matches('#')),
        _ => false,
    }
}
