//! Builds the OpenAPI 3.1 document from the declared requests and the schemas of their types.

use super::{JSON, login::LOG_IN};
use crate::endpoint::{Endpoint, Input, Output};
use crate::failure::Problem;
use schemars::{
    JsonSchema, Schema, SchemaGenerator,
    generate::SchemaSettings,
    transform::{RecursiveTransform, Transform},
};
use serde_json::{Map, Value, json};

/// Describes a struct whose fields are part of another one.
pub(super) type Fields = fn(&mut SchemaGenerator) -> Schema;

/// One request, as the document needs it.
#[derive(Clone)]
pub(super) struct Declaration {
    /// In lower case.
    method: String,
    path: &'static str,
    summary: &'static str,
    /// A function, so that a daemon builds no schema until somebody asks for the document.
    describe: fn(&mut Operation<'_>),
}

impl Declaration {
    pub(super) fn of<I: Input, O: Output>(endpoint: &Endpoint<I, O>) -> Self {
        Self {
            method: endpoint.method.as_str().to_lowercase(),
            path: endpoint.path,
            summary: endpoint.summary,
            describe: |operation| {
                I::describe(operation);
                O::describe(operation);
            },
        }
    }
}

/// The description of one request, to which its input and its output add their parts.
pub struct Operation<'a> {
    schemas: &'a mut Schemas,
    parameters: Vec<Value>,
    json: Value,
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
struct Schemas {
    requests: SchemaGenerator,
    answers: SchemaGenerator,
}

impl Schemas {
    fn new() -> Self {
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

    fn add_to_status(&mut self, fields: Fields, after: &str) {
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
    fn into_definitions(mut self) -> Map<String, Value> {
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

/// The document that describes these requests.
pub(super) fn document(declarations: &[Declaration], in_status: &[(Fields, &str)]) -> Value {
    let mut schemas = Schemas::new();
    let mut paths = json!({});
    for declaration in declarations {
        paths[declaration.path][&declaration.method] = operation(declaration, &mut schemas);
    }
    for &(fields, after) in in_status {
        schemas.add_to_status(fields, after);
    }
    paths[LOG_IN.path]["post"]["security"] = json!([]);
    let failure = json!({
        "description": "The request was refused, or it failed.",
        "content": { JSON: { "schema": schemas.answers.subschema_for::<Problem>() } },
    });
    let token = json!({
        "type": "http",
        "scheme": "bearer",
        "description": "The file `api.token` in the data folder. The Unix socket needs no token.",
    });
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "pocketmesh",
            "version": "1",
            "description": "The local control API of a daemon. Its address is in the file \
                            `api.url` in the data folder.",
        },
        "security": [{ "token": [] }],
        "paths": paths,
        "components": {
            "responses": { "Failure": failure },
            "schemas": schemas.into_definitions(),
            "securitySchemes": { "token": token },
        },
    })
}

fn operation(declaration: &Declaration, schemas: &mut Schemas) -> Value {
    let mut operation = Operation {
        schemas,
        parameters: Vec::new(),
        json: json!({
            "summary": declaration.summary,
            "responses": {
                "200": { "description": "The answer." },
                "default": { "$ref": "#/components/responses/Failure" },
            },
        }),
    };
    (declaration.describe)(&mut operation);
    if !operation.parameters.is_empty() {
        operation.json["parameters"] = operation.parameters.into();
    }
    operation.json
}
