//! Describes one request of the OpenAPI document, with the schemas of its types.

use schemars::{
    JsonSchema, Schema, SchemaGenerator,
    generate::SchemaSettings,
    transform::{RecursiveTransform, Transform},
};
use serde_json::{Map, Value, json};

/// Describes a struct whose fields are part of another one.
pub(super) type Fields = fn(&mut SchemaGenerator) -> Schema;

/// The description of one request, to which its input and its output add their parts.
pub struct Operation<'a> {
    pub(super) schemas: &'a mut Schemas,
    pub(super) parameters: Vec<Value>,
    pub(super) json: Value,
}

impl Operation<'_> {
    /// Adds each field of `T` as a parameter. `place` is `path` or `query`.
    pub fn parameters<T: JsonSchema>(&mut self, place: &str) {
        let mut schema = T::json_schema(&mut self.schemas.requests);
        RecursiveTransform(add_maximum).transform(&mut schema);
        let schema = schema.to_value();
        let required = schema["required"].as_array().cloned().unwrap_or_default();
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            self.parameters.push(json!({
                "name": name,
                "in": place,
                "required": required.contains(&json!(name)),
                "schema": field,
            }));
        }
    }

    /// Says that the request's body is a `T`.
    pub fn body<T: JsonSchema>(&mut self, media_type: &str) {
        let schema = self.schemas.requests.subschema_for::<T>();
        self.json["requestBody"] =
            json!({ "required": true, "content": { media_type: { "schema": schema } } });
    }

    /// Says that the answer is a `T`.
    pub fn answer<T: JsonSchema>(&mut self, media_type: &str) {
        self.content::<T>(media_type, "schema");
    }

    /// Says that the answer is a stream of `T`. OpenAPI 3.1 has no keyword of its own for that.
    pub fn stream<T: JsonSchema>(&mut self, media_type: &str) {
        self.content::<T>(media_type, "x-item-schema");
    }

    fn content<T: JsonSchema>(&mut self, media_type: &str, keyword: &str) {
        let schema = self.schemas.answers.subschema_for::<T>();
        self.json["responses"]["200"]["content"][media_type][keyword] = schema.to_value();
    }
}

/// Descriptions come from doc comments, whose links and `None` mean nothing to a reader of JSON.
fn without_rust(schema: &mut Schema) {
    let Some(Value::String(text)) = schema.get_mut("description") else {
        return;
    };
    let mut plain = String::new();
    let mut rest = text.as_str();
    while let Some((before, link)) = rest.split_once('[')
        && let Some((label, after)) = link.split_once(']')
        && let Some((_, after)) = after.strip_prefix('(').and_then(|it| it.split_once(')'))
    {
        plain.extend([before, label]);
        rest = after;
    }
    *text = (plain + rest)
        .replace("`None`", "`null`")
        .replace("[`", "`")
        .replace("`]", "`");
}

/// Stands for raw bytes in the document.
#[derive(JsonSchema)]
#[schemars(inline, with = "String", description = "Raw bytes.", extend("format" = "binary"))]
pub struct Binary;

/// The schemas of both directions. They differ: a field with a default is optional in a request,
/// but an answer always has it.
pub(super) struct Schemas {
    pub(super) requests: SchemaGenerator,
    pub(super) answers: SchemaGenerator,
}

impl Schemas {
    pub(super) fn new() -> Self {
        let mut settings =
            SchemaSettings::draft2020_12().with_transform(RecursiveTransform(without_rust));
        settings.definitions_path = "/components/schemas".into();
        Self {
            requests: settings
                .clone()
                .for_deserialize()
                .with_transform(RecursiveTransform(add_maximum))
                .into_generator(),
            answers: settings.for_serialize().into_generator(),
        }
    }

    pub(super) fn add_to_status(&mut self, fields: Fields, after: &str) {
        let added = fields(&mut self.answers).to_value();
        let status = &mut self.answers.definitions_mut()["Status"];
        for (name, field) in added["properties"].as_object().into_iter().flatten() {
            status["properties"][name] = field.clone();
            if let Some(required) = status["required"].as_array_mut() {
                let before = required.iter().position(|field| field == after);
                required.insert(before.map_or(0, |at| at + 1), name.as_str().into());
            }
        }
    }

    /// All named schemas. A type that travels both ways gets that of requests, which allows more.
    pub(super) fn into_definitions(mut self) -> Map<String, Value> {
        let mut all = self.answers.take_definitions(true);
        for (name, schema) in self.requests.take_definitions(true) {
            let is_same_type = |other: &Value| other["description"] == schema["description"];
            assert!(
                all.get(&name).is_none_or(is_same_type),
                "two types of the API are named {name}"
            );
            all.insert(name, schema);
        }
        all
    }
}

/// States the largest value of an unsigned integer. Tools do not know Rust's formats, and a fuzzer
/// would never try the values that overflow.
fn add_maximum(schema: &mut Schema) {
    let maximum = match schema.get("format").and_then(Value::as_str) {
        Some("uint32") => u32::MAX.into(),
        Some("uint64") => u64::MAX,
        _ => return,
    };
    schema
        .ensure_object()
        .entry("maximum")
        .or_insert(maximum.into());
}
