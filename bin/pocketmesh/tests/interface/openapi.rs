//! The requests and the schemas of the OpenAPI document.

use super::{REQUIRES, assert_finds, assert_kept, breaks};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// A test in `cli/api.rs` keeps it equal to the daemon's.
const DOCUMENT: &str = include_str!("../../../../crates/runtime/api/openapi.json");

fn describe(document: &Value) -> Value {
    let schemas = &document["components"]["schemas"];
    let mut all = json!({});
    let mut sent = String::new();
    let mut answered = String::new();
    for (path, methods) in document["paths"].as_object().expect("paths") {
        for (method, operation) in methods.as_object().expect("methods") {
            let mut described = bare(operation, false);
            let body = &operation["requestBody"];
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            let required = parameters.filter(|parameter| parameter["required"] == true);
            let mut required = Vec::from_iter(required.map(|parameter| parameter["name"].clone()));
            required.extend(body.is_object().then(|| json!("a body")));
            described[REQUIRES] = json!(required);
            sent += &format!("{body}{}", operation["parameters"]);
            answered += &operation["responses"].to_string();
            all[format!("{method} {path}")] = described;
        }
    }
    let [sent, answered] = [sent, answered].map(|json| named_in(json, schemas));
    for (name, schema) in schemas.as_object().expect("schemas") {
        all[name] = bare(schema, sent.contains(name));
        // One that goes both ways keeps both promises.
        if let Some(required) = schema.get("required").filter(|_| answered.contains(name)) {
            all[name]["required"] = required.clone();
        }
    }
    all
}

/// The schemas that this JSON names, and those that they name.
fn named_in(json: String, schemas: &Value) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let mut unread = vec![json];
    while let Some(json) = unread.pop() {
        for reference in json.split("/schemas/").skip(1) {
            let (name, _) = reference.split_once('"').expect("a text ends");
            if names.insert(name.to_owned()) {
                unread.push(schemas[name].to_string());
            }
        }
    }
    names
}

/// Drops the prose. In a schema that a caller sends, the required fields become [`REQUIRES`].
fn bare(value: &Value, is_sent: bool) -> Value {
    match value {
        Value::Array(items) => items.iter().map(|item| bare(item, is_sent)).collect(),
        Value::Object(fields) => {
            let mut kept = fields.clone();
            kept.retain(|key, value| {
                !(matches!(&**key, "description" | "summary") && value.is_string())
            });
            kept.values_mut()
                .for_each(|value| *value = bare(value, is_sent));
            if is_sent && value["type"] == "object" {
                let required = kept.remove("required").unwrap_or_else(|| json!([]));
                kept.insert(REQUIRES.into(), required);
            }
            kept.into()
        }
        _ => value.clone(),
    }
}

#[test]
fn no_request_or_field_of_a_release_is_lost() {
    assert_kept(
        "openapi",
        &describe(&serde_json::from_str(DOCUMENT).unwrap()),
    );
}

#[test]
fn a_planted_change_of_the_document_is_found_unless_it_only_adds() {
    let document: Value = serde_json::from_str(DOCUMENT).unwrap();
    let described = describe(&document);
    let text = json!({ "type": "string" });
    for (place, key, new, found) in [
        (
            "/paths",
            "/v1/stop",
            json!(null),
            Some("post /v1/stop > is gone"),
        ),
        (
            "/paths/~1v1~1stop/post",
            "requestBody",
            json!({}),
            Some("has grown"),
        ),
        (
            "#Status/properties",
            "peers",
            json!(null),
            Some("peers > is gone"),
        ),
        (
            "#Status/properties",
            "peers",
            text.clone(),
            Some("\"integer\" has become \"string\""),
        ),
        ("#Status", "required", json!([]), Some("\"peers\" is gone")),
        ("#TaskStream", "oneOf", json!([]), Some("is gone")),
        // A submitted job names `Limits`, so that is sent too.
        ("#Limits", "required", json!(["fuel"]), Some("has grown")),
        ("#SubmitJob", "required", json!([]), None),
        ("#SubmitJob/properties", "colour", text.clone(), None),
        ("#Status/properties", "colour", text, None),
        ("#Status", "description", json!("Other words."), None),
    ] {
        let mut changed = document.clone();
        let object = changed.pointer_mut(&place.replace('#', "/components/schemas/"));
        let object = object.and_then(Value::as_object_mut).expect(place);
        object.insert(key.into(), new);
        object.retain(|_, value| !value.is_null());
        assert_finds(&breaks(&described, &describe(&changed)), found);
    }
}
