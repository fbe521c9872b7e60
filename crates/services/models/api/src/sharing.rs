//! Models that other devices share, and those that this one shares. specs/protocol/sharing.md.
//!
//! No request shares a model: only the command line writes that consent.

use crate::model::{Model, ModelKind};
use pocketmesh_api::{
    Answer, Code, Failure,
    client::ANSWER_BYTES_MAX,
    endpoint::{DIAL, Endpoint, Json, Lines, Query, Raw, UNPARSED_BYTES_MAX},
};
use pocketmesh_types::{Credits, Hash, JobId, Output, PeerId, text::count};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Chosen models come first.
pub const LIST_SHARED: Endpoint<Query<ListShared>, Vec<SharedModel>> =
    Endpoint::get("/v1/shared-models", "List the models that others share").within(DIAL);

/// It replaces an earlier choice of that model.
pub const CHOOSE_SHARED: Endpoint<Json<ChooseShared>, SharedModel> = Endpoint::post(
    "/v1/shared-models/use",
    "Agree to send prompts to the hosts of a listed model",
);

pub const FORGET_SHARED: Endpoint<Json<ForgetShared>, ()> =
    Endpoint::post("/v1/shared-models/rm", "Stop using a shared model");

/// Closing the connection cancels the request.
pub const ASK_SHARED: Endpoint<Json<AskShared>, Lines<AskUpdate, ANSWER_BYTES_MAX>> =
    Endpoint::post("/v1/shared-models/ask", "Send prompts to a shared model")
        .within(DIAL)
        .waiting();

pub const GET_ANSWER_RECEIPT: Endpoint<Query<AnswerOf>, Raw> = Endpoint::get(
    "/v1/shared-models/receipt",
    "Get the receipt of a shared model's answer",
);

pub const LIST_SHARES: Endpoint<(), Vec<OwnShare>> = Endpoint::get(
    "/v1/model-shares",
    "List the models that this device shares",
);

/// The longest line that a shared model takes, as in `generate.wasm`.
pub const LINE_BYTES_MAX: usize = 1 << 20;
/// The longest request for a [`ServerRoute`].
pub const REQUEST_BYTES_MAX: usize = UNPARSED_BYTES_MAX;

/// How fresh a list has to be.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ListShared {
    /// Whether to answer from the last search, without asking other devices.
    pub cached: bool,
    /// With `cached`: whether to renew an old list afterwards, for the next request.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub renews: bool,
}

impl ListShared {
    /// Asks no other device.
    pub const CACHED: Self = Self {
        cached: true,
        renews: false,
    };
}

/// A model that other devices run on request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SharedModel {
    /// If another model has the same name, it ends in `@` and the start of the id.
    pub name: String,
    /// Equal for all holders of the same model.
    pub id: Hash,
    pub kind: ModelKind,
    /// `None` if another program runs the model. Its answers cannot be checked.
    pub file: Option<Output>,
    /// The context length in tokens. 0 if it is unknown.
    pub context: u32,
    /// The length of the model's embeddings. 0 if it is unknown.
    pub dimensions: u32,
    /// Whether the owner has agreed to use it.
    pub is_chosen: bool,
    /// Whether it answers requests that name no model, while this device has none of its kind.
    pub is_default: bool,
    pub holders: Vec<ModelHolder>,
    /// What a server's model can do at all its holders: `tools`, `vision`, `thinking`, `insert`.
    #[serde(default)]
    pub abilities: BTreeSet<String>,
    /// The paths, such as `/v1/messages`, whose requests all its holders pass on to their servers.
    #[serde(default)]
    pub routes: BTreeSet<String>,
}

/// A kind of request that a holder passes on to its server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ServerRoute {
    Chat,
    Completions,
    Responses,
    /// Anthropic's.
    Messages,
    OllamaChat,
    OllamaGenerate,
}

impl ServerRoute {
    /// The path under which clients know it.
    pub fn path(self) -> &'static str {
        match self {
            Self::Chat => "/v1/chat/completions",
            Self::Completions => "/v1/completions",
            Self::Responses => "/v1/responses",
            Self::Messages => "/v1/messages",
            Self::OllamaChat => "/api/chat",
            Self::OllamaGenerate => "/api/generate",
        }
    }

    pub fn is_ollamas(self) -> bool {
        matches!(self, Self::OllamaChat | Self::OllamaGenerate)
    }
}

