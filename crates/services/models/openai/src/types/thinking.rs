//! The switch for thinking, and thoughts, under the names that different servers have for them.

use super::{Unsupported, invalid};
use pocketmesh_api::Answer;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whether the model thinks before it answers. By default, its chat template decides.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ThinkingSwitch {
    /// Whether the model thinks before it answers. By default, its chat template decides.
    pub think: Option<bool>,
    pub reasoning_effort: Option<Effort>,
    pub reasoning: Option<Reasoning>,
    pub chat_template_kwargs: Option<TemplateArguments>,
}

/// `none` and `minimal` switch thinking off, and the others on. No model here has degrees of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Effort {
    None,
    Minimal,
    Low,
    Medium,
    #[serde(alias = "xhigh", alias = "max")]
    High,
}

/// The switch for thinking, as `/v1/responses` has it.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Reasoning {
    effort: Option<Effort>,
    #[serde(flatten)]
    unsupported: Unsupported,
}

/// The switch for thinking, as vLLM and llama.cpp have it.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct TemplateArguments {
    enable_thinking: Option<bool>,
    #[serde(flatten)]
    unsupported: Unsupported,
}

impl ThinkingSwitch {
    /// What all of its spellings say, if any is given.
    pub(crate) fn position(&self) -> Answer<Option<bool>> {
        let mut wishes = Vec::from_iter(self.think);
        wishes.extend(self.reasoning_effort.map(Effort::thinks));
        if let Some(reasoning) = &self.reasoning {
            reasoning.unsupported.check()?;
            wishes.extend(reasoning.effort.map(Effort::thinks));
        }
        if let Some(arguments) = &self.chat_template_kwargs {
            arguments.unsupported.check()?;
            wishes.extend(arguments.enable_thinking);
        }
        if wishes.contains(&true) && wishes.contains(&false) {
            return Err(invalid(
                "the request switches thinking both on and off: send only one of `think`, \
                 `reasoning_effort`, `reasoning` and `chat_template_kwargs`",
            ));
        }
        Ok(wishes.pop())
    }
}

impl Effort {
    fn thinks(self) -> bool {
        !matches!(self, Self::None | Self::Minimal)
    }
}

/// What a model has thought before its answer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Thoughts {
    /// What the model has thought before its answer, where Ollama's clients look for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reasoning: Option<String>,
    /// A copy of `reasoning`, for clients of llama.cpp and DeepSeek.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reasoning_content: Option<String>,
}

impl Thoughts {
    pub fn new(text: &str) -> Self {
        let text = (!text.is_empty()).then(|| text.to_owned());
        Self {
            reasoning: text.clone(),
            reasoning_content: text,
        }
    }

    /// Empty if there are none.
    pub fn text(&self) -> &str {
        let text = self.reasoning.as_ref().or(self.reasoning_content.as_ref());
        text.map_or("", String::as_str)
    }
}
