//! The lists of what an asker may tell a server, for each route. specs/protocol/sharing.md §6.
//!
//! A field passes only if it cannot make a server fetch, read, keep or reconfigure anything.

use super::filter::Fields;
use super::filter::Rule::{
    self, Base64, Data, Handled, List, Object, Only, Picture, Plain, PlainOr, Schema, Typed, Word,
};
use pocketmesh_models_api::sharing::ServerRoute;

pub fn of(route: ServerRoute) -> &'static [Fields] {
    match route {
        ServerRoute::Chat => &[COMMON, SAMPLING, THINKING, OPENAI, CHAT],
        ServerRoute::Completions => &[COMMON, SAMPLING, THINKING, OPENAI, COMPLETIONS],
        ServerRoute::Responses => &[COMMON, SAMPLING, THINKING, RESPONSES],
        ServerRoute::Messages => &[COMMON, SAMPLING, MESSAGES],
        ServerRoute::OllamaChat => &[COMMON, OLLAMA, OLLAMA_CHAT],
        ServerRoute::OllamaGenerate => &[COMMON, OLLAMA, OLLAMA_GENERATE],
    }
}

/// The names of the options of sampling.
pub fn sampling() -> impl Iterator<Item = &'static str> {
    SAMPLING.iter().map(|(name, _)| *name)
}

const NEVER: Rule = Only(&[]);
const EMPTY: Rule = Only(&["[]", "{}", "\"\""]);
const TEXTS: Rule = PlainOr(&List(&Plain));

/// An object of one of these types.
const fn one_of(cases: &'static [(&'static str, Fields)]) -> Rule {
    Typed {
        cases,
        drops_others: false,
    }
}

/// A tool of another type would run at the server, and might search or call an address.
const fn tool(cases: &'static [(&'static str, Fields)]) -> Rule {
    Typed {
        cases,
        drops_others: true,
    }
}

const COMMON: Fields = &[
    ("model", Handled),
    ("pocketmesh", Handled),
    ("stream_options", Handled),
    ("stream", Plain),
    // These load files of the server, run its parsers of languages, or evade the limit of tokens.
    ("lora", EMPTY),
    ("chat_template", EMPTY),
    ("grammar", EMPTY),
    ("json_schema", NEVER),
    ("guided_json", NEVER),
    ("guided_regex", NEVER),
    ("guided_choice", NEVER),
    ("guided_grammar", NEVER),
    ("structured_outputs", NEVER),
    ("documents", EMPTY),
    ("n_predict", NEVER),
    ("min_tokens", Only(&["0"])),
    ("ignore_eos", Only(&["false"])),
];

const SAMPLING: Fields = &[
    ("temperature", Plain),
    ("top_p", Plain),
    ("top_k", Plain),
    ("min_p", Plain),
    ("typical_p", Plain),
    ("seed", Plain),
    ("stop", TEXTS),
    ("frequency_penalty", Plain),
    ("presence_penalty", Plain),
    ("repeat_penalty", Plain),
    ("repeat_last_n", Plain),
    ("repetition_penalty", Plain),
    ("mirostat", Plain),
    ("mirostat_tau", Plain),
    ("mirostat_eta", Plain),
];

const THINKING: Fields = &[
    ("think", Plain),
    ("reasoning_effort", Plain),
    (
        "reasoning",
        Object(&[&[("effort", Plain), ("summary", Plain)]]),
    ),
    ("chat_template_kwargs", Object(&[TEMPLATE_SWITCHES])),
];

const TEMPLATE_SWITCHES: Fields = &[
    ("enable_thinking", Plain),
    ("thinking", Plain),
    ("reasoning_effort", Plain),
];

const FUNCTION: Fields = &[
    ("name", Plain),
    ("description", Plain),
    ("parameters", Schema),
    ("strict", Plain),
];

const NAMED_SCHEMA: Fields = &[
    ("name", Plain),
    ("description", Plain),
    ("schema", Schema),
    ("strict", Plain),
];

const TEXT: Fields = &[("text", Plain)];
const NAME: Fields = &[("name", Plain)];
const ROLE: Rule = Word(&["system", "developer", "user", "assistant", "tool"]);
const FUNCTIONS: Rule = List(&tool(&[("function", &[("function", Object(&[FUNCTION]))])]));

