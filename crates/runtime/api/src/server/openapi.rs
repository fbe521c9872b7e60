//! Builds the OpenAPI 3.1 document from the declared requests and the schemas of their types.

use crate::{
    endpoint::{Endpoint, Input, Output},
    failure::Problem,
    headers::JSON,
    login::LOG_IN,
    server::operation::{Fields, Operation, Schemas},
};
use serde_json::{Value, json};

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
