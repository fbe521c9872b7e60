//! Reason codes: a file for each part of the core. Each service declares its own.
//!
//! Only [`declare!`](crate::declare) makes a [`Reason`], and a test writes specs/reasons.md from them.
//! Scripts rely on the codes, so never rename one. A [`Finding`] carries its code as a string,
//! because a client must accept the codes of later releases.

pub mod damage;
pub mod debt;
pub mod device;
pub mod earnings;
pub mod job;
pub mod mesh;
pub mod neighbour;
pub mod offer;
pub mod relay;
pub mod trust;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The next step if all is well, or if the reason passes by itself.
pub const NOTHING: &str = "nothing to do";
/// The next step if only the neighbours know more.
pub const EXPLAIN: &str = "`pocketmesh job explain` asks each neighbour";
/// The next step for a device whose owner has chosen no mesh.
pub const CHOOSE_MESH: &str = "choose one with `pocketmesh join` or `mesh create`";
const ASK_WORKERS: &str = "run `pocketmesh status --why` on them, or connect to more peers";
const CONNECT: &str = "`pocketmesh peers connect ADDRESS` or `bootstrap add ADDRESS`";

/// A code, with a sentence that says what it means, and the next step.
#[derive(Debug, Clone, Copy)]
pub struct Reason {
    code: &'static str,
    text: &'static str,
    remedy: &'static str,
}

impl Reason {
    /// For [`declare!`](crate::declare) alone, which also lists the reason.
    #[doc(hidden)]
    pub const fn declared(code: &'static str, text: &'static str, remedy: &'static str) -> Self {
        Self { code, text, remedy }
    }

    /// The name that scripts rely on. Two services may use the same one.
    pub const fn code(self) -> &'static str {
        self.code
    }

    /// The next step for the owner of this device.
    pub const fn remedy(self) -> &'static str {
        self.remedy
    }

    /// The finding in the declared words.
    pub fn finding(self) -> Finding {
        self.saying(self.text)
    }

    /// The finding with a sentence that gives the details of the case.
    pub fn saying(self, text: impl Into<String>) -> Finding {
        Finding::new(self, text, self.remedy)
    }

    /// The finding with a next step that fits the case.
    pub fn advising(self, remedy: &str) -> Finding {
        Finding::new(self, self.text, remedy)
    }
}

/// A finding on one line: its sentence, and the next step if there is anything to do.
pub fn line(Finding { text, remedy, .. }: &Finding) -> String {
    if remedy == NOTHING {
        text.clone()
    } else {
        format!("{text}: {remedy}")
    }
}

/// Makes a constant of each `NAME = "code": "sentence", "next step";`, and lists them in `ALL`.
#[macro_export]
macro_rules! declare {
    ($($name:ident = $code:literal: $text:literal, $remedy:expr;)+) => {
        $(
            #[doc = $text]
            pub const $name: $crate::Reason = $crate::Reason::declared($code, $text, $remedy);
        )+

        /// In the order of specs/reasons.md.
        pub const ALL: &[$crate::Reason] = &[$($name),+];
    };
}

/// One reason, with what to do about it. specs/reasons.md lists all of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// A machine-readable reason code, such as `on_battery`.
    pub code: String,
    /// One sentence for people.
    pub text: String,
    /// The next step for the owner of this device.
    pub remedy: String,
}

impl Finding {
    /// A finding whose sentence and next step both depend on the case.
    pub fn new(reason: Reason, text: impl Into<String>, remedy: &str) -> Self {
        Self {
            code: reason.code().into(),
            text: text.into(),
            remedy: remedy.into(),
        }
    }

    /// Whether it has the code of `reason`. A code of a later release matches no reason.
    pub fn is(&self, reason: Reason) -> bool {
        self.code == reason.code()
    }

    /// Whether it has the code of one of `reasons`.
    pub fn is_any(&self, reasons: &[Reason]) -> bool {
        reasons.iter().any(|&reason| self.is(reason))
    }
}