/// A device that shares a model.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ModelHolder {
    pub peer: PeerId,
    /// `OWNER/DEVICE` in a closed mesh, and otherwise the short id.
    pub name: String,
    pub state: HolderState,
    /// In nano-credits for each token of prompt and answer.
    pub price: u64,
    /// Whether the owner has agreed to this holder and its price.
    pub is_chosen: bool,
}

/// What a holder was doing at the last search.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum HolderState {
    Free,
    Busy,
    /// Its owner's rules keep it from answering.
    Paused,
    /// It did not offer the model.
    Away,
    /// Holders of two other owners have contradicted one of its answers. It is no longer asked.
    Refuted,
}

/// A request to use a model of the last list, at the listed prices.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChooseShared {
    pub id: Hash,
    /// The devices that may read the prompts.
    pub holders: Vec<PeerId>,
    /// The highest price that the owner has seen, in case a holder has raised its own since.
    #[serde(default)]
    pub price_max: Option<u64>,
}

/// A request to stop using a shared model.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ForgetShared {
    pub id: Hash,
}

/// A request for one answer to each line, in the JSON of specs/protocol/inference.md §7 and §8.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AskShared {
    /// The id of a chosen model.
    pub model: Hash,
    /// A random id, under which the receipts are kept.
    pub job: JobId,
    /// The number of the first line, if earlier requests had the same `job`.
    #[serde(default)]
    pub first: u64,
    pub lines: Vec<String>,
    /// A JSON object with default options for all lines.
    #[serde(default)]
    pub defaults: Option<String>,
    /// Whether the tokens of a single line come as they are written.
    #[serde(default)]
    pub stream: bool,
    /// Whether only the fleet may be asked. By default, the setting `jobs.fleet_only` decides.
    #[serde(default)]
    pub fleet_only: Option<bool>,
    /// With this, the only line is a client's request for one of the model's `routes`. The lines of
    /// its answer are in specs/protocol/sharing.md §6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub route: Option<ServerRoute>,
}

/// The progress of a request to a shared model.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum AskUpdate {
    /// The request's position in the queue. 0 means that processing has started.
    Queued { place: u32 },
    /// The line of a token, which nobody has checked yet.
    Token { line: String },
    /// The final answers to the next lines.
    Answered { lines: Vec<String>, basis: Basis },
    /// The remaining lines get no answer.
    Failed { error: Failure },
}

/// How an answer was checked, from weakest to strongest.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Assurance {
    /// An external server computed the answer, so it cannot be reproduced.
    Unchecked,
    /// The answering device signed the answer. Anybody with the model can replay the receipt.
    Signed,
    /// The answering device is in the fleet, or is trusted.
    Trusted,
    /// A device of a different owner computed the same answer.
    Checked,
}

/// Who computed and checked the answers of a shared model.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Basis {
    /// The weakest assurance among the answers.
    pub assurance: Assurance,
    /// One sentence for people.
    pub summary: String,
    pub answered_by: BTreeSet<String>,
    pub checked_by: BTreeSet<String>,
    /// The holders whose answers two others have contradicted.
    pub outvoted: BTreeSet<String>,
    pub answers: u64,
    /// The number of answers that are neither checked nor trusted.
    pub unchecked: u64,
    pub cost: Credits,
}

/// Names the answer to one line.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AnswerOf {
    /// The request's `job`, or its first digits.
    pub job: String,
    /// The line number, starting at 0.
    pub line: u64,
}

/// A model that this device shares.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OwnShare {
    pub name: String,
    /// Who may use the model, as text.
    pub audience: String,
    /// The address of the program that runs the model, unless this daemon does.
    pub server: Option<String>,
    /// In nano-credits for each token.
    pub price: u64,
    /// The requests that run or wait.
    pub requests: u32,
    /// The tokens of prompts and answers since the daemon started.
    pub tokens: u64,
    /// The tokens that each friend may use in a day (UTC). The fleet has no limit.
    #[serde(default)]
    pub daily_limit: Option<u64>,
    /// For a server: the requests that it gets at once, and the most tokens of an answer.
    #[serde(default)]
    pub parallel: Option<u16>,
    #[serde(default)]
    pub max_tokens: Option<u64>,
    #[serde(default)]
    pub usage: Vec<FriendUsage>,
    /// Why the last request has failed, if it has.
    #[serde(default)]
    pub failure: Option<String>,
}