// OpenAI's chats and completions.

const OPENAI: Fields = &[
    ("max_tokens", Plain),
    ("max_completion_tokens", Plain),
    ("logprobs", Plain),
    ("top_logprobs", Plain),
    ("logit_bias", Data),
    ("response_format", RESPONSE_FORMAT),
    ("n", Only(&["1"])),
    ("best_of", Only(&["1"])),
];

const RESPONSE_FORMAT: Rule = one_of(&[
    ("text", &[]),
    ("json_object", &[("schema", Schema)]),
    ("json_schema", &[("json_schema", Object(&[NAMED_SCHEMA]))]),
]);

const COMPLETIONS: Fields = &[
    ("prompt", TEXTS),
    ("suffix", Plain),
    ("echo", Plain),
    ("raw", Plain),
];

const CHAT: Fields = &[
    ("messages", List(&Object(&[CHAT_MESSAGE]))),
    ("tools", FUNCTIONS),
    ("tool_choice", PlainOr(&CHAT_CHOICE)),
    ("parallel_tool_calls", Plain),
    ("continue_final_message", Plain),
    ("add_generation_prompt", Plain),
    ("functions", EMPTY),
    ("function_call", Only(&["\"none\"", "\"auto\""])),
    ("modalities", Only(&["[\"text\"]"])),
    ("audio", NEVER),
];

const CHAT_CHOICE: Rule = one_of(&[("function", &[("function", Object(&[NAME]))])]);

const CHAT_MESSAGE: Fields = &[
    ("role", ROLE),
    ("content", PlainOr(&List(&CHAT_PART))),
    ("name", Plain),
    ("reasoning", Plain),
    ("reasoning_content", Plain),
    ("tool_calls", List(&one_of(&[("function", CALL)]))),
    ("tool_call_id", Plain),
    ("function_call", NEVER),
    ("images", EMPTY),
];

const CHAT_PART: Rule = one_of(&[
    ("text", TEXT),
    ("image_url", &[("image_url", Object(&[IMAGE]))]),
]);

const IMAGE: Fields = &[("url", Picture), ("detail", Plain)];

const CALL: Fields = &[
    ("id", Plain),
    ("index", Handled),
    (
        "function",
        Object(&[NAME, &[("arguments", Data), ("index", Handled)]]),
    ),
];

// OpenAI's responses.

const RESPONSES: Fields = &[
    ("input", PlainOr(&List(&ITEM))),
    ("instructions", Plain),
    ("max_output_tokens", Plain),
    ("top_logprobs", Plain),
    (
        "text",
        Object(&[&[("format", TEXT_FORMAT), ("verbosity", Plain)]]),
    ),
    ("tools", List(&RESPONSE_TOOL)),
    (
        "tool_choice",
        PlainOr(&one_of(&[("function", NAME), ("custom", NAME)])),
    ),
    ("parallel_tool_calls", Plain),
    ("store", Handled),
    // These name something that the server has kept, perhaps for another asker.
    ("previous_response_id", NEVER),
    ("conversation", NEVER),
    ("prompt", NEVER),
    ("background", Only(&["false"])),
];

const TEXT_FORMAT: Rule = one_of(&[
    ("text", &[]),
    ("json_object", &[]),
    ("json_schema", NAMED_SCHEMA),
]);

const RESPONSE_TOOL: Rule = tool(&[
    ("function", FUNCTION),
    ("custom", &[("name", Plain), ("description", Plain)]),
    ("namespace", NAMESPACE),
]);

const NAMESPACE: Fields = &[
    ("name", Plain),
    ("description", Plain),
    ("tools", List(&tool(&[("function", FUNCTION)]))),
];

const ITEM: Rule = one_of(&[
    ("message", ITEM_MESSAGE),
    ("reasoning", ITEM_THOUGHTS),
    ("function_call", ITEM_CALL),
    ("function_call_output", ITEM_OUTPUT),
    ("custom_tool_call", ITEM_CALL),
    ("custom_tool_call_output", ITEM_OUTPUT),
]);

const ITEM_MESSAGE: Fields = &[
    ("id", Plain),
    ("status", Plain),
    ("role", ROLE),
    ("content", ITEM_PARTS),
];

