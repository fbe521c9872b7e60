//! Tools and JSON schemas: the forms to which a request can hold its answer.
//!
//! Schemas stay text, because a model writes properties in their order.

use super::invalid;
use pocketmesh_api::{Answer, Code, Failure};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json, value::RawValue};

/// These enclose a call in the text of a model.
pub(crate) const CALL_START: &str = "<tool_call>";
const CALL_END: &str = "</tool_call>";

/// What an answer must be.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ResponseFormat {
    r#type: FormatKind,
    json_schema: Option<NamedSchema>,
    /// `/v1/responses` has the schema here.
    #[schemars(with = "Option<Map<String, Value>>")]
    schema: Option<Box<RawValue>>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum FormatKind {
    Text,
    JsonObject,
    JsonSchema,
}

/// A JSON schema. It is always strict.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
struct NamedSchema {
    #[schemars(with = "Map<String, Value>")]
    schema: Box<RawValue>,
}

impl ResponseFormat {
    pub(super) fn schema(&self) -> Answer<Option<&RawValue>> {
        let given = self
            .json_schema
            .as_ref()
            .map(|named| &*named.schema)
            .or(self.schema.as_deref());
        match (self.r#type, given) {
            (FormatKind::Text, _) => Ok(None),
            (_, Some(_)) => Ok(given),
            (FormatKind::JsonObject, None) => {
                serde_json::from_str(r#"{"type":"object"}"#).map_err(Failure::internal)
            }
            (FormatKind::JsonSchema, None) => {
                Err(invalid("the format `json_schema` needs a `schema`"))
            }
        }
    }
}

/// Something that the model may call. Only functions are supported.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Tool {
    pub(crate) function: Option<Function>,
}

/// A function of the caller.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Function {
    #[serde(default)]
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<String>,
    /// The JSON schema of its arguments.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Map<String, Value>>")]
    parameters: Option<Box<RawValue>>,
    /// `/v1/responses` has the kind of tool here.
    #[serde(default, skip_serializing)]
    r#type: Option<ToolKind>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum ToolKind {
    #[default]
    Function,
}

/// `none`, `auto`, `required`, or an object that names the function to call.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ToolChoice(Value);

/// The functions that an answer may call, and whether it must call one.
pub(super) fn callable<'a>(
    tools: &'a [Tool],
    choice: Option<&ToolChoice>,
) -> Answer<(Vec<&'a Function>, bool)> {
    let is_named =
        |it: &&Function| !it.name.is_empty() && it.r#type.unwrap_or_default() == ToolKind::Function;
    let functions = Option::<Vec<_>>::from_iter(
        tools
            .iter()
            .map(|tool| tool.function.as_ref().filter(is_named)),
    );
    let mut functions =
        functions.ok_or_else(|| invalid("each of the `tools` must be a function with a name"))?;
    let Some(ToolChoice(choice)) = choice else {
        return Ok((functions, false));
    };
    match choice.as_str() {
        Some("auto") => return Ok((functions, false)),
        Some("none") => return Ok((Vec::new(), false)),
        Some("required") => {}
        _ => functions.retain(|it| choice.get("function").unwrap_or(choice)["name"] == it.name),
    }
    if functions.is_empty() {
        return Err(invalid(
            "`tool_choice` must be `none`, `auto` or `required`, or name one of the `tools`",
        ));
    }
    Ok((functions, true))
}

/// Tells a model of its functions. The form is that on which most open models were trained.
pub(super) fn instructions(functions: &[&Function]) -> Answer<String> {
    let list = serde_json::to_string(functions).map_err(Failure::internal)?;
    let example = enclosed("NAME", "{…}");
    Ok(format!(
        "You can call these functions:\n<tools>\n{list}\n</tools>\nTo call one, write only:\n{example}"
    ))
}

fn enclosed(name: &str, arguments: &str) -> String {
    format!(
        "{CALL_START}\n{{\"name\": {}, \"arguments\": {arguments}}}\n{CALL_END}",
        json!(name)
    )
}

/// A function call that the model asks the client to make.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ToolCall {
    /// Its place among the calls of an answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    index: Option<u32>,
    pub id: String,
    r#type: ToolKind,
    pub function: FunctionCall,
}

/// A function with its arguments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionCall {
    pub name: String,
    /// A JSON object, as text.
    pub arguments: String,
}

impl ToolCall {
    pub(crate) fn new(id: String, function: FunctionCall) -> Self {
        Self {
            index: Some(0),
            id,
            r#type: ToolKind::Function,
            function,
        }
    }

    pub(crate) fn parse(id: String, text: &str) -> Answer<Self> {
        #[derive(Deserialize)]
        struct Written {
            name: String,
            arguments: Box<RawValue>,
        }
        let inner = text
            .trim_start_matches(CALL_START)
            .trim_end_matches(CALL_END);
        let Written { name, arguments } = serde_json::from_str(inner)
            .map_err(|_| Failure::new(Code::NoResult, "the model's call is malformed"))?;
        Ok(Self::new(
            id,
            FunctionCall {
                name,
                arguments: arguments.get().into(),
            },
        ))
    }

    /// The call as the model has written it.
    pub(super) fn text(&self) -> String {
        enclosed(&self.function.name, &self.function.arguments)
    }
}
