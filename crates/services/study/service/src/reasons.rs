//! Why a study cannot go on.

use pocketmesh_api::declare;

declare! {
    REGISTER_DAMAGED = "register_damaged":
        "no study gets an answer, because the list of your data is damaged",
        "`pocketmesh doctor` names the file; add your data again from the same paths";
    CONSENT_VOID = "consent_void":
        "a study gets no answer, because your consent to it is damaged or a copy",
        "see `pocketmesh doctor`";
    STUDY_TROUBLE = "study_trouble":
        "a study cannot go on, for the cause that the message names",
        "see `pocketmesh study status`";
}