const ITEM_THOUGHTS: Fields = &[
    ("id", Plain),
    ("summary", ITEM_PARTS),
    ("content", ITEM_PARTS),
    ("encrypted_content", Plain),
];

const ITEM_CALL: Fields = &[
    ("id", Plain),
    ("status", Plain),
    ("call_id", Plain),
    ("namespace", Plain),
    ("name", Plain),
    ("arguments", Plain),
    ("input", Plain),
];

const ITEM_OUTPUT: Fields = &[("id", Plain), ("call_id", Plain), ("output", ITEM_PARTS)];

const ITEM_PARTS: Rule = PlainOr(&List(&one_of(&[
    ("input_text", TEXT),
    (
        "output_text",
        &[("text", Plain), ("annotations", List(&Handled))],
    ),
    ("summary_text", TEXT),
    ("reasoning_text", TEXT),
    ("text", TEXT),
    ("refusal", &[("refusal", Plain)]),
    ("input_image", INPUT_IMAGE),
])));

const INPUT_IMAGE: Fields = &[
    ("image_url", Picture),
    ("detail", Plain),
    ("file_id", NEVER),
];

// Anthropic's messages.

const MESSAGES: Fields = &[
    (
        "messages",
        List(&Object(&[&[("role", ROLE), ("content", BLOCKS)]])),
    ),
    ("system", PlainOr(&List(&one_of(&[("text", TEXT)])))),
    ("max_tokens", Plain),
    ("stop_sequences", TEXTS),
    ("tools", List(&tool(&[("custom", ANTHROPIC_TOOL)]))),
    ("tool_choice", Object(&[ANTHROPIC_CHOICE])),
    (
        "thinking",
        Object(&[&[("type", Plain), ("budget_tokens", Plain)]]),
    ),
    (
        "output_config",
        Object(&[&[("effort", Plain), ("format", TEXT_FORMAT)]]),
    ),
    ("output_format", TEXT_FORMAT),
];

const ANTHROPIC_TOOL: Fields = &[
    ("name", Plain),
    ("description", Plain),
    ("input_schema", Schema),
];

const ANTHROPIC_CHOICE: Fields = &[
    ("type", Plain),
    ("name", Plain),
    ("disable_parallel_tool_use", Plain),
];

const BLOCKS: Rule = PlainOr(&List(&one_of(&[
    ("text", TEXT),
    ("image", SOURCE),
    ("thinking", &[("thinking", Plain), ("signature", Plain)]),
    ("redacted_thinking", &[("data", Plain)]),
    (
        "tool_use",
        &[("id", Plain), ("name", Plain), ("input", Data)],
    ),
    ("tool_result", TOOL_RESULT),
])));

const TOOL_RESULT: Fields = &[
    ("tool_use_id", Plain),
    ("is_error", Plain),
    (
        "content",
        PlainOr(&List(&one_of(&[("text", TEXT), ("image", SOURCE)]))),
    ),
];

const SOURCE: Fields = &[("source", one_of(&[("base64", ENCODED)]))];

const ENCODED: Fields = &[
    (
        "media_type",
        Word(&["image/png", "image/jpeg", "image/webp", "image/gif"]),
    ),
    ("data", Base64),
];

// Ollama's own routes. Its other options, such as `num_ctx`, would load the model anew.

const OLLAMA: Fields = &[
    ("options", Object(&[SAMPLING, &[("num_predict", Plain)]])),
    ("format", PlainOr(&Schema)),
    ("think", Plain),
    ("truncate", Plain),
    ("logprobs", Plain),
    ("top_logprobs", Plain),
];

const OLLAMA_CHAT: Fields = &[
    ("messages", List(&Object(&[OLLAMA_MESSAGE]))),
    ("tools", FUNCTIONS),
];

const OLLAMA_MESSAGE: Fields = &[
    ("role", Plain),
    ("content", Plain),
    ("thinking", Plain),
    ("images", List(&Base64)),
    ("tool_calls", List(&one_of(&[("function", CALL)]))),
    ("tool_name", Plain),
    ("tool_call_id", Plain),
];

const OLLAMA_GENERATE: Fields = &[
    ("prompt", Plain),
    ("suffix", Plain),
    ("system", Plain),
    ("raw", Plain),
    ("context", List(&Plain)),
    ("images", List(&Base64)),
    ("template", EMPTY),
];