/// How much one person has used a shared model since it was shared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FriendUsage {
    /// An owner in a closed mesh, and otherwise a device.
    pub who: String,
    pub requests: u64,
    /// The tokens of prompts and answers.
    pub tokens: u64,
    pub tokens_today: u64,
}

/// The model that a request names.
#[derive(Debug, Clone)]
pub enum Target {
    Own(Model),
    Shared(SharedModel),
}

impl Target {
    /// Finds a chosen model by its whole name, or else an own one as [`Model::find`] does. No part
    /// of a name finds a shared model, so that no prompt leaves the device by accident.
    pub fn find(
        own: &[Model],
        shared: &[SharedModel],
        name: &str,
        kind: ModelKind,
    ) -> Answer<Self> {
        let able = || shared.iter().filter(|model| model.kind == kind);
        let has_own = own.iter().any(|model| model.description.kind == kind);
        let takes_default = !has_own && matches!(name, "" | "default");
        let is_meant = |it: &&SharedModel| it.is_called(name) || takes_default && it.is_default;
        if let Some(model) = able().filter(|it| it.is_chosen).find(is_meant) {
            return Ok(Self::Shared(model.clone()));
        }
        let failure = match Model::find(own, name, Some(kind)) {
            Ok(model) => return Ok(Self::Own(model.clone())),
            Err(failure) => failure,
        };
        let wanted = Model::untagged(name).to_lowercase();
        let similar = able().find(|it| takes_default || it.name.contains(&wanted));
        Err(match similar {
            Some(model) if failure.code == Code::NotFound => model.suggest(name, failure),
            _ => failure,
        })
    }

    pub fn name(&self) -> &str {
        match self {
            Self::Own(model) => &model.name,
            Self::Shared(model) => &model.name,
        }
    }
}

impl SharedModel {
    /// Whether this is its whole name, perhaps with Ollama's colon.
    pub fn is_called(&self, name: &str) -> bool {
        self.name
            .eq_ignore_ascii_case(&Model::untagged(name).replace(':', "-"))
    }

    fn suggest(&self, wanted: &str, missing: Failure) -> Failure {
        let name = &self.name;
        let message = if self.is_chosen {
            format!("{missing}; for the shared model, give its whole name, `{name}`")
        } else if self.is_called(wanted) {
            format!(
                "`{name}` runs on other devices, which would read your prompts: agree with \
                 `pocketmesh model use {name}`"
            )
        } else {
            format!("{missing}; others share one, which `pocketmesh model use {name}` chooses")
        };
        Failure::new(Code::NotFound, message)
    }
}

impl Basis {
    /// Adds further answers of the same request to `all`.
    pub fn add_to(mut self, all: &mut Option<Self>) {
        if let Some(earlier) = all.take() {
            self.assurance = self.assurance.min(earlier.assurance);
            self.answered_by.extend(earlier.answered_by);
            self.checked_by.extend(earlier.checked_by);
            self.outvoted.extend(earlier.outvoted);
            self.answers += earlier.answers;
            self.unchecked += earlier.unchecked;
            self.cost.0 = self.cost.0.saturating_add(earlier.cost.0);
        }
        *all = Some(self.summarised());
    }

    /// Writes the summary from the other fields.
    pub fn summarised(mut self) -> Self {
        let [holders, checkers, outvoted] = [&self.answered_by, &self.checked_by, &self.outvoted]
            .map(|names| Vec::from_iter(names.iter().map(String::as_str)).join(", "));
        self.summary = match self.assurance {
            Assurance::Unchecked => format!("unchecked: a gift from the server of {holders}"),
            Assurance::Signed if self.unchecked == self.answers => {
                format!("signed by {holders}; nobody else was there to compare it with")
            }
            Assurance::Signed => format!(
                "signed by {holders}; {} of {} not checked",
                self.unchecked,
                count(self.answers, "answer")
            ),
            Assurance::Trusted if checkers.is_empty() => {
                format!("computed by {holders}, which this device trusts")
            }
            Assurance::Trusted => format!("computed by {holders}; each is trusted or checked"),
            Assurance::Checked if self.answered_by.len() == 1 => {
                format!("computed by {holders}, and checked by {checkers}")
            }
            Assurance::Checked => {
                format!("computed by {holders}; a host of another owner checked each answer")
            }
        };
        if !outvoted.is_empty() {
            self.summary += &format!("; the different answer of {outvoted} was dropped");
        }
        self
    }
}
