//! What an asker and a holder say on a stream. specs/protocol/sharing.md §2.

use pocketmesh_api::builtin::MODEL_PATH;
use pocketmesh_io::{Framing, Width};
use pocketmesh_models_api::{
    ModelKind,
    sharing::{LINE_BYTES_MAX, REQUEST_BYTES_MAX, ServerRoute},
};
use pocketmesh_types::{Bytes, Hash, Output, Tree, tree::File};
use pocketmesh_wire::{Signed, cbor, task_receipt::Claim};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, time::Duration};

/// The lines of one question together.
pub const INPUT_BYTES_MAX: usize = LINE_BYTES_MAX + 1;
/// They become the argument of a job, whose texts have at most 12 KiB.
pub const DEFAULTS_BYTES_MAX: usize = 8 << 10;
/// The default limit of a task.
pub const OUTPUT_BYTES_MAX: usize = 16 << 20;
/// The most models that one device shares.
pub const OFFERS_MAX: usize = 64;
/// A holder that is at work says something at least this often.
pub const HEARTBEAT: Duration = Duration::from_secs(3);
/// A peer that moves no byte for this long has left. *Guess*.
pub const SILENCE_MAX: Duration = Duration::from_secs(20);

/// So long after its stream has broken, a [`Call`] can be resumed.
pub const RESUME_WITHIN: Duration = Duration::from_secs(90);
/// The most bytes of output in one message.
pub const PIECE_BYTES: usize = 16 << 10;

/// Each side sets its own deadlines, because it waits longer for some messages than for others.
pub const FRAMING: Framing = Framing {
    width: Width::U32,
    bytes_max: INPUT_BYTES_MAX + 2 * DEFAULTS_BYTES_MAX,
    timeout: Some(pocketmesh_io::STALL_TIMEOUT),
};

/// A stream has an optional `Offers`, and then at most one other request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    Offers,
    Ask(Question),
    Facts,
    /// The bytes of the input follow. Any further byte ends the call.
    Call(Call),
    /// Continues a call whose stream has broken, from this offset of its output.
    Resume {
        call: u64,
        offset: u32,
    },
}

/// A question to a server's model, which outlasts its stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    pub model: Hash,
    /// That of the [`Facts`] to which the asker has agreed.
    pub fingerprint: Option<Hash>,
    /// `None` if the input has lines, as that of a [`Question`].
    pub route: Option<ServerRoute>,
    pub defaults: Option<String>,
    pub input_len: u32,
}

/// What a server has said about its model. The names are texts, so that a release can add some.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Facts {
    /// It changes with the model, as far as the server shows that.
    pub fingerprint: Option<Hash>,
    /// These two are 0 if they are unknown.
    pub context: u32,
    pub dimensions: u32,
    pub abilities: BTreeSet<String>,
    /// The paths of its [`ServerRoute`]s.
    pub routes: BTreeSet<String>,
}

/// The most bytes of the input for this route, or of lines.
pub fn input_bytes_max(route: Option<ServerRoute>) -> usize {
    route.map_or(INPUT_BYTES_MAX, |_| REQUEST_BYTES_MAX + 1)
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    pub model: Hash,
    /// Lines of JSON, each with its line feed.
    pub input: String,
    pub defaults: Option<String>,
    /// The highest price to which the asker has agreed.
    pub price_max: u64,
    /// A check needs only the hash in the claim.
    pub wants_output: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Offers(Vec<Offer>),
    /// The question's place in the queue, or 0 while it is being answered.
    Place(u32),
    /// Replaces the output from this offset on.
    Output(u32, Bytes),
    Done(Box<Signed<Claim>>),
    Refused(Refusal),
    /// By the ids of the offered models that a server runs.
    Facts(Vec<(Hash, Facts)>),
    /// The first reply to a call, with the number under which it can be resumed.
    Accepted(u64),
    /// More of a call's output. The pieces on one stream are one stream of deflate.
    Deflated(Bytes),
    /// Refuses a call, in words that follow the holder's name.
    Explained(Refusal, String),
}

/// A model that this asker may use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    pub name: String,
    pub model: Identity,
    /// In nano-credits for each token.
    pub price: u64,
    /// The questions that it answers at once.
    pub parallel: u16,
    /// The questions that run or wait, and 1 if jobs take all cores.
    pub load: u16,
    /// Whether the model has answered lately, and so is likely to be in memory.
    pub is_warm: bool,
    pub is_paused: bool,
}

/// All that is equal for the holders of one model.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub kind: ModelKind,
    pub weights: Weights,
    /// These two are 0 for a server's model, whose [`Facts`] have them.
    pub context: u32,
    pub dimensions: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Weights {
    File(Output),
    /// A server's model: the hash of its owner's label, or of its holder and its fingerprint.
    Label(Hash),
}

/// Why a holder gives no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error(
        "does not share this model with you, or has replaced it: see `pocketmesh model list`, and \
         repeat `model use`"
    )]
    NotShared,
    #[error("is paused by its owner's rules or daily limit: try again later")]
    Paused,
    #[error("has raised its price: `pocketmesh model use` agrees to the new one")]
    Price,
    #[error("has a full queue: try again later")]
    Full,
    #[error("has too little memory for so many tokens: shorten the prompt, or lower `max_tokens`")]
    Memory,
    #[error("does not understand the options for all lines: see `pocketmesh generate --help`")]
    Malformed,
    #[error("failed to run the model: its owner finds the cause in `pocketmesh status`")]
    Failed,
    #[error("is too busy with its owner's programs, which go first: try again later")]
    Busy,
}

impl Identity {
    pub fn id(&self) -> Hash {
        Hash::of_parts("pocketmesh shared model 1", &[&cbor::encode(self)])
    }

    pub fn file(&self) -> Option<Output> {
        match self.weights {
            Weights::File(file) => Some(file),
            Weights::Label(_) => None,
        }
    }

    /// The list of the files that a task of this model reads.
    pub fn list_of_files(&self) -> Option<String> {
        let file = File {
            path: MODEL_PATH.into(),
            content: self.file()?,
        };
        Some(Tree::new(vec![file]).ok()?.to_text())
    }

    /// The most lines of one question.
    pub fn lines_max(&self) -> usize {
        match (self.kind, self.weights) {
            // They share each pass over the weights.
            (ModelKind::Generate, Weights::File(_)) => 8,
            (ModelKind::Generate, Weights::Label(_)) => 1,
            _ => 32,
        }
    }
}

impl Question {
    /// The arguments of the built-in program.
    pub fn args(&self, kind: ModelKind) -> Vec<String> {
        Vec::from_iter(kind.json_flag().map(Into::into).or(self.defaults.clone()))
    }
}
